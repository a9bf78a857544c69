#include "backends/instance/agent/guest/identity.hpp"

#include "backends/instance/agent/guest/child.hpp"
#include "backends/instance/agent/guest/prepare.hpp"
#include "messages/unique_fd.hpp"

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <fcntl.h>
#include <filesystem>
#include <fstream>
#include <linux/fs.h>
#include <linux/random.h>
#include <map>
#include <sstream>
#include <string>
#include <sys/ioctl.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>
#include <vector>

namespace troupe::guest {
namespace {

namespace fs = std::filesystem;

constexpr size_t input_max = 4096, entropy_max = 512; // bytes
constexpr const char* own_folder = "/run/troupe-agent";
constexpr const char* shown_uuid = "/sys/class/dmi/id/product_uuid";

outcome<std::map<std::string, std::string>> read_words(int input) {
  std::string text;
  char part[512];
  for (ssize_t n = 1; n > 0 && text.size() <= input_max;) {
    n = ::read(input, part, sizeof part);
    if (n < 0 && errno != EINTR) return fail_errno(errno, "Cannot read the VM's identity");
    if (n > 0) text.append(part, static_cast<size_t>(n));
  }
  if (text.size() > input_max) return fail(fault::invalid, "The VM's identity is too long");
  std::map<std::string, std::string> out;
  std::istringstream lines{text};
  for (std::string word, value; lines >> word >> value;) out[word] = value;
  return out;
}

/// What the machine's memory has is known to others: without this they would have each other's keys.
void add_entropy(const std::string& hex) {
  std::vector<int> room((sizeof(rand_pool_info) + entropy_max) / sizeof(int)); // the structure's end is open
  auto* pool = reinterpret_cast<rand_pool_info*>(room.data());
  auto* bytes = reinterpret_cast<unsigned char*>(pool->buf);
  size_t size = std::min(hex.size() / 2, entropy_max);
  for (size_t i = 0; i < size; ++i)
    bytes[i] = static_cast<unsigned char>(std::strtoul(hex.substr(2 * i, 2).c_str(), nullptr, 16));
  pool->entropy_count = static_cast<int>(size * 8);
  pool->buf_size = static_cast<int>(size);
  unique_fd random{::open("/dev/urandom", O_RDWR | O_CLOEXEC)};
  if (random && ::ioctl(random.get(), RNDADDENTROPY, pool) == 0) ::ioctl(random.get(), RNDRESEEDCRNG);
}

/// Replaces the file atomically. A file that is missing, empty or read-only is left as it is.
outcome<void> replace_line(const std::string& path, const std::string& line) {
  struct stat found {};
  if (::lstat(path.c_str(), &found) != 0 || !S_ISREG(found.st_mode) || found.st_size == 0) return {};
  auto fresh = path + ".troupe";
  bool written = static_cast<bool>(std::ofstream{fresh, std::ios::trunc} << line << '\n' << std::flush);
  if (written && ::chmod(fresh.c_str(), found.st_mode & 07777) == 0 && ::rename(fresh.c_str(), path.c_str()) == 0)
    return {};
  int reason = errno;
  ::unlink(fresh.c_str());
  bool is_fixed = reason == EROFS || reason == EBUSY || reason == EPERM; // read-only, a mount point, or immutable
  return is_fixed ? outcome<void>{} : fail_errno(reason, "Cannot write " + path);
}

/// The firmware's tables are those of the first machine; who reads the usual file sees this.
void show_uuid(const std::string& uuid) {
  auto own = std::string{own_folder} + "/product_uuid";
  { std::ofstream{own, std::ios::trunc} << uuid << '\n'; }
  if (::chmod(own.c_str(), 0400) == 0) ::mount(own.c_str(), shown_uuid, nullptr, MS_BIND, nullptr);
}

/// The exit status; -1: there is no such program.
int run(std::vector<const char*> words) {
  words.push_back(nullptr);
  pid_t pid = ::fork();
  if (pid == 0) {
    reset_signals();
    ::execvp(words[0], const_cast<char**>(words.data()));
    ::_exit(127);
  }
  int status = -1;
  if (pid < 0 || ::waitpid(pid, &status, 0) != pid || !WIFEXITED(status) || WEXITSTATUS(status) == 127) return -1;
  return WEXITSTATUS(status);
}

bool has_systemd() { return ::access("/run/systemd/system", F_OK) == 0; }

/// The config drive is another one: nothing of the former may stay in memory, and what is to be prepared is on it.
void change_drive() {
  struct drive {
    std::string source, target;
  };
  std::vector<drive> drives;
  std::ifstream mounts{"/proc/self/mounts"};
  for (std::string source, target, type, rest; mounts >> source >> target >> type && std::getline(mounts, rest);)
    if (type == "iso9660") drives.push_back({source, target});
  for (const auto& each : drives)
    if (::umount2(each.target.c_str(), 0) != 0) return; // somebody is in there
  bool stays = !drives.empty();
  if (!stays) drives.push_back({"/dev/disk/by-label/cidata", std::string{own_folder} + "/drive"});
  for (const auto& each : drives) {
    unique_fd device{::open(each.source.c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC)};
    if (device) ::ioctl(device.get(), BLKFLSBUF);
    ::mkdir(each.target.c_str(), 0755);
    if (::mount(each.source.c_str(), each.target.c_str(), "iso9660", MS_RDONLY | MS_NOSUID | MS_NODEV, nullptr) != 0)
      continue;
    static_cast<void>(prepare(each.target));
    if (!stays) ::umount2(each.target.c_str(), 0);
  }
}

/// Making keys takes long where a processor is emulated: whoever serves with them is back when they are there.
void renew_host_keys() {
  std::vector<fs::path> keys;
  std::error_code none;
  for (const auto& each : fs::directory_iterator{"/etc/ssh", none})
    if (each.path().filename().string().starts_with("ssh_host_")) keys.push_back(each.path());
  if (keys.empty()) return;
  bool serves = has_systemd() && run({"systemctl", "is-active", "--quiet", "ssh.service"}) == 0;
  if (serves) run({"systemctl", "stop", "ssh.service"});
  for (const auto& each : keys) fs::remove(each, none);
  if (::fork() != 0) return;
  ::setsid();
  close_others(-1);
  unique_fd nothing{::open("/dev/null", O_RDWR)};
  for (int fd : {0, 1, 2}) ::dup2(nothing.get(), fd);
  run({"ssh-keygen", "-A"});
  if (serves) run({"systemctl", "start", "ssh.service"});
  ::_exit(0);
}

/// Cards that come anew have the addresses that this machine was started with, and whoever sets up cards here does so.
class cards {
public:
  cards() {
    std::error_code none;
    for (const auto& each : fs::directory_iterator{"/sys/class/net", none}) {
      auto device = fs::read_symlink(each.path() / "device", none).filename();
      if (!none && fs::exists(driver_ / device, none)) devices_[each.path().filename()] = device;
    }
    tell("unbind");
  }
  ~cards() { tell("bind"); }
  cards(const cards&) = delete;
  cards& operator=(const cards&) = delete;

private:
  void tell(const char* what) const {
    for (const auto& [card, device] : devices_) std::ofstream{driver_ / what} << device << std::flush;
  }
  const fs::path driver_{"/sys/bus/virtio/drivers/virtio_net"};
  std::map<std::string, std::string> devices_; // by the cards' names, so that these stay
};

} // namespace

outcome<void> take_identity(int input) {
  auto words = read_words(input);
  if (!words) return tl::unexpected{words.error()};
  auto &name = (*words)["name"], &uuid = (*words)["uuid"];
  add_entropy((*words)["entropy"]);
  ::mkdir(own_folder, 0755); // the loaders of public images run the agent from another directory
  cards away;
  if (!name.empty()) {
    static_cast<void>(::sethostname(name.data(), name.size()));
    if (auto done = replace_line("/etc/hostname", name); !done) return done;
  }
  if (!uuid.empty()) {
    auto id = uuid;
    std::erase(id, '-');
    if (auto done = replace_line("/etc/machine-id", id); !done) return done;
    show_uuid(uuid);
  }
  change_drive();
  renew_host_keys();
  // It tells DHCP who it is, which it has read once.
  if (has_systemd()) run({"systemctl", "try-restart", "systemd-networkd.service"});
  return {};
}

} // namespace troupe::guest
