#include "backends/storage/ceph/ceph_driver.hpp"
#include "backends/storage/ceph/cephfs_mounter.hpp"
#include "backends/storage/ceph/rbd_mapper.hpp"
#include "backends/storage/cephfs/cephfs_driver.hpp"
#include "backends/storage/dir/dir_driver.hpp"
#include "backends/storage/dir/overlay_probe.hpp"
#include "backends/storage/storage_drivers.hpp"
#include "backends/storage/volume_labels.hpp"
#include "messages/try.hpp"
#include "tests/sim/guests.hpp"

#include <cerrno>

namespace troupe {
namespace {

/// The real dir driver, whose changes take simulated time and can fail. The daemon can crash before and after each.
class unreliable_dir_driver : public storage_driver, shared_volumes {
public:
  unreliable_dir_driver(pool_place place, config_map config) : real_{std::move(place), std::move(config)} {}

  outcome<void> create_volume(const volume_id& id, const volume_request& request) override {
    return change("create", id, [&] { return real_.create_volume(id, request); });
  }
  outcome<void> clone_volume(const volume_id& from, const volume_id& to, const volume_request& request) override {
    return change("clone to", to, [&] { return real_.clone_volume(from, to, request); });
  }
  outcome<void> rename_volume(const volume_id& from, const volume_id& to) override {
    return change("rename " + from.name + " to", to, [&] { return real_.rename_volume(from, to); });
  }
  outcome<void> destroy_volume(const volume_id& id) override {
    return change("destroy", id, [&] { return real_.destroy_volume(id); });
  }
  outcome<void> release_volume(const volume_id& id) override {
    return change("release", id, [&] { return real_.release_volume(id); });
  }
  outcome<void> take_over(const std::vector<std::string>& holders, const volume_id& id) const override {
    return change("take over", id, [&] { return real_.shared()->take_over(holders, id); });
  }
  outcome<void> check_takeover(const std::vector<std::string>& holders, const volume_id& id) const override {
    return change("check the takeover of", id, [&] { return real_.shared()->check_takeover(holders, id); });
  }

  const shared_volumes* shared() const override { return real_.shared() ? this : nullptr; }
  storage_traits traits() const noexcept override { return real_.traits(); }
  outcome<config_map> complete(config_map config) override { return real_.complete(std::move(config)); }
  outcome<void> create() override { return real_.create(); }
  outcome<void> destroy() override { return real_.destroy(); }
  outcome<void> open() override { return real_.open(); }
  outcome<void> close() override { return real_.close(); }
  outcome<std::vector<volume_id>> list() override { return real_.list(); }
  outcome<new_volume_ptr> begin_volume(const volume_id& id, const volume_request& request) override {
    return real_.begin_volume(id, request);
  }
  outcome<void> seal_volume(const volume_id& id) override { return real_.seal_volume(id); }
  bool is_sealed(const volume_id& id) override { return real_.is_sealed(id); }
  outcome<void> empty_trash() override { return real_.empty_trash(); }
  std::string maker_of(const volume_id& id) const override { return real_.maker_of(id); }
  outcome<root_mount> use(const volume_id& id) override { return real_.use(id); }
  outcome<uint64_t> usage(const volume_id&) override { return 0; }
  outcome<pool_space> space() override { return pool_space{0, uint64_t{1} << 40}; }
  pool_health check() override { return real_.check(); }

private:
  static outcome<void> change(const std::string& verb, const volume_id& id, const std::function<outcome<void>()>& act) {
    auto& calls = sim::current_process()->storage_calls;
    ++calls;
    auto done = sim::driver_call(verb + ' ' + id.kind + '/' + id.name).and_then([&] {
      auto result = act();
      sim::wait_for(sim::latency(std::chrono::milliseconds{5}, std::chrono::milliseconds{300}));
      return result;
    });
    --calls;
    return done;
  }

  dir_driver real_;
};

/// For the pools that a cloud creates, which get no volumes.
template <const storage_traits& Of>
struct named_dir_driver final : unreliable_dir_driver {
  using unreliable_dir_driver::unreliable_dir_driver;
  storage_traits traits() const noexcept override { return {.name = Of.name}; }
  outcome<config_map> complete(config_map) override { return unreliable_dir_driver::complete({}); }
};

} // namespace

// In place of backends/storage/storage_drivers_here.cpp.

std::span<const storage_driver_row> storage_drivers() {
  static constexpr storage_driver_row rows[] = {
      {dir_traits, dir_keys, make_driver_of<unreliable_dir_driver>, dir_version},
      {{.name = "ceph"}, ceph_keys, make_driver_of<named_dir_driver<ceph_traits>>, dir_version},
      {{.name = "cephfs"}, cephfs_keys, make_driver_of<named_dir_driver<cephfs_traits>>, dir_version}};
  return rows;
}

const rbd_mapper& host_rbd_mapper() { return kernel_rbd(); }
const cephfs_mounter& host_cephfs_mounter() { return kernel_cephfs(); }

// In place of backends/storage/dir/overlay_probe.cpp, whose process and thread would run beside the simulation.

std::optional<bool> can_overlay_idmapped(const std::string&) { return false; }

unique_fd make_probe_namespace() {
  errno = ENOSYS;
  return {};
}

} // namespace troupe
