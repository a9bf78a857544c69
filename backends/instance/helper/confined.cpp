#include "backends/instance/helper/confined.hpp"

#include "messages/try.hpp"
#include "runtime/base/text.hpp"

#include <cerrno>
#include <fcntl.h>
#include <unistd.h>

namespace troupe::files {

unique_fd open_proc_self_fd() { return unique_fd{::open("/proc/self/fd", O_PATH | O_DIRECTORY | O_CLOEXEC)}; }

unique_fd reopen(int proc_self_fd, int path_fd, int flags) {
  return unique_fd{::openat(proc_self_fd, std::to_string(path_fd).c_str(), flags | O_CLOEXEC | O_NOCTTY)};
}

outcome<split_path> split(const std::string& path) {
  split_path result;
  for (auto part : split_nonempty(path, '/')) {
    if (part == ".") continue;
    if (!result.name.empty()) result.parent.append("/").append(result.name);
    result.name = part;
  }
  if (result.name.empty()) return fail(fault::invalid, "The root directory itself cannot be changed");
  if (result.name == "..") return fail(fault::invalid, "The path ends in \"..\": " + path);
  if (result.parent.empty()) result.parent.push_back('/');
  return result;
}

outcome<unique_fd> make_directories(int root, const std::string& path) {
  if (auto there = open_confined(root, path, O_PATH | O_DIRECTORY)) return there;
  if (errno != ENOENT) return fail_errno(errno, "Cannot open the directory " + path);
  auto parts = TRY(split(path));
  auto parent = make_directories(root, parts.parent);
  if (!parent) return parent;
  if (::mkdirat(parent->get(), parts.name.c_str(), 0755) < 0 && errno != EEXIST)
    return fail_errno(errno, "Cannot create the directory " + path);
  auto made = open_confined(root, path, O_PATH | O_DIRECTORY);
  if (!made) return fail_errno(errno, "Cannot open the directory " + path);
  return made;
}

std::string normal_path(std::string_view path) {
  std::vector<std::string_view> parts;
  for (auto part : split_nonempty(path, '/')) {
    if (part == ".." && !parts.empty()) parts.pop_back();
    if (part != ".." && part != ".") parts.push_back(part);
  }
  return '/' + joined(parts, "/");
}

} // namespace troupe::files
