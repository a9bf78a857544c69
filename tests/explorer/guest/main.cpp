// The init process of the explorer's guests; see docs/internals/explorer.md.
// It writes numbered records to each writable disk, and reports them to the explorer.

#include "tests/explorer/guest/report.hpp"
#include "tests/explorer/guest/store.hpp"

#include <array>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <fcntl.h>
#include <map>
#include <mntent.h>
#include <netinet/in.h>
#include <poll.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <tuple>
#include <unistd.h>

namespace guest {
namespace {

constexpr int pause_ms = 60;
constexpr unsigned records_after_stop_signal = 3; // the work for which a guest needs its grace period
constexpr unsigned records_until_failure = 20;
constexpr std::uint16_t service_port = 7;

/// The key has the mount point and the identity of its directory, because another disk can be mounted there at any
/// time.
using stores = std::map<std::tuple<std::string, std::uint32_t, std::uint64_t>, store>;

void open_pipe(int descriptor) {
  std::array<int, 2> ends{};
  if (pipe2(ends.data(), O_CLOEXEC) != 0 ||
      dup3(ends[descriptor == report_descriptor ? 1 : 0], descriptor, O_CLOEXEC) < 0)
    std::abort();
}

/// Returns when the explorer listens, so that it knows of every record.
void await_explorer() {
  open_pipe(report_descriptor);
  open_pipe(release_descriptor);
  prctl(PR_SET_NAME, "explorer-guest");
  char byte = 0;
  if (read(release_descriptor, &byte, 1) != 1) std::abort();
}

/// In a VM. The first report waits until the explorer listens at this serial port.
void open_port(const char* path) {
  if (dup3(open(path, O_WRONLY | O_CLOEXEC), report_descriptor, O_CLOEXEC) < 0) std::abort();
  prctl(PR_SET_NAME, "explorer-guest");
}

/// liblxc sends SIGPWR or SIGRTMIN+3 to the init of a system container. An application gets SIGTERM.
int open_stop_signals() {
  sigset_t signals;
  sigemptyset(&signals);
  for (int number : {SIGTERM, SIGINT, SIGPWR, SIGRTMIN + 3}) sigaddset(&signals, number);
  sigprocmask(SIG_BLOCK, &signals, nullptr);
  return signalfd(-1, &signals, SFD_CLOEXEC);
}

int open_service() {
  int listener = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
  sockaddr_in address{.sin_family = AF_INET, .sin_port = htons(service_port), .sin_addr = {}, .sin_zero = {}};
  if (bind(listener, reinterpret_cast<sockaddr*>(&address), sizeof address) == 0) listen(listener, 8);
  return listener;
}

/// Tells each client which guest it has reached.
void answer_clients(int listener, const std::string& run) {
  for (int client = 0; (client = accept4(listener, nullptr, nullptr, SOCK_CLOEXEC)) >= 0; close(client))
    send(client, run.data(), run.size(), MSG_NOSIGNAL);
}

void start_dhcp_client() {
  if (fork() != 0) return;
  execl("/bin/udhcpc", "udhcpc", "-f", "-T", "1", "-A", "1", "-i", "eth0", "-s", "/bin/use-lease", nullptr);
  _exit(1);
}

bool is_data(const mntent& mount) {
  std::string_view path = mount.mnt_dir;
  bool is_disk = path == "/" || path.starts_with("/mnt/") || path.starts_with("/data");
  std::string_view type = mount.mnt_type; // on virtiofs, a lock does not keep other VMs out
  return is_disk && type != "tmpfs" && type != "virtiofs" && hasmntopt(&mount, "rw") != nullptr;
}

/// Moves the store of this mount from `known` to `mounted`, or creates it there.
void keep_store(const char* mount_point, stores& known, stores& mounted) {
  int mount = open(mount_point, O_PATH | O_CLOEXEC);
  struct statx status {};
  if (statx(mount, "", AT_EMPTY_PATH, STATX_INO, &status) == 0 &&
      (status.stx_attributes & STATX_ATTR_MOUNT_ROOT) != 0) {
    stores::key_type key{mount_point, status.stx_dev_minor, status.stx_ino};
    if (auto found = known.extract(key))
      mounted.insert(std::move(found));
    else if (mounted.try_emplace(key, mount_point, mount).second)
      return;
  }
  close(mount);
}

void follow_mounts(stores& known) {
  stores mounted;
  FILE* table = setmntent("/proc/self/mounts", "re");
  if (table == nullptr) return;
  while (const mntent* mount = getmntent(table))
    if (is_data(*mount)) keep_store(mount->mnt_dir, known, mounted);
  endmntent(table);
  known.swap(mounted);
}

std::string new_run() {
  std::array<char, 16> text{};
  std::ignore = snprintf(text.data(), text.size(), "%08x", std::random_device{}());
  return text.data();
}

/// `role` is "init" in a system container, "vm", "application", or "broken" for an application that soon fails.
int serve(std::string_view role, const char* port) {
  int signals = open_stop_signals();
  role == "vm" ? open_port(port) : await_explorer();
  auto run = new_run();
  report({"started", run});
  int listener = open_service();
  if (role == "init") start_dhcp_client();

  std::minstd_rand random{std::random_device{}()};
  stores mounted;
  unsigned last = role == "broken" ? records_until_failure : ~0U;
  for (unsigned number = 1; number <= last; ++number) {
    follow_mounts(mounted);
    for (auto& [key, each] : mounted) each.write_record(number, run, random);
    if (role == "vm") sync(); // a copy of its disk lacks the edits of the tree that are only in its memory
    answer_clients(listener, run);
    while (waitpid(-1, nullptr, WNOHANG) > 0) {
    }
    pollfd stop{.fd = signals, .events = POLLIN, .revents = 0};
    if (poll(&stop, 1, pause_ms) > 0) {
      last = std::min(last, number + records_after_stop_signal);
      signals = -1;
    }
  }
  report({"stopped"});
  return role == "broken" ? 1 : 0;
}

} // namespace
} // namespace guest

int main(int count, char** arguments) {
  return guest::serve(count > 1 ? arguments[1] : "init", count > 2 ? arguments[2] : "");
}
