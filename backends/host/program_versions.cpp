#include "backends/host/program_versions.hpp"

#include "backends/storage/run_program.hpp"

#include <map>
#include <mutex>
#include <sys/stat.h>

namespace troupe {

std::string version_of_program(std::string_view name) {
  static std::mutex mutex;
  static std::map<std::tuple<std::string, ino_t, time_t>, std::string> known;
  auto path = find_program(name);
  const auto* row = find_host_program(name);
  struct stat file {};
  if (row == nullptr || stat(path.c_str(), &file) != 0) return {};
  std::lock_guard lock{mutex};
  auto& version = known[{path, file.st_ino, file.st_mtime}];
  if (version.empty())
    version = version_in(run_program({path, std::string{row->version_option}}, {.with_errors = true}).value_or(""));
  return version;
}

} // namespace troupe
