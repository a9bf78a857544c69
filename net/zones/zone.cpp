#include "net/zones/zone.hpp"

#include "messages/config_key.hpp"
#include "net/names.hpp"
#include "net/network_keys.hpp"
#include "runtime/base/text.hpp"

#include <cctype>

namespace troupe {
namespace {

constexpr uint64_t default_ttl = 300;
constexpr size_t txt_string_max = 255, record_value_max = 4096;

bool is_base64(std::string_view text) {
  auto data = text.substr(0, text.find_last_not_of('=') + 1);
  return text.size() % 4 == 0 && text.size() <= 1024 && text.size() - data.size() <= 2 &&
         std::ranges::all_of(data, [](unsigned char c) { return std::isalnum(c) != 0 || c == '+' || c == '/'; });
}

std::string_view without_final_dot(std::string_view name) { return name.substr(0, name.size() - name.ends_with('.')); }

bool are_server_names(std::string_view list) {
  return std::ranges::all_of(words_of(list),
                             [](auto& name) { return is_well_formed(forms::domain, without_final_dot(name)); });
}

constexpr value_form tsig_secret{"string", "a secret in Base64", is_base64};
constexpr value_form server_names{"string", "a list of host names separated by commas", are_server_names};
constexpr config_key zone_rows[] = {
    {"dns.nameservers", server_names, "", "Names of the servers in the zone's NS records"},
    {"network.nat", forms::boolean, "true", "Whether addresses of subnets with NAT get records"},
    {"peers.NAME.address", forms::ip, "", "Address of a secondary server, which may transfer the zone and gets NOTIFY"},
    {"peers.NAME.key",
     tsig_secret,
     "",
     "TSIG secret that the secondary must use. The key's name is ZONE_NAME",
     {.secret = true}},
    {"peers.NAME.port", forms::range<1, 65535>, "53", "Port to which NOTIFY is sent"},
};

// Without quotes, a semicolon would start a comment and a space another string.
std::string quoted_strings(std::string_view typed) {
  std::string out, text{typed};
  for (auto at = text.find("\\;"); at != text.npos; at = text.find("\\;", at)) text.erase(at, 1); // as in zone files
  for (size_t at = 0; at < text.size(); at += txt_string_max) {
    out += at == 0 ? "\"" : " \"";
    for (char c : text.substr(at, txt_string_max)) out.append(c == '"' || c == '\\' ? "\\" : "") += c;
    out += '"';
  }
  return out;
}

bool has_comment(std::string_view value) {
  bool quoted = false;
  for (size_t i = 0; i < value.size(); i += value[i] == '\\' ? 2 : 1) {
    if (value[i] == ';' && !quoted) return true;
    quoted ^= value[i] == '"';
  }
  return false;
}

std::string plain_line(std::string_view owner, uint64_t ttl, std::string_view type, std::string_view value) {
  return joined(std::vector<std::string>{std::string{owner} + '.', std::to_string(ttl), "IN", std::string{type},
                                         std::string{value}},
                " ") +
         '\n';
}

std::string owner_in(std::string_view zone, std::string_view name) {
  return (name == "@" ? "" : lower(name) + '.') + std::string{zone};
}

// "@" and a name without any dot are relative to the zone. As in LXD, other names are complete.
std::string with_full_names(std::string_view zone, std::string_view type, std::string_view value) {
  constexpr std::string_view with_name_at[] = {"CNAME DNAME NS PTR RP MINFO",
                                               "MX KX AFSDB RT LP SVCB HTTPS RP MINFO PX", "PX", "SRV"};
  if (value.starts_with("\\#")) return std::string{value};
  auto fields = split_nonempty(value, ' ');
  std::string out{value};
  for (auto i = fields.size(); i-- > 0;) {
    bool is_name =
        type == "NAPTR" ? i + 1 == fields.size() : i < std::size(with_name_at) && has_word(with_name_at[i], type);
    if (is_name && fields[i].find('.') == std::string_view::npos && is_record_name(fields[i]))
      out.replace(fields[i].data() - value.data(), fields[i].size(), owner_in(zone, fields[i]) + '.');
  }
  return out;
}

} // namespace

std::span<const config_key> zone_keys() { return zone_rows; }

bool is_record_name(std::string_view name) {
  if (name == "@" || name == "*") return true;
  auto labels = split(name.substr(name.starts_with("*.") ? 2 : 0), '.');
  return !labels.empty() && std::ranges::all_of(labels, [](std::string_view label) {
    return !label.empty() && label.size() <= 63 &&
           std::ranges::all_of(label, [](unsigned char c) { return std::isalnum(c) != 0 || c == '-' || c == '_'; });
  });
}

outcome<std::string> record_line(std::string_view zone, std::string_view name, uint64_t ttl, std::string_view type,
                                 std::string_view value) {
  auto kind = upper(trimmed(type));
  value = trimmed(value);
  if (kind.empty() || !std::ranges::all_of(kind, [](unsigned char c) { return std::isalnum(c) != 0; }))
    return fail(fault::invalid, "it needs a type such as A, MX or TXT");
  if (ttl > INT32_MAX) return fail(fault::invalid, "its TTL can be at most " + std::to_string(INT32_MAX));
  if (value.empty() || value.size() > record_value_max || has_control_characters(value))
    return fail(fault::invalid, "its value must be one line of at most " + std::to_string(record_value_max) + " bytes");
  if (auto first = value.find_first_not_of("( "), last = value.find_last_not_of(") ");
      kind == "TXT" && value.starts_with('(') && first < last && value[first] == '"' && value[last] == '"')
    value = value.substr(first, last + 1 - first); // as opendkim writes a key
  auto data = kind == "TXT" && !value.starts_with('"') ? quoted_strings(value) : with_full_names(zone, kind, value);
  if (kind == "CAA" && data.find_first_of("\"\\") == std::string::npos && split_nonempty(data, ' ').size() == 3)
    data.insert(data.rfind(' ') + 1, "\"").push_back('"');
  if (has_comment(data)) return fail(fault::invalid, "a semicolon in its value must be within quotes");
  return plain_line(owner_in(zone, name), ttl == 0 ? default_ttl : ttl, kind, data);
}

std::string address_line(std::string_view zone, std::string_view name, const cidr& address) {
  auto owner = owner_in(zone, name);
  if (!is_record_name(name) || owner.size() > 253) return {};
  return plain_line(owner, default_ttl, address.family == AF_INET ? "A" : "AAAA", ip_text(address));
}

std::string reverse_name(const cidr& address) {
  constexpr std::string_view digits = "0123456789abcdef";
  std::string owner;
  for (auto i = address.width() / 8; i-- > 0;)
    if (auto byte = address.bytes[i]; address.family == AF_INET)
      owner += std::to_string(byte) + '.';
    else
      owner += {digits[byte & 0xf], '.', digits[byte >> 4], '.'};
  return owner + (address.family == AF_INET ? "in-addr.arpa" : "ip6.arpa");
}

std::string pointer_line(std::string_view zone, const cidr& address, std::string_view target) {
  auto owner = reverse_name(address);
  if (!is_within_domain(owner, zone) || !is_record_name(target) || target.size() > 253) return {};
  return plain_line(owner, default_ttl, "PTR", lower(target) + '.');
}

std::string zone_text(const std::string& name, const config_map& config, uint32_t serial, const std::string& records) {
  auto out = "zone " + name + '\n';
  for (auto& [peer, keys] : named_sections(config, "peers."))
    if (keys.contains("address") || keys.contains("key"))
      out += joined(std::vector<std::string_view>{"peer", name + '_' + lower(peer) + '.', get(keys, "address", "-"),
                                                  get(keys, "port", "53"), get(keys, "key", "-")},
                    " ") +
             '\n';
  auto servers = words_of(get(config, "dns.nameservers"));
  for (auto& server : servers) server = std::string{without_final_dot(server)} + '.';
  auto contact = "hostmaster." + name + '.';
  out += plain_line(name, 3600, "SOA",
                    (servers.empty() ? contact : servers[0]) + ' ' + contact + ' ' + std::to_string(serial) +
                        " 120 60 86400 30");
  for (auto& server : servers) out += plain_line(name, default_ttl, "NS", server);
  return out + records;
}

} // namespace troupe
