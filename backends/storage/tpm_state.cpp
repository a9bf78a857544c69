#include "backends/storage/tpm_state.hpp"

#include "backends/storage/tree.hpp"

#include <cerrno>
#include <cstdio>
#include <fcntl.h>
#include <filesystem>
#include <sys/stat.h>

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

bool has_tpm_state_file(const unique_fd& directory) {
  struct stat facts {};
  return directory && fstatat(directory.get(), tpm_state_file, &facts, AT_SYMLINK_NOFOLLOW) == 0 &&
         S_ISREG(facts.st_mode);
}

} // namespace

outcome<std::string> prepare_tpm_directory(const std::string& volume, const std::string& device) {
  auto name = std::string{tpm_prefix} + device;
  unique_fd top{::open(volume.c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC)};
  auto directory = top ? open_tpm_directory(top.get(), name.c_str()) : unique_fd{};
  auto state = directory ? open_tpm_directory(directory.get(), "state") : unique_fd{};
  if (!state) return fail_errno(errno, "Cannot open the directory " + name + "/state in the instance's volume");
  if (has_tpm_state_file(directory) && !has_tpm_state_file(state) &&
      renameat(directory.get(), tpm_state_file, state.get(), tpm_state_file) != 0)
    return fail_errno(errno, "Cannot move the TPM's state from LXD");
  return volume + '/' + name;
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
    const auto& holder = has_tpm_state_file(state) ? state : directory;
    if (!has_tpm_state_file(holder)) continue;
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
