#include "cli/list/output.hpp"
#include "cli/list/terminal.hpp"
#include "cli/resources/verbs.hpp"
#include "messages/try.hpp"

#include <iostream>
#include <map>
#include <nlohmann/json.hpp>

namespace troupe {

using nlohmann::json;

namespace {

/// not_found says where the device is instead.
outcome<json> find_device(const resource& owner, const json& all, const std::string& name) {
  auto devices = all.value("devices", json::object());
  if (devices.contains(name)) return devices[name];
  if (all.value("expanded_devices", json::object()).contains(name))
    return fail(fault::not_found, "The device \"" + name + "\" comes from a profile: change it there, or for this " +
                                      "instance alone with `config device override`");
  return fail(fault::not_found, "There is no device \"" + name + "\" in " + owner.title());
}

/// Changes one device, which must be there.
outcome<void> change_device(const resource& owner, const std::string& name, const resource_change& change) {
  auto all = TRY(read_resource(owner));
  TRY(find_device(owner, all, name));
  return change_resource(owner, [&](json& writable) { return change(writable["devices"][name]); });
}

void lay_over(json& device, const json& pairs) {
  for (auto& [key, value] : pairs.get<std::map<std::string, std::string>>())
    value.empty() ? void(device.erase(key)) : void(device[key] = value);
}

} // namespace

outcome<void> add_device(const resource& owner, const invocation& call) {
  auto pairs = TRY(read_pairs(call.words));
  auto& name = call.text("DEVICE");
  pairs["type"] = call.text("TYPE");
  return change_resource(owner, [&](json& writable) -> outcome<void> {
    if (writable["devices"].contains(name))
      return fail(fault::already_exists, "There is a device \"" + name + "\" in " + owner.title() + " already");
    writable["devices"][name] = pairs;
    return {};
  });
}

outcome<void> remove_devices(const resource& owner, const invocation& call) {
  if (call.words.empty()) return fail(fault::invalid, "Specify the device to remove");
  auto all = TRY(read_resource(owner));
  for (auto& name : call.words) TRY(find_device(owner, all, name));
  return change_resource(owner, [&](json& writable) -> outcome<void> {
    for (auto& name : call.words) writable["devices"].erase(name);
    return {};
  });
}

outcome<void> list_devices(const resource& owner, const invocation&) {
  auto all = TRY(read_resource(owner));
  auto devices = all.value("devices", json::object());
  for (auto& [name, device] : devices.items()) std::cout << for_reader(name) << '\n';
  return {};
}

outcome<void> show_devices(const resource& owner, const invocation& call) {
  auto all = TRY(read_resource(owner));
  std::cout << to_yaml(all.value(call.flag("--expanded") ? "expanded_devices" : "devices", json::object()));
  return {};
}

outcome<void> get_device_key(const resource& owner, const invocation& call) {
  auto all = TRY(read_resource(owner));
  auto device = TRY(find_device(owner, all, call.text("DEVICE")));
  std::cout << for_reader(device.value(call.text("KEY"), "")) << '\n';
  return {};
}

outcome<void> set_device_keys(const resource& owner, const invocation& call) {
  auto pairs = TRY(read_pairs(call.words));
  return change_device(owner, call.text("DEVICE"), [&](json& device) -> outcome<void> {
    lay_over(device, pairs);
    return {};
  });
}

outcome<void> unset_device_key(const resource& owner, const invocation& call) {
  auto& key = call.text("KEY");
  return change_device(owner, call.text("DEVICE"), [&](json& device) -> outcome<void> {
    if (device.erase(key) > 0) return {};
    return fail(fault::not_found, key + " is not set in the device \"" + call.text("DEVICE") + "\"");
  });
}

outcome<void> override_device(const resource& owner, const invocation& call) {
  auto pairs = TRY(read_pairs(call.words));
  auto all = TRY(read_resource(owner));
  auto& name = call.text("DEVICE");
  if (all.value("devices", json::object()).contains(name))
    return fail(fault::already_exists,
                "The device \"" + name + "\" is already defined in the instance: use `config device set`");
  auto inherited = all.value("expanded_devices", json::object());
  if (!inherited.contains(name))
    return fail(fault::not_found, "No profile of the instance has a device \"" + name + "\"");
  lay_over(inherited[name], pairs);
  return change_resource(owner, [&](json& writable) -> outcome<void> {
    writable["devices"][name] = inherited[name];
    return {};
  });
}

} // namespace troupe
