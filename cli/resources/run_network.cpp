#include "cli/base/progress.hpp"
#include "cli/list/location.hpp"
#include "cli/resources/attach.hpp"
#include "cli/resources/kinds.hpp"
#include "cli/resources/runs.hpp"
#include "messages/try.hpp"

#include <algorithm>
#include <iostream>
#include <nlohmann/json.hpp>

namespace troupe {

using nlohmann::json;

namespace {

constexpr yaml_field new_network_fields[] = {
    {"config", yaml_shape::map}, {"description", yaml_shape::text}, {"type", yaml_shape::text}};

constexpr column lease_columns[] = {
    {'h', "HOSTNAME", [](const json& one) { return text_of(one, "hostname"); }},
    {'m', "MAC ADDRESS", [](const json& one) { return text_of(one, "hwaddr"); }},
    {'i', "IP ADDRESS", [](const json& one) { return text_of(one, "address"); }},
    {'t', "TYPE", [](const json& one) { return upper(text_of(one, "type")); }},
};

/// The network, and the instance or profile on its server that it is for.
struct network_and_owner {
  resource network, owner;
};

outcome<network_and_owner> find_pair(const invocation& call, bool profile) {
  auto network = TRY(find_named(network_kind, call));
  auto owner =
      make_resource(profile ? profile_kind : instance_kind, network.on, call.text(profile ? "PROFILE" : "INSTANCE"));
  return network_and_owner{std::move(network), std::move(owner)};
}

outcome<void> attach_network(const invocation& call, bool profile) {
  auto both = TRY(find_pair(call, profile));
  auto facts = TRY(read_resource(both.network));
  auto& name = both.network.name;
  json device{{"type", "nic"}};
  if (facts.value("managed", false)) {
    device["network"] = name;
  } else {
    device["nictype"] = facts.value("type", "") == "bridge" ? "bridged" : "macvlan";
    device["parent"] = name;
  }
  if (auto& card = call.text("NIC"); !card.empty()) device["name"] = card;
  return attach(both.owner, {call.text("DEVICE").empty() ? name : call.text("DEVICE"), device});
}

outcome<void> detach_network(const invocation& call, bool profile) {
  auto both = TRY(find_pair(call, profile));
  auto& name = both.network.name;
  return detach(both.owner, call.text("DEVICE"), "the network " + name, [&](const json& device) {
    return device.value("type", "") == "nic" &&
           (device.value("network", "") == name || device.value("parent", "") == name);
  });
}

/// A line of `network info`, if there is something to say.
void say(const char* what, const std::string& value) {
  if (!value.empty()) std::cout << what << ": " << value << '\n';
}

std::string count_of(const json& object, const char* key) { return std::to_string(object.value(key, uint64_t{0})); }
std::string size_of(const json& object, const char* key) { return human_size(object.value(key, uint64_t{0})); }

} // namespace

outcome<void> run_network_list(const invocation& call) {
  auto all = TRY(read_collection(call, network_kind.collection));
  if (auto& format = call.text("--format"); format != "json" && format != "yaml")
    all.erase(std::remove_if(all.begin(), all.end(), [](auto& one) { return text_of(one, "type") == "loopback"; }),
              all.end());
  return print_list(call, network_kind.columns, all);
}

outcome<void> run_network_create(const invocation& call) {
  auto network = TRY(find_named(network_kind, call));
  network.writable = new_network_fields;
  return create_typed(network, call, {{"name", network.name}, {"type", call.text("--type")}});
}

outcome<void> run_network_attach(const invocation& call) { return attach_network(call, false); }
outcome<void> run_network_detach(const invocation& call) { return detach_network(call, false); }
outcome<void> run_network_attach_profile(const invocation& call) { return attach_network(call, true); }
outcome<void> run_network_detach_profile(const invocation& call) { return detach_network(call, true); }

outcome<void> run_network_leases(const invocation& call) {
  auto one = TRY(find_named(network_kind, call));
  one.path += "/leases";
  auto all = read_resource(one);
  return all ? print_list(call, with_location(lease_columns, *all), *all) : tl::unexpected{all.error()};
}

outcome<void> run_network_info(const invocation& call) {
  auto one = TRY(find_named(network_kind, call));
  one.path += "/state";
  auto state = TRY(read_resource(one));
  say("Name", one.name);
  say("MAC address", text_of(state, "hwaddr"));
  say("MTU", count_of(state, "mtu"));
  say("State", text_of(state, "state"));
  say("Type", text_of(state, "type"));
  std::cout << "\nIP addresses:\n";
  for (auto& address : state.value("addresses", json::array()))
    std::cout << "  " << text_of(address, "family") << '\t' << text_of(address, "address") << '/'
              << text_of(address, "netmask") << " (" << text_of(address, "scope") << ")\n";
  auto counters = state.value("counters", json::object());
  std::cout << "\nNetwork usage:\n";
  say("  Bytes received", size_of(counters, "bytes_received"));
  say("  Bytes sent", size_of(counters, "bytes_sent"));
  say("  Packets received", count_of(counters, "packets_received"));
  say("  Packets sent", count_of(counters, "packets_sent"));
  if (auto ovn = state.value("ovn", json{}); ovn.is_object())
    std::cout << "\nOVN:\n  Chassis: " << text_of(ovn, "chassis") << '\n';
  return {};
}

} // namespace troupe
