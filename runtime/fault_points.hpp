#pragma once

#include "messages/error.hpp"

#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>

namespace troupe {

/// Faults on purpose, for the fault tests: at a named point the daemon kills itself or what it does there fails.
/// Exists only in a daemon that was started with TROUPE_FAULTS in its environment; elsewhere
/// each point costs the test of one pointer. Thread-safe.
class fault_points {
public:
  enum class effect : uint8_t { none, fail, kill, stop };

  /// From TROUPE_FAULTS: "POINT=kill,POINT=fail" or empty. nullptr: it is not set. invalid: it is not to be understood.
  static outcome<std::unique_ptr<fault_points>> from_environment();

  /// Replaces what was armed before. invalid: not to be understood.
  outcome<void> arm(std::string_view list);
  /// Tells what to do at this point. With `kill` it does not return: the process ends as by kill -9.
  /// With `stop` the process stops as by SIGSTOP, and the call returns `none` after SIGCONT.
  effect reach(const std::string& point);

private:
  std::mutex guard_;
  std::map<std::string, effect, std::less<>> armed_;
};

} // namespace troupe
