#include "actors/ovn/acl_log.hpp"

#include "actors/messaging/commit.hpp"
#include "actors/networks/acl_hits.hpp"
#include "actors/records/network_records.hpp"
#include "actors/records/ovn_records.hpp"
#include "net/acl/acl_firewall.hpp"
#include "net/ovn/acl_log_line.hpp"
#include "net/ovn/northbound_rows.hpp"
#include "runtime/base/text.hpp"
#include "runtime/loop.hpp"

#include <fcntl.h>
#include <sys/inotify.h>
#include <sys/stat.h>
#include <unistd.h>

namespace troupe {

// Used on the loop's thread.
struct ovn_acl_log::reader {
  static constexpr size_t backlog_max = 1 << 20;

  services& with;
  unique_fd changes{::inotify_init1(IN_CLOEXEC | IN_NONBLOCK)}, file = {};
  loop::handle_ptr handle = {};
  off_t offset = 0;
  std::map<std::string, network_id> networks = {}; // by prefix

  void start() {
    auto directory = path().substr(0, path().rfind('/'));
    if (::inotify_add_watch(changes.get(), directory.c_str(), IN_MODIFY | IN_CREATE | IN_MOVED_TO) < 0) return;
    file = unique_fd{::open(path().c_str(), O_RDONLY | O_CLOEXEC)};
    offset = file ? ::lseek(file.get(), 0, SEEK_END) : 0;
    handle = with.io.watch_readable(changes.get(), [this] { read(); });
  }

  // After a rotation, the rest of the old file comes first.
  void read() {
    alignas(inotify_event) char ignored[4096];
    while (::read(changes.get(), ignored, sizeof ignored) > 0) continue;
    read_lines();
    struct stat open_one {
    }, named{};
    if (::stat(path().c_str(), &named) != 0 || (::fstat(file.get(), &open_one) == 0 && open_one.st_ino == named.st_ino))
      return;
    file = unique_fd{::open(path().c_str(), O_RDONLY | O_CLOEXEC)};
    offset = 0;
    read_lines();
  }

  void read_lines() {
    auto size = ::lseek(file.get(), 0, SEEK_END);
    offset = std::max<off_t>(size < offset ? 0 : offset, size - static_cast<off_t>(backlog_max));
    if (size <= offset) return;
    std::string text(static_cast<size_t>(size - offset), '\0');
    text.resize(static_cast<size_t>(std::max<ssize_t>(::pread(file.get(), text.data(), text.size(), offset), 0)));
    text.resize(text.rfind('\n') + 1);
    offset += std::ssize(text);
    batch change;
    for (auto line : split_nonempty(text, '\n'))
      if (auto logged = parse_acl_log_line(line); logged && (logged->is_first || logged->verdict != "allow"))
        add_event(change, *logged);
    if (!change.events.empty()) post(with.find(role::store), propose{change});
  }

  static void add_hit_of_provider(batch& into, const snapshot& records, const network_id& on, const std::string& hash,
                                  acl_hit hit, const packet& what) {
    for (const auto& key : keys_of(records, network_tables().acls, "default/"))
      if (ovn_acl_name::of_acl(key) == hash) hit.acl = network_id::of_key(key).name;
    if (!hit.acl.empty()) into.events.push_back(acl_hit_event({"default", on.key()}, hit, what));
  }

  void add_event(batch& into, const ovn_logged_packet& logged) {
    auto records = with.db.read();
    auto owner = ovn_owner(records);
    auto name = ovn_acl_name::parse(owner, logged.name);
    if (!name) return;
    if (!networks.contains(name->prefix))
      for (auto& network : ovn_networks_in(records)) networks[ovn_names{owner, network.id()}.prefix] = network.id();
    auto network = networks.find(name->prefix);
    if (network == networks.end()) return;
    acl_hit hit{{}, word_of(name->direction), std::to_string(name->index), logged.verdict};
    for (auto& key : name->acl_hash.empty() ? std::vector<std::string>{}
                                            : keys_of(records, network_tables().acls, network->second.project + '/'))
      if (auto acl = network_id::of_key(key).name; ovn_acl_name::of_acl(acl) == name->acl_hash) hit.acl = acl;
    if (hit.acl.empty() == name->acl_hash.empty())
      into.events.push_back(acl_hit_event(network->second, hit, logged.what));
    else
      add_hit_of_provider(into, records, network->second, name->acl_hash, hit, logged.what);
  }
};

std::string ovn_acl_log::path() {
  auto* directory = ::secure_getenv("OVN_LOGDIR");
  return std::string{directory ? directory : "/var/log/ovn"} + "/ovn-controller.log";
}

ovn_acl_log::ovn_acl_log(services& with) : reader_{new reader{with}} {
  with.io.post([it = reader_] { it->start(); });
}

ovn_acl_log::~ovn_acl_log() {
  auto& io = reader_->with.io;
  io.post([it = std::move(reader_)] { it->handle.reset(); });
}

} // namespace troupe
