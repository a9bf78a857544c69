#pragma once

#include "cli/resources/resource.hpp"

namespace troupe {

/// What can be done with any thing. They read the arguments KEY, NEW-NAME, SETTINGS, --property and --expanded.
outcome<void> show_thing(const thing& one, const invocation& call);
outcome<void> edit_thing(const thing& one, const invocation& call);
outcome<void> get_key(const thing& one, const invocation& call);
outcome<void> set_keys(const thing& one, const invocation& call);
outcome<void> unset_key(const thing& one, const invocation& call);
outcome<void> rename_thing(const thing& one, const invocation& call);
outcome<void> delete_thing(const thing& one, const invocation& call);

/// Devices of instances and profiles: the arguments DEVICE, TYPE, KEY, SETTINGS.
outcome<void> add_device(const thing& owner, const invocation& call);
outcome<void> remove_devices(const thing& owner, const invocation& call);
outcome<void> list_devices(const thing& owner, const invocation& call);
outcome<void> show_devices(const thing& owner, const invocation& call);
outcome<void> get_device_key(const thing& owner, const invocation& call);
outcome<void> set_device_keys(const thing& owner, const invocation& call);
outcome<void> unset_device_key(const thing& owner, const invocation& call);
outcome<void> override_device(const thing& owner, const invocation& call);

using thing_finder = outcome<thing> (*)(const invocation& call);
using thing_verb = outcome<void> (*)(const thing& one, const invocation& call);

/// A command: finds its thing and does that with it.
template <thing_finder Find, thing_verb Do>
outcome<void> with(const invocation& call) {
  auto one = Find(call);
  return one ? Do(*one, call) : tl::unexpected{one.error()};
}

/// What is typed as that argument, or the one of several names that for_each_name is at.
const std::string& typed_thing(const invocation& call, std::string_view argument);

/// Runs a command for each of the names that were typed. One that fails does not keep the others
/// from theirs.
outcome<void> for_each_name(const invocation& call, outcome<void> (*run)(const invocation& call));

template <thing_finder Find, thing_verb Do>
outcome<void> with_each(const invocation& call) {
  return for_each_name(call, with<Find, Do>);
}

} // namespace troupe
