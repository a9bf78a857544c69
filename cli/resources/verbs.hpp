#pragma once

#include "cli/resources/resource.hpp"

namespace troupe {

/// What can be done with any resource. They read the arguments KEY, NEW-NAME, SETTINGS, --property and --expanded.
outcome<void> show_resource(const resource& one, const invocation& call);
outcome<void> edit_resource(const resource& one, const invocation& call);
outcome<void> get_key(const resource& one, const invocation& call);
outcome<void> set_keys(const resource& one, const invocation& call);
outcome<void> unset_key(const resource& one, const invocation& call);
outcome<void> rename_resource(const resource& one, const invocation& call);
outcome<void> delete_resource(const resource& one, const invocation& call);

/// Devices of instances and profiles: the arguments DEVICE, TYPE, KEY, SETTINGS.
outcome<void> add_device(const resource& owner, const invocation& call);
outcome<void> remove_devices(const resource& owner, const invocation& call);
outcome<void> list_devices(const resource& owner, const invocation& call);
outcome<void> show_devices(const resource& owner, const invocation& call);
outcome<void> get_device_key(const resource& owner, const invocation& call);
outcome<void> set_device_keys(const resource& owner, const invocation& call);
outcome<void> unset_device_key(const resource& owner, const invocation& call);
outcome<void> override_device(const resource& owner, const invocation& call);

using resource_finder = outcome<resource> (*)(const invocation& call);
using resource_verb = outcome<void> (*)(const resource& one, const invocation& call);

/// A command: finds its resource and does that with it.
template <resource_finder Find, resource_verb Do>
outcome<void> with(const invocation& call) {
  auto one = Find(call);
  return one ? Do(*one, call) : tl::unexpected{one.error()};
}

/// What is typed as that argument, or the one of several names that for_each_name is at.
const std::string& typed_resource(const invocation& call, std::string_view argument);

/// Runs a command for each of the names that were typed. One that fails does not keep the others
/// from theirs.
outcome<void> for_each_name(const invocation& call, outcome<void> (*run)(const invocation& call));

template <resource_finder Find, resource_verb Do>
outcome<void> with_each(const invocation& call) {
  return for_each_name(call, with<Find, Do>);
}

} // namespace troupe
