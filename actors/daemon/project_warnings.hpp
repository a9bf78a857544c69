#pragma once

#include "actors/messaging/services.hpp"

#include <map>
#include <string>

namespace troupe {

/// Keeps one warning for each project in which this server's instances or volumes escape a limit, or share a MAC
/// address with another project. Requests cannot add such values, but earlier releases have stored them.
class project_warnings {
public:
  explicit project_warnings(const services& with) : with_{with} {}

  /// Reads the project's instances and volumes if it is limited or restricted. It need not exist any more.
  void check(const std::string& project);
  void check_all();
  /// Checks only the projects that have a warning.
  void check_reported();
  bool has_reported() const { return !reported_.empty(); }

private:
  const services& with_;
  std::map<std::string, std::string> reported_; // the message of each project's warning
};

} // namespace troupe
