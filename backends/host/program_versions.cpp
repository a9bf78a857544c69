#include "backends/host/program_versions.hpp"

#include "backends/storage/run_program.hpp"

#include <map>
#include <mutex>
#include <sys/stat.h>

namespace troupe {

std::string description_by(std::vector<std::string> command) {
  static std::mutex mutex;
  static std::map<std::tuple<std::vector<std::string>, ino_t, time_t>, std::string> known;
  command.front() = find_program(command.front());
  struct stat file {};
  if (stat(command.front().c_str(), &file) != 0) return {};
  std::tuple key{command, file.st_ino, file.st_mtime};
  if (std::lock_guard lock{mutex}; known.contains(key)) return known[key];
  auto printed = run_program(command, {.with_errors = true});
  std::lock_guard lock{mutex};
  return printed ? known[key] = *printed : "";
}

std::string version_of_program(std::string_view name) {
  const auto* row = find_host_program(name);
  return version_in(
      description_by({std::string{name}, std::string{row != nullptr ? row->version_option : "--version"}}));
}

} // namespace troupe
