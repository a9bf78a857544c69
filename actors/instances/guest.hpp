#pragma once

#include "actors/messaging/command.hpp"

#include <cstdint>
#include <string>

namespace troupe {

// The guest API (/dev/lxd/sock inside instances). Each instance has a socket of its own, in a folder of its own that is
// shown inside: who connects there is that instance, whatever it calls itself.

struct guest_directory : command<mail::GuestApiOpened> {
  guest_directory(const std::string& path) : command{[&](auto m) { m.setDirectory(path); }} {}
};
/// To role::doors, before an instance runs: listen for it, instead of any earlier listener. `id` is InstanceSpec::id.
struct open_guest : command<mail::OpenGuestApi, guest_directory> {
  open_guest(const std::string& project, const std::string& name, uint64_t id)
      : command{[&](auto m) {
          m.setProject(project);
          m.setName(name);
          m.setId(id);
        }} {}
};
/// To the same actor when the instance has stopped: stop listening, and remove the directory.
struct close_guest : command<mail::CloseGuestApi> {
  explicit close_guest(uint64_t id) : command{[&](auto m) { m.setId(id); }} {}
};

/// From the guest API to the instance, which answers once the state is recorded.
struct guest_ready : command<mail::GuestReady> {
  explicit guest_ready(bool ready) : command{[&](auto m) { m.setReady(ready); }} {}
};

} // namespace troupe
