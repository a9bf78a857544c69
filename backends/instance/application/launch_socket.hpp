#pragma once

#include "backends/instance/instance_driver.hpp"
#include "messages/application.capnp.h"
#include "messages/message.hpp"

namespace troupe {

/// The daemon's side of an application's start. The container begins with troupe-launch, which waits here until the
/// host is ready for it.
class launch_socket {
public:
  /// Makes the plan that of an application container.
  static outcome<launch_socket> open(boot_plan& plan);
  /// Returns when the application runs, or with the reason why it does not. Blocks.
  outcome<void> launch(const message<schema::ApplicationLaunch>& what, const boot_result& container) const;

private:
  unique_fd listener_;
};

} // namespace troupe
