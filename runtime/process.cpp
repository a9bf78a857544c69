#include "runtime/process.hpp"

#include "runtime/base/io.hpp"
#include "runtime/base/pid_namespace.hpp"

#include <filesystem>
#include <fstream>

namespace troupe {
namespace {

/// From the program's own name on: its folder may be another one after an upgrade.
std::string_view without_folder(std::string_view command_line) {
  auto slash = command_line.substr(0, command_line.find('\0')).rfind('/');
  return command_line.substr(slash == command_line.npos ? 0 : slash + 1);
}

} // namespace

pid_t find_process(const std::vector<std::string>& command) {
  std::string words;
  for (auto& word : command) words += word + '\0';
  auto wanted = without_folder(words);
  std::error_code failed;
  for (auto& entry : std::filesystem::directory_iterator{"/proc", failed}) {
    auto name = entry.path().filename().string();
    if (name.find_first_not_of("0123456789") != name.npos ||
        without_folder(read_whole_file(entry.path() / "cmdline").value_or("")) != wanted)
      continue;
    if (auto pid = static_cast<pid_t>(std::stol(name)); is_in_own_pid_namespace(pid)) return pid;
  }
  return 0;
}

bool handles_signal(pid_t pid, int signal) {
  std::ifstream status{"/proc/" + std::to_string(pid) + "/status"};
  if (!status) return true;
  unsigned long long handled = 0;
  for (std::string line; std::getline(status, line);)
    if (line.starts_with("SigBlk:") || line.starts_with("SigCgt:"))
      handled |= std::strtoull(line.c_str() + 7, nullptr, 16);
  return (handled >> (signal - 1) & 1) != 0;
}

const std::string& boot_id() {
  static const std::string id = [] {
    std::ifstream in{"/proc/sys/kernel/random/boot_id"};
    std::string text;
    std::getline(in, text);
    return text;
  }();
  return id;
}

} // namespace troupe
