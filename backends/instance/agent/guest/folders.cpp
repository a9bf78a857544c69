#include "backends/instance/agent/guest/folders.hpp"

#include "backends/instance/agent/guest/hotplug.hpp"

#include <cerrno>
#include <chrono>
#include <climits>
#include <cstdlib>
#include <fstream>
#include <functional>
#include <poll.h>
#include <sys/mount.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

namespace troupe::guest {
namespace {

constexpr const char* type = "virtiofs";
constexpr std::chrono::seconds plug_patience{15}; // until the kernel has found what was plugged in

/// A path as the kernel's lists have it.
std::string escaped(std::string_view path) {
  std::string out;
  for (char c : path) {
    if (c != ' ' && c != '\t' && c != '\n' && c != '\\') {
      out += c;
      continue;
    }
    out += '\\';
    for (int shift : {6, 3, 0}) out += static_cast<char>('0' + ((c >> shift) & 7));
  }
  return out;
}

/// Without links on the way. Nobody answers for a folder that has lost its host: then its parent is asked.
std::string real_path(const std::string& path) {
  char real[PATH_MAX];
  if (::realpath(path.c_str(), real) != nullptr) return real;
  auto slash = path.rfind('/');
  if (errno != ENOTCONN || slash == std::string::npos) return {};
  if (::realpath(path.substr(0, slash + 1).c_str(), real) == nullptr) return {};
  return (std::string_view{real} == "/" ? "" : real) + path.substr(slash);
}

bool is_lost(const std::string& path) {
  struct stat info {};
  return ::stat(path.c_str(), &info) != 0 && errno == ENOTCONN;
}

/// Whether the last that was mounted on `path` is the folder of that tag.
bool is_mounted(const std::string& tag, const std::string& path) {
  std::ifstream mounts{"/proc/self/mounts"};
  auto wanted = escaped(real_path(path));
  bool found = false;
  for (std::string source, target, kind, rest; mounts >> source >> target >> kind && std::getline(mounts, rest);)
    if (target == wanted) found = kind == type && source == tag;
  return found;
}

/// errno, or 0.
int make_directories(const std::string& path) {
  for (size_t at = path.find('/', 1);; at = path.find('/', at + 1)) {
    if (::mkdir(path.substr(0, at).c_str(), 0755) != 0 && errno != EEXIST) return errno;
    if (at == std::string::npos) return 0;
  }
}

/// Until the kernel has told of some device.
bool await_device(int events, std::chrono::steady_clock::time_point deadline) {
  auto left = std::chrono::ceil<std::chrono::milliseconds>(deadline - std::chrono::steady_clock::now());
  pollfd told{events, POLLIN, 0};
  if (left.count() <= 0 || ::poll(&told, 1, static_cast<int>(left.count())) <= 0) return false;
  char text[1]; // of no interest
  return ::recv(events, text, sizeof text, 0) > 0;
}

int mount_now(const std::string& tag, const std::string& path, bool readonly) {
  if (is_mounted(tag, path)) return 0;
  if (int problem = make_directories(path); problem != 0) return problem;
  auto events = open_device_events();
  for (auto deadline = std::chrono::steady_clock::now() + plug_patience;;) {
    if (::mount(tag.c_str(), path.c_str(), type, readonly ? MS_RDONLY : 0, nullptr) == 0) return 0;
    int problem = errno; // EINVAL: there is no such tag yet
    if (problem != EINVAL || !await_device(events.get(), deadline)) return problem;
  }
}

int unmount_now(const std::string& tag, const std::string& path) {
  if (!is_mounted(tag, path)) return 0;
  return ::umount2(path.c_str(), is_lost(path) ? MNT_DETACH : 0) == 0 ? 0 : errno;
}

/// `work` returns an errno, which is the status that the process ends with.
kj::Promise<outcome<void>> in_process(kj::UnixEventPort& port, const std::function<int()>& work, std::string what) {
  auto pid = ::fork();
  if (pid == 0) {
    reset_signals();
    ::_exit(work());
  }
  if (pid < 0) return outcome<void>{fail_errno(errno, "Cannot fork")};
  auto process = kj::heap<child>(port, pid);
  process->let_go();
  auto ended = process->ended();
  return ended
      .then([what = std::move(what)](int status) -> outcome<void> {
        int problem = WIFEXITED(status) ? WEXITSTATUS(status) : EIO;
        if (problem == 0) return {};
        if (problem == ENODEV) return fail(fault::unsupported, "The VM's kernel does not support virtio-fs");
        if (problem == EBUSY) return fail(fault::in_use, what + ": it is in use inside the VM");
        return fail_errno(problem, what);
      })
      .attach(kj::mv(process));
}

} // namespace

kj::Promise<outcome<void>> mount_folder(kj::UnixEventPort& port, std::string tag, std::string path, bool readonly) {
  return in_process(
      port, [&] { return mount_now(tag, path, readonly); }, "Cannot mount on " + path);
}

kj::Promise<outcome<void>> unmount_folder(kj::UnixEventPort& port, std::string tag, std::string path) {
  return in_process(
      port, [&] { return unmount_now(tag, path); }, "Cannot unmount " + path);
}

} // namespace troupe::guest
