#include "actors/cluster/addresses.hpp"

#include "actors/config/server_keys.hpp"
#include "messages/try.hpp"
#include "messages/unique_fd.hpp"
#include "runtime/listen_address.hpp"

#include <netinet/in.h>

namespace troupe {
namespace {

// Before the member's id. The value is the recorded address, a space, and the told one.
constexpr std::string_view told_address_prefix = "cluster/address/";

std::string told_address_key(member_id who) { return std::string{told_address_prefix} + std::to_string(who); }

std::string host_part(const std::string& address) { return address.substr(0, address.rfind(':')); }

outcome<std::string> with_port_of(std::string_view given, const std::string& before) {
  auto port = static_cast<uint16_t>(std::stoi(before.substr(before.rfind(':') + 1)));
  auto parsed = TRY(parse_listen_addresses(given, port));
  return member_address(parsed.size() == 1 ? parsed.front().text : given);
}

// core.https_address follows where it names the old IP address.
config_map own_keys_for(const snapshot& records, const std::string& address) {
  auto before = own_address(records);
  if (before == address) return {};
  config_map out{{"cluster.https_address", address}};
  auto listeners = parse_listen_addresses(server_text(records, "core.https_address"), default_https_port);
  std::string moved;
  bool follows = false;
  for (auto& one : listeners.value_or(std::vector<listen_address>{})) {
    bool is_old = host_part(one.text) == host_part(before);
    follows = follows || is_old;
    moved += moved.empty() ? "" : ",";
    moved += one.text == before ? address
             : is_old           ? host_part(address) + one.text.substr(one.text.rfind(':'))
                                : one.text;
  }
  if (follows) out.emplace("core.https_address", moved);
  return out;
}

} // namespace

outcome<std::string> member_address(std::string_view given) {
  auto parsed = parse_listen_addresses(given, default_https_port);
  if (!parsed) return tl::unexpected{parsed.error()};
  if (parsed->size() == 1 && !parsed->front().is_wildcard()) return parsed->front().text;
  return fail(fault::invalid,
              "A cluster member needs one address at which the others reach it: set cluster.https_address to IP:PORT");
}

std::string own_address(const snapshot& records) {
  return member_address(server_text(records, "cluster.https_address")).value_or("");
}

outcome<void> check_own_address(const snapshot& records, std::string_view given) {
  auto address = TRY(member_address(given));
  for (auto& one : all_members(records))
    if (one.id != own_member(records) && address_of(records, one.id, one.address) == address)
      return fail(fault::already_exists, "Cluster member \"" + one.name + "\" has the address " + address);
  return {};
}

bool is_local_address(const std::string& address) {
  auto parsed = parse_listen_addresses(host_part(address), 0);
  if (!parsed || parsed->size() != 1) return true;
  auto& place = parsed->front().socket;
  unique_fd socket{::socket(place.ss_family, SOCK_DGRAM | SOCK_CLOEXEC, 0)};
  return !socket || ::bind(socket.get(), reinterpret_cast<const sockaddr*>(&place), sizeof place) == 0 ||
         errno != EADDRNOTAVAIL;
}

std::string address_of(const snapshot& records, member_id who, const std::string& recorded) {
  if (auto own = who == own_member(records) ? own_address(records) : ""; !own.empty()) return own;
  auto told = records.get(table::meta, told_address_key(who)).value_or("");
  return told.starts_with(recorded + ' ') ? std::string{told.substr(recorded.size() + 1)} : recorded;
}

void add_told_address(batch& into, const snapshot& records, const member_facts& who, const std::string& address) {
  if (address == address_of(records, who.id, who.address)) return;
  auto key = told_address_key(who.id);
  into.writes.push_back(address == who.address ? erase(table::meta, key)
                                               : write{table::meta, key, who.address + ' ' + address});
}

void drop_told_addresses(batch& into, const snapshot& records) {
  records.scan(table::meta, told_address_prefix, [&](std::string_view key, std::string_view told) {
    auto member = find_member(records, member_at(key.substr(told_address_prefix.size())));
    if (!member || !told.starts_with(member->address + ' '))
      into.writes.push_back(erase(table::meta, std::string{key}));
    return true;
  });
}

outcome<address_change> plan_addresses(const snapshot& records, const config_map& addresses) {
  TRY(check_clustered(records));
  for (auto& [name, address] : addresses) TRY(member_named(records, name));
  address_change out;
  config_map names; // by address
  for (auto& one : all_members(records)) {
    auto address = address_of(records, one.id, one.address);
    if (addresses.contains(one.name)) address = TRY(with_port_of(addresses.at(one.name), address));
    if (auto [other, is_new] = names.emplace(address, one.name); !is_new)
      return fail(fault::invalid, "The members \"" + other->second + "\" and \"" + one.name +
                                      "\" cannot both have the address " + address);
    if (one.id == own_member(records))
      out.own = own_keys_for(records, address);
    else
      add_told_address(out.others, records, one, address);
  }
  return out;
}

} // namespace troupe
