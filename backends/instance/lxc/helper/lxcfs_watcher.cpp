#include "backends/instance/lxc/helper/lxcfs_watcher.hpp"

#include "backends/instance/lxc/helper/jobs.hpp"
#include "backends/instance/lxc/proc_facts.hpp"
#include "messages/config_map.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/pid_namespace.hpp"

#include <algorithm>
#include <array>
#include <cctype>
#include <csignal>
#include <fcntl.h>
#include <filesystem>
#include <poll.h>
#include <sched.h>
#include <sys/mount.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

namespace troupe::lxc {
namespace {

constexpr std::chrono::milliseconds patience{2000}; // then it is said to hang
constexpr size_t servers_max = 64;

/// As mountinfo writes it. The last part is not looked at: it is what may hang.
std::string real_path(const std::string& path) {
  std::filesystem::path it{path};
  if (!it.has_filename()) it = it.parent_path();
  std::error_code none;
  return (std::filesystem::weakly_canonical(it.parent_path(), none) / it.filename()).string();
}

std::string read_again(int file) {
  ::lseek(file, 0, SEEK_SET);
  return read_all(file, "the mount table").value_or("");
}

} // namespace

lxcfs_watcher::lxcfs_watcher(int socket, std::string stage, const std::string& path)
    : socket_{socket}, stage_{std::move(stage)}, path_{real_path(path)} {}

outcome<void> lxcfs_watcher::open_shelf() {
  auto open_own = [](const char* what) { return unique_fd{::open(what, O_RDONLY | O_CLOEXEC)}; };
  mounts_ = open_own("/proc/self/mountinfo"); // stays that of the host
  host_ = open_own("/proc/self/ns/mnt");
  bool good = mounts_ && host_ && ::unshare(CLONE_NEWNS) == 0 &&
              ::mount(nullptr, "/", nullptr, MS_SLAVE | MS_REC, nullptr) == 0 &&
              ::mount("troupe", stage_.c_str(), "tmpfs", MS_NOSUID | MS_NODEV, "mode=0755,size=64k") == 0;
  if (good) {
    ::umount2(path_.c_str(), MNT_DETACH); // where the host's mounts are private, it would stay here for ever
    shelf_ = open_own("/proc/self/ns/mnt");
  }
  return shelf_ ? outcome<void>{} : fail_errno(errno, "Cannot create a mount namespace for lxcfs");
}

void lxcfs_watcher::run() {
  ::signal(SIGCHLD, SIG_IGN);
  look_at_mounts();
  while (!gone_ && wait()) {
  }
  prober_.end();
}

bool lxcfs_watcher::wait() {
  std::vector<pollfd> files{{socket_, POLLIN, 0}, {mounts_.get(), POLLPRI, 0}, {prober_.socket.get(), POLLIN, 0}};
  for (auto& server : servers_) files.push_back({server.get(), POLLIN, 0});
  int limit = -1;
  if (asked_ && !hangs_) {
    auto left = std::chrono::duration_cast<std::chrono::milliseconds>(asked_at_ + patience - clock::now());
    limit = static_cast<int>(std::max<int64_t>(left.count() + 1, 0));
  }
  int ready = ::poll(files.data(), files.size(), limit);
  if (ready < 0) return errno == EINTR;
  if (ready == 0) {
    hangs_ = true;
    tell("the lxcfs on " + path_ + " does not answer");
    return true;
  }
  std::array<char, 64> words;
  if (files[0].revents != 0 && ::recv(socket_, words.data(), words.size(), MSG_DONTWAIT) <= 0) return false;
  if (files[2].revents != 0) hear_prober();
  if (files[1].revents != 0) look_at_mounts();
  bool ended = std::any_of(files.begin() + 3, files.end(), [](auto& file) { return file.revents != 0; });
  if (ended) look_for_servers();
  if (ended || files[0].revents != 0) ask();
  return true;
}

void lxcfs_watcher::look_at_mounts() {
  auto now = lxcfs_at(read_mounts(read_again(mounts_.get())), path_);
  bool same = now && mounted_ && now->id == mounted_->id && now->device == mounted_->device;
  if (same || (told_ && !now && !mounted_)) return;
  take_away();
  mounted_ = now;
  if (!now) return tell("no lxcfs is mounted on " + path_ + " (Debian's package lxcfs)");
  ++tree_;
  prober_ = start_prober(host_.get(), shelf_.get(), path_, folder());
  asked_ = true;
  asked_at_ = clock::now();
  look_for_servers();
}

void lxcfs_watcher::look_for_servers() {
  servers_.clear();
  std::error_code none;
  for (auto& entry : std::filesystem::directory_iterator{"/proc", none}) {
    auto name = entry.path().filename().string();
    if (std::isdigit(static_cast<unsigned char>(name.front())) == 0 || servers_.size() == servers_max) continue;
    auto pid = std::stoi(name);
    // One that has ended and whose parent does not care would tell of its end again and again.
    if (read_small(entry.path() / "comm") != "lxcfs\n" || !read_proc(pid).alive()) continue;
    if (!is_in_own_pid_namespace(pid)) continue;
    unique_fd process{static_cast<int>(::syscall(SYS_pidfd_open, pid, 0))};
    if (process) servers_.push_back(std::move(process));
  }
}

void lxcfs_watcher::ask() {
  ask_again_ = asked_; // its answer may be of before what this is about
  if (asked_ || !prober_.ask()) return;
  asked_ = true;
  asked_at_ = clock::now();
}

void lxcfs_watcher::hear_prober() {
  char word = 0;
  bool answered = ::recv(prober_.socket.get(), &word, 1, 0) == 1, good = answered && word == '+';
  asked_ = hangs_ = false;
  if (!answered && shown_) { // somebody has killed the prober, not lxcfs: another one looks
    mounted_->id = 0;
    return look_at_mounts();
  }
  if (!good) {
    take_away();
    return tell("the lxcfs on " + path_ + " has ended");
  }
  if (!shown_) tell({});
  if (ask_again_) ask();
}

/// It is used no more, and its file system can end.
void lxcfs_watcher::take_away() {
  prober_.end();
  asked_ = hangs_ = false;
  ::umount2(folder().c_str(), MNT_DETACH);
  ::rmdir(folder().c_str());
}

void lxcfs_watcher::tell(const std::string& problem) {
  shown_ = problem.empty();
  told_ = true;
  auto told = answer::make([&](schema::HelperAnswer::Builder a) {
    auto now = a.initLxcfs();
    now.setTree(shown_ ? tree_ : 0);
    if (shown_) now.setDevice(mounted_->device);
    now.setProblem(problem);
  });
  if (!send_message(socket_, told)) gone_ = true;
}

outcome<void> run_watch_lxcfs(job_context& job, const std::string& path) {
  lxcfs_watcher watcher{job.socket, job.stage, path};
  TRY(watcher.open_shelf());
  auto begun = send_message(job.socket, done_answer(), std::array{watcher.shelf()});
  if (begun) watcher.run();
  return {};
}

} // namespace troupe::lxc
