#include "backends/instance/beneath.hpp"

#include <algorithm>
#include <cerrno>
#include <cstdint>
#include <cstdlib>
#include <fcntl.h>
#include <linux/openat2.h>
#include <sys/fsuid.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

namespace troupe {

namespace {

// The system calls change only this thread, unlike glibc's setgroups. The kernel resets two settings with the IDs.
template <class Open>
int open_as(const std::vector<uint32_t>& user, const Open& open) {
  std::vector<gid_t> groups(static_cast<size_t>(std::max(::getgroups(0, nullptr), 0)));
  int signal = 0, dumpable = ::prctl(PR_GET_DUMPABLE);
  ::prctl(PR_GET_PDEATHSIG, &signal);
  if (::getgroups(static_cast<int>(groups.size()), groups.data()) < 0 ||
      ::syscall(SYS_setgroups, user.size() - 1, &user.at(1)) != 0)
    return -1;
  int gid = ::setfsgid(user[1]), uid = ::setfsuid(user[0]);
  errno = EPERM;
  int opened = static_cast<uint32_t>(::setfsuid(user[0])) == user[0] ? open() : -1, why = errno;
  ::setfsuid(uid);
  ::setfsgid(gid);
  if (::syscall(SYS_setgroups, groups.size(), groups.data()) != 0) std::abort();
  ::prctl(PR_SET_DUMPABLE, dumpable);
  ::prctl(PR_SET_PDEATHSIG, signal);
  errno = why;
  return opened;
}

} // namespace

unique_fd open_beneath(const std::string& path, const std::string& folder, int flags,
                       const std::vector<uint32_t>& user) {
  if (folder.empty()) return unique_fd{::open(path.c_str(), flags | O_CLOEXEC)};
  unique_fd start{::open(folder.c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC)};
  if (!start) return {};
  if (!path.starts_with(folder)) {
    errno = EXDEV;
    return {};
  }
  auto rest = path.substr(folder.size());
  rest.erase(0, rest.find_first_not_of('/'));
  open_how how{};
  how.flags = static_cast<uint64_t>(flags | O_CLOEXEC);
  how.resolve = RESOLVE_BENEATH | RESOLVE_NO_MAGICLINKS;
  auto open = [&] {
    return static_cast<int>(::syscall(SYS_openat2, start.get(), rest.empty() ? "." : rest.c_str(), &how, sizeof how));
  };
  return unique_fd{user.empty() ? open() : open_as(user, open)};
}

} // namespace troupe
