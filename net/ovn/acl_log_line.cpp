#include "net/ovn/acl_log_line.hpp"

#include "messages/config_map.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

config_map fields_of(std::string_view list) {
  config_map out;
  for (auto& word : words_of(list))
    if (auto equals = word.find('='); equals != word.npos) out.emplace(word.substr(0, equals), word.substr(equals + 1));
  return out;
}

uint8_t logged_protocol(std::string_view word, const config_map& fields) {
  if (word == "icmp") return IPPROTO_ICMP;
  if (word == "tcp6" || word == "udp6") word.remove_suffix(1);
  return parse_protocol(word).value_or(parse_number<uint8_t>(get(fields, "nw_proto")).value_or(0));
}

} // namespace

// TIME|00005|acl_log(ovn_pinctrl0)|INFO|name="N", verdict=drop, severity=info, direction=to-lport: tcp,nw_src=...
std::optional<ovn_logged_packet> parse_acl_log_line(std::string_view line) {
  auto start = line.find("|name=\""), colon = line.find(": ", start);
  if (line.substr(0, start).find("|acl_log") == line.npos || colon == line.npos) return std::nullopt;
  auto flow = line.substr(colon + 2);
  auto head = fields_of(line.substr(start + 1, colon - start - 1)), fields = fields_of(flow);
  auto source = parse_ip(get(fields, "nw_src", get(fields, "ipv6_src")));
  auto destination = parse_ip(get(fields, "nw_dst", get(fields, "ipv6_dst")));
  auto name = get(head, "name");
  if (!source || !destination || name.size() < 2) return std::nullopt;
  auto number = [&](const char* key) { return parse_number<uint16_t>(get(fields, key)).value_or(0); };
  packet what{*source,
              *destination,
              logged_protocol(flow.substr(0, flow.find(',')), fields),
              number("tp_src"),
              number("tp_dst"),
              static_cast<uint8_t>(number("icmp_type")),
              static_cast<uint8_t>(number("icmp_code"))};
  bool is_first = what.protocol != IPPROTO_TCP || get(fields, "tcp_flags").find("ack") == std::string_view::npos;
  return ovn_logged_packet{std::string{name.substr(1, name.size() - 2)}, head["verdict"], what, is_first};
}

} // namespace troupe
