#pragma once

#include "cli/resources/resource.hpp"

#include <nlohmann/json.hpp>

namespace troupe {

/// The device that puts a network or a volume into an instance or a profile.
struct attachment {
  std::string name; // of the device
  nlohmann::json device;
};

outcome<void> attach(const resource& owner, const attachment& what);

/// Removes the device `name`, or without a name the only one that `is_it` says yes to. `what` names the attached
/// resource.
outcome<void> detach(const resource& owner, const std::string& name, const std::string& what,
                     const std::function<bool(const nlohmann::json& device)>& is_it);

} // namespace troupe
