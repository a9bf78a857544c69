// RBD block devices for a kernel without that driver: loop devices on FUSE exports of qemu-storage-daemon.
#include "backends/host/replace_file.hpp"
#include "backends/storage/ceph/ceph_calls.hpp"
#include "backends/storage/ceph/rbd_mapper.hpp"
#include "backends/storage/mounts.hpp"
#include "backends/storage/pool_layout.hpp"
#include "backends/storage/run_program.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"
#include "runtime/base/uuid.hpp"

#include <csignal>
#include <filesystem>
#include <nlohmann/json.hpp>
#include <poll.h>
#include <sys/syscall.h>

namespace troupe {
namespace {

// A mapping is a directory IMAGE.UUID with the files disk, pid and client. The members of a test have own host names.
std::string exports_of(const ceph_site& site) {
  char host[256] = {};
  gethostname(host, sizeof host - 1);
  return "/etc/ceph/" + site.cluster + ".exports/" + host;
}

std::string text_in(const std::string& file) { return std::string{trimmed(read_whole_file(file).value_or(""))}; }

std::string backing_file(const std::string& node) {
  return text_in("/sys/block/" + node.substr(node.rfind('/') + 1) + "/loop/backing_file");
}

// A loop device that was busy when it should end goes with its last user. It is then set up again.
outcome<std::string> loop_of(const std::string& directory) {
  for (auto& name : TRY(read_names("/sys/block")))
    if (backing_file(name) == directory + "/disk") return "/dev/" + name;
  return std::string{trimmed(TRY(run_program({"losetup", "--find", "--show", "--direct-io=on", directory + "/disk"})))};
}

outcome<std::string> newest_watcher(const ceph_site& site, const std::string& name) {
  auto status = nlohmann::json::parse(TRY(run_program(
      {"rbd", "--cluster", site.cluster, "--id", site.user, "status", "--format", "json", site.pool + '/' + name})));
  auto& all = status.at("watchers");
  if (all.empty()) return fail(fault::backend_failed, "Nothing watches " + name);
  return std::ranges::max_element(all, {}, [](auto& each) { return each.at("client"); })->at("address");
}

class fuse_mapper final : public rbd_mapper {
public:
  bool is_supported() const override { return is_installed("qemu-storage-daemon") && is_installed("rbd"); }

  outcome<rbd_mapping> map(ceph_calls& calls, const std::string& id, int lock) const override {
    auto site = calls.site();
    std::string name = TRY(calls.ask("describe", {{"id", id}}, "Cannot map the RBD image")).at("name");
    auto directory = exports_of(site) + '/' + id + '.' + make_uuid_v4();
    std::filesystem::create_directories(directory);
    TRY(open_path(directory + "/disk", O_CREAT | O_WRONLY));
    TRY(run_program({"qemu-storage-daemon", "--daemonize", "--pidfile", directory + "/pid", "--blockdev",
                     "driver=rbd,node-name=image,discard=unmap,cache.direct=on,pool=" + site.pool + ",image=" + name +
                         ",user=" + site.user + ",conf=/etc/ceph/" + site.cluster + ".conf",
                     "--export", "type=fuse,id=export,node-name=image,writable=on,mountpoint=" + directory + "/disk"},
                    {lock}));
    auto client = TRY(newest_watcher(site, name));
    TRY(replace_file(directory + "/client", client));
    return rbd_mapping{TRY(loop_of(directory)), client};
  }

  std::vector<rbd_mapping> mappings(const ceph_site& site, const std::string& id) const override {
    std::vector<rbd_mapping> out;
    for (auto& name : read_names(exports_of(site)).value_or(std::vector<std::string>{}))
      if (auto directory = exports_of(site) + '/' + name;
          name.starts_with(id + '.') && is_mount_point(directory + "/disk"))
        out.push_back({loop_of(directory).value_or(""), text_in(directory + "/client")});
    return out;
  }

  outcome<void> unmap(const rbd_mapping& mapping) const override {
    auto disk = backing_file(mapping.node);
    if (!disk.ends_with("/disk")) return {};
    auto directory = disk.substr(0, disk.rfind('/'));
    TRY(run_program({"losetup", "--detach", mapping.node}));
    if (backing_file(mapping.node) == disk) return fail(fault::in_use, "The device " + mapping.node + " is still open");
    auto pid = parse_number<pid_t>(text_in(directory + "/pid")).value_or(0);
    if (unique_fd process{static_cast<int>(syscall(SYS_pidfd_open, pid, 0))}; process && kill(pid, SIGTERM) == 0) {
      pollfd end{process.get(), POLLIN, 0};
      if (poll(&end, 1, 60'000) != 1) kill(pid, SIGKILL);
    }
    static_cast<void>(detach_mount(disk));
    std::error_code left;
    std::filesystem::remove_all(directory, left);
    return {};
  }
};

} // namespace

const rbd_mapper& host_rbd_mapper() {
  static const fuse_mapper mapper;
  return mapper;
}

} // namespace troupe
