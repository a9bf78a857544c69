#pragma once

#include "actors/messaging/actor_directory.hpp"
#include "actors/messaging/services.hpp"

#include <thread>

namespace troupe {

/// Raises a warning for each actor that is late with a reply, and resolves the warning afterwards. It has its own
/// thread, because the actors' threads may be the ones that hang.
class stall_watch {
public:
  explicit stall_watch(const services& with);
  ~stall_watch();

  /// Compares the open requests with the time. The thread calls it twice a minute while there are any.
  void check(actor_info::time now);

private:
  void run(const std::stop_token& stop);

  const services& with_;
  std::map<std::string, std::string> warned_;
  std::jthread thread_;
};

} // namespace troupe
