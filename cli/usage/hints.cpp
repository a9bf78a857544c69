#include "cli/usage/hints.hpp"

#include "cli/remote/remote.hpp"
#include "messages/suggestion.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>
#include <grp.h>
#include <nlohmann/json.hpp>
#include <pwd.h>
#include <sys/stat.h>
#include <unistd.h>

namespace troupe {
namespace {

struct error_hint {
  std::string_view command, message, hint;
};
constexpr std::string_view no_root_disk =
    "On a new server, run \"troupe init\" first. Otherwise choose a storage pool with --storage POOL, or add a root "
    "disk to the profile.";
constexpr error_hint error_hints[] = {
    {"launch", "No root device could be found", no_root_disk},
    {"create", "No root device could be found", no_root_disk},
    {"delete", "Instance is running", "Stop the instance first, or use \"troupe delete -f\" to stop and delete it."},
};

struct renamed_command {
  std::string_view typed, ours;
};
constexpr renamed_command renamed_commands[] = {
    {"operation delete", "operation cancel"}, {"manpage", "manual"}, {"admin", "init"}};

/// The name of the group that may use the socket; empty if only its owner may.
std::string socket_group(const std::string& path) {
  struct stat info {};
  if (::stat(path.c_str(), &info) != 0) return "troupe"; // the directory is closed too: assume the package's group
  const group* found = info.st_gid == 0 ? nullptr : ::getgrgid(info.st_gid);
  return found ? found->gr_name : "";
}

std::string socket_access_hint(const std::string& path) {
  auto name = socket_group(path);
  if (name.empty()) return "Run the command as root, or start the daemon with --group GROUP and join that group.";
  const passwd* user = ::getpwuid(::getuid());
  return "Only root and members of the group \"" + name + "\" may use the daemon. As root, run \"adduser " +
         (user ? user->pw_name : "NAME") + " " + name + "\"; then log in again.";
}

} // namespace

std::string hint_for_error(std::string_view command, const std::string& message) {
  constexpr std::string_view denied = ": Permission denied";
  for (std::string_view start : {"Cannot connect to /", "No daemon answers at /"})
    if (auto at = message.find(start); at != message.npos && message.ends_with(denied)) {
      auto path = message.substr(at + start.size() - 1);
      return socket_access_hint(path.substr(0, path.size() - denied.size()));
    }
  for (auto& each : error_hints)
    if (each.command == command && message.find(each.message) != message.npos) return std::string{each.hint};
  return {};
}

std::string hint_for_misuse(const std::string& command, const std::string& unknown) {
  if (command == "init")
    return "\"troupe init\" sets up the server. To create an instance, as \"lxc init\" does, use \"troupe create\".";
  auto typed = command.empty() ? unknown : command + " " + unknown;
  for (auto& each : renamed_commands)
    if (each.typed == typed) return "Use \"troupe " + std::string{each.ours} + "\".";
  return {};
}

std::string hint_for_name(const invocation& call, const std::string& message) {
  if (!message.ends_with("Instance not found")) return {};
  auto typed = call.words;
  for (const auto& [name, value] : call.values)
    if (!name.starts_with('-') && !value.empty()) typed.insert(typed.begin(), value);
  typed.resize(std::min<size_t>(typed.size(), 4)); // each costs a request
  for (const auto& word : typed) {
    auto found = find_remote(call, word.substr(0, word.find('/')));
    if (!found) continue;
    std::vector<std::string> names;
    for (std::string url : found->on.at.get(found->on.url("/1.0/instances")).value_or(nlohmann::json::array()))
      names.emplace_back(split(split(url, '?').front(), '/').back());
    if (auto similar = suggestion(found->name, names); !similar.empty() && std::ranges::count(names, found->name) == 0)
      return "There is no instance \"" + found->name + '"' + similar;
  }
  return {};
}

} // namespace troupe
