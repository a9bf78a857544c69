#include "cli/resources/attach.hpp"

#include <nlohmann/json.hpp>

namespace troupe {

using nlohmann::json;

outcome<void> attach(const resource& owner, const attachment& what) {
  return change_resource(owner, [&](json& writable) -> outcome<void> {
    auto& devices = writable["devices"];
    if (devices.contains(what.name))
      return fail(fault::already_exists, "There is a device \"" + what.name + "\" in " + owner.title() +
                                             " already: choose another name for the new device");
    devices[what.name] = what.device;
    return {};
  });
}

outcome<void> detach(const resource& owner, const std::string& name, const std::string& what,
                     const std::function<bool(const json& device)>& is_it) {
  return change_resource(owner, [&](json& writable) -> outcome<void> {
    auto& devices = writable["devices"];
    std::string found;
    for (auto& [key, device] : devices.items()) {
      if (!is_it(device) || (!name.empty() && name != key)) continue;
      if (!found.empty())
        return fail(fault::invalid, what + " is used by the devices " + found + " and " + key + " of " + owner.title() +
                                        ": specify one");
      found = key;
    }
    if (found.empty())
      return fail(fault::not_found, name.empty()
                                        ? what + " is not attached to " + owner.title() + " by a device of its own"
                                        : "There is no device \"" + name + "\" with " + what + " in " + owner.title());
    devices.erase(found);
    return {};
  });
}

} // namespace troupe
