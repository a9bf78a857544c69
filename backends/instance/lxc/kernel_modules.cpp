#include "backends/instance/lxc/kernel_modules.hpp"

#include "backends/storage/run_program.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>
#include <string>
#include <unistd.h>

namespace troupe::lxc {
namespace {

/// The kernel writes every dash of a module's name as an underscore. Modules that are built in show only if they have
/// parameters; for the others modprobe knows.
bool is_there(std::string name) {
  std::replace(name.begin(), name.end(), '-', '_');
  return ::access(("/sys/module/" + name).c_str(), F_OK) == 0;
}

} // namespace

outcome<void> load_modules(std::string_view list) {
  for (auto name : words_of(list)) {
    std::erase(name, ' ');
    if (!name.empty() && !is_there(name) && !run_program({"modprobe", "-q", "--", name}))
      return fail(fault::backend_failed, "The kernel module " + name + " cannot be loaded");
  }
  return {};
}

} // namespace troupe::lxc
