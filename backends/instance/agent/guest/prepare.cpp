#include "backends/instance/agent/guest/prepare.hpp"

#include "messages/config_map.hpp"
#include "messages/preparation.capnp.h"
#include "messages/try.hpp"
#include "messages/unique_fd.hpp"
#include "runtime/base/io.hpp"

#include <capnp/serialize.h>
#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <dirent.h>
#include <fcntl.h>
#include <kj/exception.h>
#include <net/if.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>
#include <vector>

namespace troupe::guest {
namespace {

using schema::Preparation;

constexpr off_t file_bytes_max = 64 << 20;
// Gone with the kernel; and of a boot that a reset from inside begins anew.
constexpr const char* done_now = "/run/troupe-prepared";
constexpr const char* done_once = "/var/lib/troupe-prepared";

outcome<void> make_parents(const std::string& path) {
  for (auto slash = path.find('/', 1); slash != path.npos; slash = path.find('/', slash + 1))
    if (::mkdir(path.substr(0, slash).c_str(), 0755) != 0 && errno != EEXIST)
      return fail_errno(errno, "Cannot create " + path.substr(0, slash));
  return {};
}

outcome<void> write_file(const std::string& path, kj::ArrayPtr<const kj::byte> content) {
  TRY(make_parents(path));
  unique_fd file{::open(path.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_NONBLOCK | O_CLOEXEC, 0644)};
  if (!file) return fail_errno(errno, "Cannot write " + path);
  return write_all(file.get(), {content.asChars().begin(), content.size()}, path);
}

std::string read_word(const std::string& path) {
  unique_fd file{::open(path.c_str(), O_RDONLY | O_CLOEXEC)};
  char word[64];
  auto got = file ? ::read(file.get(), word, sizeof word) : 0;
  std::string out{word, got > 0 ? static_cast<size_t>(got) : 0};
  return out.substr(0, out.find('\n'));
}

void write_word(const std::string& path, const std::string& word) {
  static_cast<void>(write_file(path, kj::arrayPtr(reinterpret_cast<const kj::byte*>(word.data()), word.size())));
}

// ---- cards

class card_calls {
public:
  card_calls() : socket_{::socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0)} {}

  template <class Set>
  bool call(unsigned long what, const std::string& card, Set set) {
    ifreq request{};
    card.copy(request.ifr_name, IFNAMSIZ - 1);
    set(request);
    return ::ioctl(socket_.get(), what, &request) == 0;
  }
  // A card that is up keeps its name, with older kernels.
  void rename(const std::string& from, const std::string& to) {
    short flags = 0;
    ifreq request{};
    from.copy(request.ifr_name, IFNAMSIZ - 1);
    if (::ioctl(socket_.get(), SIOCGIFFLAGS, &request) == 0) flags = request.ifr_flags;
    auto set_flags = [&](const std::string& card, int value) {
      call(SIOCSIFFLAGS, card, [&](ifreq& r) { r.ifr_flags = static_cast<short>(value); });
    };
    if (flags & IFF_UP) set_flags(from, flags & ~IFF_UP);
    bool done = call(SIOCSIFNAME, from, [&](ifreq& r) { to.copy(r.ifr_newname, IFNAMSIZ - 1); });
    if (flags & IFF_UP) set_flags(done ? to : from, flags);
  }
  void set_mtu(const std::string& card, uint32_t mtu) {
    call(SIOCSIFMTU, card, [&](ifreq& r) { r.ifr_mtu = static_cast<int>(mtu); });
  }

private:
  unique_fd socket_;
};

std::string card_with(const std::string& hwaddr) {
  constexpr const char* cards = "/sys/class/net";
  DIR* list = ::opendir(cards);
  std::string out;
  while (auto* entry = list != nullptr ? ::readdir(list) : nullptr)
    if (entry->d_name[0] != '.' && read_word(std::string{cards} + "/" + entry->d_name + "/address") == hwaddr)
      out = entry->d_name;
  if (list != nullptr) ::closedir(list);
  return out;
}

// By way of names that no card has: two may change theirs with each other.
void name_cards(capnp::List<Preparation::Card>::Reader cards) {
  card_calls calls;
  std::vector<std::pair<std::string, std::string>> second;
  for (auto card : cards) {
    auto now = card_with(text(card.getHwaddr())), name = text(card.getName());
    if (now.empty()) continue;
    if (card.getMtu() > 0) calls.set_mtu(now, card.getMtu());
    if (name.empty() || name == now || name.size() >= IFNAMSIZ) continue;
    auto between = "troupe" + std::to_string(second.size());
    calls.rename(now, between);
    second.emplace_back(between, name);
  }
  for (auto& [between, name] : second) calls.rename(between, name);
}

/// The kernel had its name from what the file said before.
void take_hostname() {
  auto name = read_word("/etc/hostname");
  if (!name.empty()) static_cast<void>(::sethostname(name.data(), name.size()));
}

outcome<void> obey(Preparation::Reader what) {
  if (read_word(done_now) == view(what.getId())) return {};
  bool again = read_word(done_once) == view(what.getId());
  name_cards(what.getCards());
  outcome<void> first;
  for (auto file : what.getFiles()) {
    auto path = text(file.getPath());
    bool stays = (file.getOnce() && again) || (file.getCreateOnly() && ::access(path.c_str(), F_OK) == 0);
    if (stays || !path.starts_with('/')) continue;
    if (auto done = write_file(path, file.getContent()); !done && first) first = done;
    if (path == "/etc/hostname") take_hostname();
  }
  write_word(done_now, text(what.getId()));
  if (what.getFiles().size() > 0) write_word(done_once, text(what.getId()));
  return first;
}

} // namespace

outcome<void> prepare(const std::string& folder) {
  unique_fd file{::open((folder + "/preparation").c_str(), O_RDONLY | O_CLOEXEC)};
  struct stat facts {};
  if (!file) return errno == ENOENT ? outcome<void>{} : fail_errno(errno, "Cannot read the boot settings");
  if (::fstat(file.get(), &facts) != 0 || facts.st_size > file_bytes_max)
    return fail(fault::invalid, "The boot settings cannot be read");
  outcome<void> done;
  auto broken = kj::runCatchingExceptions([&] {
    capnp::StreamFdMessageReader message{file.get(), {static_cast<uint64_t>(file_bytes_max), 16}};
    done = obey(message.getRoot<Preparation>());
  });
  return broken == nullptr ? done : fail(fault::invalid, "The boot settings cannot be parsed");
}

void notify_ready() {
  auto* path = std::getenv("NOTIFY_SOCKET");
  sockaddr_un to{};
  to.sun_family = AF_UNIX;
  if (path == nullptr || std::strlen(path) >= sizeof to.sun_path) return;
  std::strcpy(to.sun_path, path);
  if (path[0] == '@') to.sun_path[0] = '\0';
  unique_fd socket{::socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0)};
  auto size = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + std::strlen(path));
  constexpr std::string_view ready = "READY=1";
  static_cast<void>(
      ::sendto(socket.get(), ready.data(), ready.size(), MSG_NOSIGNAL, reinterpret_cast<const sockaddr*>(&to), size));
}

} // namespace troupe::guest
