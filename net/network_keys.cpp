#include "net/network_keys.hpp"

#include "messages/boolean.hpp"
#include "net/cidr.hpp"
#include "net/names.hpp"
#include "net/ranges.hpp"

#include <algorithm>
#include <charconv>
#include <iterator>

namespace troupe {
namespace {

/// A host's address in a subnet: not the subnet's own (first) address, not the broadcast address.
bool is_subnet(std::string_view value, int family) {
  if (value == "auto" || value == "none") return true;
  auto parsed = parse_cidr(value, family);
  if (!parsed || parsed->prefix == 0 || parsed->prefix > parsed->width() - 1) return false;
  if (parsed->bytes == network_of(*parsed).bytes) return false;
  if (family == AF_INET) {
    uint8_t first = parsed->bytes[0];
    return first != 0 && first != 127 && first < 224 && parsed->bytes != nth_address(*parsed, -1).bytes;
  }
  // Multicast and link-local subnets are the kernel's own business.
  return parsed->bytes[0] != 0xff && !(parsed->bytes[0] == 0xfe && (parsed->bytes[1] & 0xc0) == 0x80);
}

bool is_expiry(std::string_view value) {
  if (value == "infinite") return true;
  constexpr std::string_view units = "smhdw";
  if (!value.empty() && units.find(value.back()) != units.npos) value.remove_suffix(1);
  auto digit = [](char c) { return c >= '0' && c <= '9'; };
  return !value.empty() && value.size() <= 6 && std::all_of(value.begin(), value.end(), digit) &&
         value.find_first_not_of('0') != value.npos;
}

bool is_within(std::string_view value, unsigned least, unsigned most) {
  unsigned number = 0;
  auto [end, code] = std::from_chars(value.data(), value.data() + value.size(), number);
  return code == std::errc{} && end == value.data() + value.size() && number >= least && number <= most;
}

bool is_dns_mode(std::string_view value) { return value == "managed" || value == "dynamic" || value == "none"; }

bool is_domain_list(std::string_view value) {
  auto parts = split_list(value);
  return parts.size() <= 16 && std::all_of(parts.begin(), parts.end(), is_domain);
}

struct kind_row {
  key_kind kind;
  std::string_view words;
  bool (*check)(std::string_view);
};

constexpr kind_row kinds[] = {
    {key_kind::boolean, "a boolean", [](std::string_view v) { return is_boolean(v); }},
    {key_kind::subnet_v4, "an IPv4 host address with a prefix length, \"auto\" or \"none\"",
     [](std::string_view v) { return is_subnet(v, AF_INET); }},
    {key_kind::subnet_v6, "an IPv6 host address with a prefix length, \"auto\" or \"none\"",
     [](std::string_view v) { return is_subnet(v, AF_INET6); }},
    {key_kind::ip_v4, "an IPv4 address", [](std::string_view v) { return parse_ip(v, AF_INET).has_value(); }},
    {key_kind::ranges_v4, "a list of IPv4 ranges (FIRST-LAST, separated by commas)",
     [](std::string_view v) { return parse_ranges(v, AF_INET).has_value(); }},
    {key_kind::ranges_v6, "a list of IPv6 ranges (FIRST-LAST, separated by commas)",
     [](std::string_view v) { return parse_ranges(v, AF_INET6).has_value(); }},
    {key_kind::expiry, "a lease time such as 30m, 1h, 2d or \"infinite\"", is_expiry},
    {key_kind::mtu, "a number from 1280 to 16384", [](std::string_view v) { return is_within(v, 1280, 16384); }},
    {key_kind::hwaddr, "a unicast MAC address", is_hwaddr},
    {key_kind::domain, "a domain name", is_domain},
    {key_kind::domain_list, "a list of at most 16 domain names separated by commas", is_domain_list},
    {key_kind::dns_mode, "\"managed\", \"dynamic\" or \"none\"", is_dns_mode},
    {key_kind::link, "the name of a link of the host", is_interface_name},
    {key_kind::vlan, "a number from 1 to 4094", [](std::string_view v) { return is_within(v, 1, 4094); }},
};

const kind_row& row_of(key_kind kind) noexcept {
  return *std::find_if(std::begin(kinds), std::end(kinds), [kind](const kind_row& row) { return row.kind == kind; });
}

bool is_among(std::span<const std::string_view> refused, std::string_view key) {
  return std::any_of(refused.begin(), refused.end(), [key](auto known) {
    return known.ends_with('.') ? key.size() > known.size() && key.starts_with(known) : key == known;
  });
}

/// A foreign key in a message: without control characters and not too long.
std::string quoted(std::string_view key) {
  std::string out{key.substr(0, 64)};
  for (char& c : out)
    if (static_cast<unsigned char>(c) < 0x20 || c == 0x7f) c = '?';
  return '"' + out + '"';
}

// Values of refused keys that ask for what happens anyway.
bool is_off_value(std::string_view key, std::string_view value) {
  return (key == "bridge.driver" && value == "native") || (key == "bridge.mode" && value == "standard");
}

outcome<void> check_entry(const network_keys& keys, std::string_view key, std::string_view value) {
  if (key.starts_with("user.") && key.size() > 5 && key.find_first_of(std::string_view{"\0\n\r", 3}) == key.npos)
    return {};
  auto* row = keys.find(key);
  if (row == nullptr) {
    if (!is_among(keys.refused, key)) return fail(fault::invalid, "Unknown network key " + quoted(key));
    if (is_off_value(key, value)) return {};
    return fail(fault::unsupported, "Network key " + quoted(key) + " " + std::string{keys.refusal});
  }
  if (value.empty()) return {}; // as if not set
  auto& kind = row_of(row->kind);
  if (kind.check(value)) return {};
  return fail(fault::invalid, "Value of \"" + std::string{key} + "\" must be " + std::string{kind.words});
}

} // namespace

const network_key* network_keys::find(std::string_view name) const noexcept {
  auto at = std::find_if(known.begin(), known.end(), [name](auto& row) { return row.name == name; });
  return at == known.end() ? nullptr : &*at;
}

outcome<void> network_keys::check(const config_map& config) const {
  for (auto& [key, value] : config)
    if (auto ok = check_entry(*this, key, value); !ok) return ok;
  return {};
}

std::string_view describe(key_kind kind) noexcept { return row_of(kind).words; }

} // namespace troupe
