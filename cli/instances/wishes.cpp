#include "cli/instances/wishes.hpp"

#include "cli/resources/definition.hpp"
#include "messages/try.hpp"

namespace troupe {

using nlohmann::json;

namespace {

/// "eth0,ipv4.address=10.0.0.5": the device, a key, its value.
outcome<void> add_device_key(const invocation& call, const std::string& typed, json& devices) {
  auto comma = typed.find(','), equals = typed.find('=');
  if (comma == std::string::npos || equals == std::string::npos || equals < comma)
    return call.misuse("--device expects DEVICE,KEY=VALUE, not \"" + typed + "\"");
  devices[typed.substr(0, comma)][typed.substr(comma + 1, equals - comma - 1)] = typed.substr(equals + 1);
  return {};
}

outcome<void> add_network(const invocation& call, const remote& on, json& devices) {
  auto& name = call.text("--network");
  if (name.empty()) return {};
  auto network = on.at.get(on.url("/1.0/networks/" + percent_encoded(name)));
  if (!network) return tl::unexpected{error{network.error().code, "Network " + name + ": " + network.error().message}};
  json card{{"type", "nic"}, {"name", "eth0"}};
  if (network->value("managed", false)) {
    card["network"] = name;
  } else {
    card["nictype"] = network->value("type", "") == "bridge" ? "bridged" : "macvlan";
    card["parent"] = name;
  }
  devices["eth0"] = card;
  return {};
}

/// Keys of a device that only a profile has would make a device of their own: the rest of it is taken from there.
outcome<void> complete_devices(const remote& on, const json& profiles, json& devices) {
  for (auto& [name, device] : devices.items()) {
    if (device.contains("type")) continue;
    for (auto& profile : profiles) {
      auto known = TRY(on.at.get(on.url("/1.0/profiles/" + percent_encoded(profile.get<std::string>()))));
      auto there = known["devices"].find(name);
      if (there == known["devices"].end()) continue;
      auto whole = *there;
      whole.update(device);
      device = whole;
    }
    if (!device.contains("type"))
      return fail(fault::invalid, "No profile has a device \"" + name + "\": specify its type as well (--device " +
                                      name + ",type=...)");
  }
  return {};
}

} // namespace

outcome<json> read_pairs(const invocation& call, const std::string& option) {
  auto out = json::object();
  for (auto& typed : call.all(option)) {
    auto equals = typed.find('=');
    if (equals == std::string::npos || equals == 0)
      return call.misuse(option + " expects KEY=VALUE, not \"" + typed + "\"");
    out[typed.substr(0, equals)] = typed.substr(equals + 1);
  }
  return out;
}

outcome<json> read_wishes(const invocation& call, const remote& on) {
  auto out = read_instance_definition(on.at.http().stop());
  if (!out) return out;
  auto config = TRY(read_pairs(call, "--config"));
  for (auto* key : {"config", "devices"})
    if (!out->contains(key)) (*out)[key] = json::object();
  (*out)["config"].update(config);
  auto& devices = (*out)["devices"];
  TRY(add_network(call, on, devices));
  if (auto& pool = call.text("--storage"); !pool.empty())
    devices["root"] = {{"type", "disk"}, {"path", "/"}, {"pool", pool}};
  for (auto& typed : call.all("--device")) TRY(add_device_key(call, typed, devices));
  if (!call.all("--profile").empty()) (*out)["profiles"] = call.all("--profile");
  if (call.flag("--no-profiles")) (*out)["profiles"] = json::array();
  auto profiles = out->value("profiles", json::array({"default"}));
  TRY(complete_devices(on, profiles, devices));
  if (call.flag("--ephemeral")) (*out)["ephemeral"] = true;
  if (call.flag("--vm")) (*out)["type"] = "virtual-machine";
  if (auto& size = call.text("--type"); !size.empty()) (*out)["instance_type"] = size;
  return out;
}

outcome<json> typed_devices(const invocation& call) {
  auto out = json::object();
  for (const auto& typed : call.all("--device")) TRY(add_device_key(call, typed, out));
  return out;
}

} // namespace troupe
