#include "net/acl/acl.hpp"

#include "messages/try.hpp"
#include "net/names.hpp"
#include "runtime/base/text.hpp"

#include <cctype>

namespace troupe {
namespace {

constexpr size_t acl_rules_max = 4096; // of one direction

tl::unexpected<error> bad_field(std::string_view field, std::string_view value, std::string_view expected) {
  return fail(fault::invalid, std::string{field} + " is \"" + std::string{value.substr(0, 80)} + "\", but must be " +
                                  std::string{expected});
}

std::optional<acl_action> parse_action(std::string_view word) {
  auto at = std::ranges::find(acl_action_words, word);
  if (at == std::end(acl_action_words)) return std::nullopt;
  return static_cast<acl_action>(at - std::begin(acl_action_words));
}

outcome<port_list> parse_rule_ports(const acl_rule& rule, std::string_view field, std::string_view value) {
  auto ports = parse_ports(value);
  if (!ports) return bad_field(field, value, "ports and ranges such as 80,8000-8080");
  if (!ports->empty() && rule.protocol != IPPROTO_TCP && rule.protocol != IPPROTO_UDP)
    return fail(fault::invalid, std::string{field} + " needs the protocol tcp or udp");
  return *ports;
}

outcome<std::optional<uint8_t>> parse_icmp_field(const acl_rule& rule, std::string_view field, std::string_view value) {
  if (value.empty()) return std::nullopt;
  if (rule.protocol != IPPROTO_ICMP && rule.protocol != IPPROTO_ICMPV6)
    return fail(fault::invalid, std::string{field} + " needs the protocol icmp4 or icmp6");
  auto number = parse_number<uint8_t>(value);
  if (!number) return bad_field(field, value, "a number from 0 to 255");
  return number;
}

// A name can stand for addresses of either family.
bool may_have_family(std::string_view subjects, int family) {
  return subjects.empty() || std::ranges::any_of(words_of(subjects), [&](auto& item) {
           auto range = parse_address_range(item);
           return !range || range->first.family == family;
         });
}

outcome<void> check_families(schema::NetworkAclRule::Reader from, uint8_t protocol) {
  for (auto [family, other_icmp] : {std::pair<int, int>{AF_INET, IPPROTO_ICMPV6}, {AF_INET6, IPPROTO_ICMP}})
    if (protocol != other_icmp && may_have_family(view(from.getSource()), family) &&
        may_have_family(view(from.getDestination()), family))
      return {};
  return fail(fault::invalid, "it can never match, because it combines IPv4 with IPv6");
}

outcome<acl_rule> parse_rule(schema::NetworkAclRule::Reader from, subject_reader& subjects) {
  auto action = parse_action(view(from.getAction()));
  if (!action) return bad_field("action", view(from.getAction()), "allow, reject or drop");
  auto state = view(from.getState());
  if (state != "enabled" && state != "disabled" && state != "logged")
    return bad_field("state", state, "enabled, disabled or logged");
  acl_rule out{*action, state != "disabled", state == "logged"};
  if (auto name = view(from.getProtocol()); !name.empty()) {
    auto protocol = parse_protocol(name);
    if (!protocol) return bad_field("protocol", name, "tcp, udp, icmp4 or icmp6");
    out.protocol = *protocol;
  }
  out.source = TRY(subjects.read(view(from.getSource())));
  out.destination = TRY(subjects.read(view(from.getDestination())));
  out.source_ports = TRY(parse_rule_ports(out, "source_port", view(from.getSourcePort())));
  out.destination_ports = TRY(parse_rule_ports(out, "destination_port", view(from.getDestinationPort())));
  out.icmp_type = TRY(parse_icmp_field(out, "icmp_type", view(from.getIcmpType())));
  out.icmp_code = TRY(parse_icmp_field(out, "icmp_code", view(from.getIcmpCode())));
  TRY(check_families(from, out.protocol));
  return out;
}

bool is_subject_name(std::string_view item) {
  return !peer_in_subject(item).empty() || item == "@internal" || item == "@external" ||
         is_acl_name(item.substr(item.starts_with('$') ? 1 : 0));
}

} // namespace

bool acl_setup::logs() const {
  auto logs_default = [](const acl_policy& of) { return of.defaults[egress].logged || of.defaults[ingress].logged; };
  for (auto& [name, lists] : acls)
    for (auto& rules : lists)
      if (std::ranges::any_of(rules, &acl_rule::logged)) return true;
  return logs_default(policy) || std::ranges::any_of(ports, logs_default, &acl_port::policy);
}

outcome<acl_subject> subject_reader::read(std::string_view text) {
  acl_subject out;
  std::vector<address_range> ranges;
  std::string literals;
  for (auto& item : words_of(text)) {
    if (auto range = parse_address_range(item)) {
      ranges.push_back(*range);
      literals += item + ',';
      continue;
    }
    if (!is_subject_name(item))
      return bad_field("a subject", item,
                       "an address, a subnet, FIRST-LAST, $SET, an ACL, @internal, @external or @NETWORK/PEER");
    auto& part = known_[item];
    if (!part) {
      auto addresses = TRY(resolve_(item));
      part = std::make_shared<address_group>(address_group{item, std::move(addresses), project_});
    }
    if (std::ranges::count(out, part) == 0) out.push_back(part);
  }
  if (ranges.empty()) return out;
  auto& part = known_[literals];
  if (!part) part = std::make_shared<address_group>(address_group{"", merged(std::move(ranges))});
  out.push_back(part);
  return out;
}

outcome<acl_rule_lists> parse_acl(schema::NetworkAcl::Reader acl, subject_reader& subjects) {
  acl_rule_lists out;
  for (auto direction : {egress, ingress}) {
    auto rules = direction == egress ? acl.getEgress() : acl.getIngress();
    if (rules.size() > acl_rules_max)
      return fail(fault::too_large,
                  "An ACL can have at most " + std::to_string(acl_rules_max) + " rules per direction");
    for (auto rule : rules) {
      auto parsed = parse_rule(rule, subjects);
      if (!parsed)
        return fail(fault::invalid, "Invalid " + word_of(direction) + " rule " +
                                        std::to_string(out[direction].size() + 1) + ": " + parsed.error().message);
      out[direction].push_back(std::move(*parsed));
    }
  }
  return out;
}

bool is_acl_name(std::string_view name) {
  return is_host_label(name) && std::isalpha(static_cast<unsigned char>(name.front())) != 0;
}

std::string peer_in_subject(std::string_view item) {
  auto parts = split(item, '/');
  bool is_peer = parts.size() == 2 && parts[0].size() > 1 && item.front() == '@' && is_acl_name(parts[1]);
  return std::string{is_peer ? item.substr(1) : ""};
}

bool has_acl_keys(const config_map& config) {
  for (auto at = config.lower_bound("security.acls"); at != config.end() && at->first.starts_with("security.acls");
       ++at)
    if (!at->second.empty()) return true;
  return false;
}

std::vector<std::string> acl_names(const config_map& config) { return words_of(get(config, "security.acls")); }

acl_policy policy_of(const config_map& network, const config_map& nic) {
  acl_policy out{acl_names(network)};
  std::ranges::copy(acl_names(nic), std::back_inserter(out.acls));
  auto unset = out.acls.empty() ? acl_action::allow : acl_action::reject;
  std::ranges::copy(words_of(get(nic, provider_acls_option)), std::back_inserter(out.acls));
  std::ranges::sort(out.acls);
  out.acls.erase(std::unique(out.acls.begin(), out.acls.end()), out.acls.end());
  for (auto direction : {egress, ingress}) {
    auto setting = [&](const char* name) {
      auto key = "security.acls.default." + word_of(direction) + '.' + name;
      return get(nic, key).empty() ? get(network, key) : get(nic, key);
    };
    out.defaults[direction] = {parse_action(setting("action")).value_or(unset), is_true(setting("logged"))};
  }
  return out;
}

} // namespace troupe
