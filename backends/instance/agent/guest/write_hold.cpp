#include "backends/instance/agent/guest/write_hold.hpp"

#include "messages/try.hpp"
#include "runtime/base/io.hpp"

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <fcntl.h>
#include <linux/fs.h>
#include <mntent.h>
#include <poll.h>
#include <set>
#include <string>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>
#include <vector>

namespace troupe::guest {
namespace {

constexpr char all_held = 'h', let_go = 'g', too_late = 'l';

/// File systems on disks that can be written to, in the order in which they were mounted: one may lie in a file of
/// another.
std::vector<int> open_file_systems() {
  std::vector<int> out;
  std::set<dev_t> known;
  auto* list = ::setmntent("/proc/self/mounts", "r");
  if (list == nullptr) return out;
  while (auto* mount = ::getmntent(list)) {
    struct stat facts {};
    if (std::string_view{mount->mnt_fsname}.substr(0, 5) != "/dev/" || ::hasmntopt(mount, "ro") != nullptr) continue;
    int fd = ::open(mount->mnt_dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd >= 0 && ::fstat(fd, &facts) == 0 && known.insert(facts.st_dev).second)
      out.push_back(fd);
    else if (fd >= 0)
      ::close(fd);
  }
  ::endmntent(list);
  return out;
}

/// Were it killed for want of memory, nobody would thaw them.
void be_spared() {
  int fd = ::open("/proc/self/oom_score_adj", O_WRONLY | O_CLOEXEC);
  if (fd >= 0 && ::write(fd, "-1000", 5) > 0) ::close(fd);
}

void say(int wire, char word) { static_cast<void>(::send(wire, &word, 1, MSG_NOSIGNAL)); }

/// Nothing here may write to a file.
[[noreturn]] void hold(int wire, unsigned seconds_max) {
  reset_signals();
  ::setsid();
  close_others(wire);
  be_spared();
  auto all = open_file_systems();
  for (int each : all) ::syncfs(each); // the rest is quick then
  std::vector<int> frozen;
  for (auto at = all.rbegin(); at != all.rend(); ++at)
    if (::ioctl(*at, FIFREEZE, 0) == 0) frozen.push_back(*at); // some cannot be, or are already
  say(wire, all_held);
  pollfd wait{wire, POLLIN, 0};
  bool asked = ::poll(&wait, 1, static_cast<int>(seconds_max) * 1000) == 1;
  for (auto at = frozen.rbegin(); at != frozen.rend(); ++at) ::ioctl(*at, FITHAW, 0);
  say(wire, asked ? let_go : too_late);
  ::_exit(0);
}

} // namespace

outcome<kj::Own<write_hold>> write_hold::begin(kj::UnixEventPort& port, unsigned seconds_max) {
  auto [ours, theirs] = TRY(make_socket_pair());
  auto pid = ::fork();
  if (pid < 0) return fail_errno(errno, "Cannot fork");
  if (pid == 0) hold(theirs.get(), seconds_max);
  return kj::heap<write_hold>(port, std::move(ours), pid);
}

write_hold::write_hold(kj::UnixEventPort& port, unique_fd wire, pid_t holder)
    : wire_{port, std::move(wire)}, holder_{port, holder} {
  holder_.let_go(); // killed, it would leave them frozen
}

kj::Promise<char> write_hold::next_word() {
  return wire_.read(&word_, 1).then([this](size_t got) { return got == 1 ? word_ : '\0'; });
}

kj::Promise<void> write_hold::held() { return next_word().ignoreResult(); }

kj::Promise<bool> write_hold::release() {
  wire_.end_writing();
  return next_word().then([](char word) { return word == let_go; });
}

} // namespace troupe::guest
