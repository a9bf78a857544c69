#include "backends/storage/tpm_state.hpp"

#include "backends/storage/tree.hpp"
#include "messages/try.hpp"

#include <cerrno>
#include <cstdio>
#include <fcntl.h>
#include <filesystem>
#include <optional>
#include <sys/stat.h>
#include <unistd.h>

namespace troupe {
namespace {

outcome<std::vector<std::string>> tpm_directories(const std::string& volume) {
  std::vector<std::string> out;
  std::error_code problem;
  for (std::filesystem::directory_iterator at{volume, problem}, end; !problem && at != end; at.increment(problem))
    if (auto name = at->path().filename().string(); name.starts_with(tpm_prefix)) out.push_back(std::move(name));
  if (problem) return fail_errno(problem.value(), "Cannot list " + volume);
  return out;
}

unique_fd open_tpm_directory(int parent, const char* name) {
  if (mkdirat(parent, name, 0700) != 0 && errno != EEXIST) return {};
  return unique_fd{open_below(parent, name, O_PATH)};
}

/// nullopt: the directory has no state, or only a link to one.
std::optional<std::pair<time_t, long>> time_of_tpm_state(const unique_fd& directory) {
  struct stat facts {};
  if (!directory || fstatat(directory.get(), tpm_state_file, &facts, AT_SYMLINK_NOFOLLOW) != 0) return std::nullopt;
  if (!S_ISREG(facts.st_mode)) return std::nullopt;
  return std::pair{facts.st_mtim.tv_sec, facts.st_mtim.tv_nsec};
}

// An instance that has run on both LXD and Troupe can have a state in each place.
bool is_state_of_lxd_newer(const unique_fd& directory, const unique_fd& state) {
  return time_of_tpm_state(directory) > time_of_tpm_state(state);
}

// LXD's swtpm reads through the link, and replaces it with its first write.
outcome<void> link_state_for_lxd(const unique_fd& directory) {
  auto target = std::string{"state/"} + tpm_state_file, kept = std::string{tpm_state_file} + ".old";
  if (time_of_tpm_state(directory) && renameat(directory.get(), tpm_state_file, directory.get(), kept.c_str()) != 0)
    return fail_errno(errno, "Cannot rename the TPM's older state");
  if (symlinkat(target.c_str(), directory.get(), tpm_state_file) != 0 && errno != EEXIST)
    return fail_errno(errno, "Cannot link the TPM's state");
  return {};
}

} // namespace

outcome<std::string> prepare_tpm_directory(const std::string& volume, const std::string& device) {
  auto name = std::string{tpm_prefix} + device;
  unique_fd top{::open(volume.c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC)};
  auto directory = top ? open_tpm_directory(top.get(), name.c_str()) : unique_fd{};
  auto state = directory ? open_tpm_directory(directory.get(), "state") : unique_fd{};
  if (!state) return fail_errno(errno, "Cannot open the directory " + name + "/state in the instance's volume");
  if (is_state_of_lxd_newer(directory, state) &&
      renameat(directory.get(), tpm_state_file, state.get(), tpm_state_file) != 0)
    return fail_errno(errno, "Cannot move the TPM's state from LXD");
  TRY(link_state_for_lxd(directory));
  return volume + '/' + name;
}

outcome<void> link_tpm_states(const std::string& volume) {
  auto states = TRY(open_tpm_states(volume));
  for (auto& found : states) TRY(prepare_tpm_directory(volume, found.directory.substr(tpm_prefix.size())));
  return {};
}

outcome<std::vector<tpm_state>> open_tpm_states(const std::string& volume) {
  auto names = tpm_directories(volume);
  if (!names) return tl::unexpected{names.error()};
  unique_fd top{::open(volume.c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC)};
  if (!top) return fail_errno(errno, "Cannot open " + volume);
  std::vector<tpm_state> out;
  for (auto& name : *names) {
    unique_fd directory{open_below(top.get(), name.c_str(), O_PATH)};
    unique_fd state{directory ? open_below(directory.get(), "state", O_PATH) : -1};
    if (!state && errno != ENOENT && errno != ENOTDIR && errno != ELOOP)
      return fail_errno(errno, "Cannot open " + name);
    const auto& holder = is_state_of_lxd_newer(directory, state) ? directory : state;
    if (!time_of_tpm_state(holder)) continue;
    unique_fd file{openat(holder.get(), tpm_state_file, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC)};
    if (!file) return fail_errno(errno, "Cannot open the state in " + name);
    out.push_back({name, std::move(file)});
  }
  return out;
}

outcome<void> move_tpm_directories(const std::string& from, const std::string& to) {
  auto names = tpm_directories(from);
  if (!names) return tl::unexpected{names.error()};
  for (auto& name : *names) {
    auto source = std::filesystem::path{from} / name, target = std::filesystem::path{to} / name;
    bool moved = std::rename(source.c_str(), target.c_str()) == 0;
    if (!moved && errno != ENOENT && errno != ENOTEMPTY && errno != EEXIST)
      return fail_errno(errno, "Cannot move " + source.string());
  }
  return {};
}

} // namespace troupe
