#include "actors/instances/host/instance_volumes.hpp"

#include "actors/config/device_options.hpp"
#include "actors/instances/host/exclusive_disks.hpp"
#include "actors/messaging/actor_fibers.hpp"
#include "actors/messaging/ask.hpp"
#include "actors/messaging/pool_drivers.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/operations/pins.hpp"
#include "actors/records/leases.hpp"
#include "actors/records/member_parts.hpp"
#include "actors/records/project_homes.hpp"
#include "actors/records/shared_pools.hpp"
#include "actors/storage/pools.hpp"
#include "backends/storage/concurrent_volumes.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

std::string ceph_disks_directory(const services& with) { return with.dir.path + "/ceph-disks"; }

outcome<disk_volume> lend_ceph_disk(const services& with, const config_map& device) {
  ceph_disk disk{std::string{get(device, "source")}, std::string{option_of(device, "ceph.cluster_name")},
                 std::string{option_of(device, "ceph.user_name")}};
  auto unused = [&with] { check_ceph_disks(with); };
  return disk_volume{TRY(use_ceph_disk(ceph_disks_directory(with), disk, unused)), {}};
}

// No other member shifts the IDs of the volume or replaces it from the lock until the claim, which then prevents both.
outcome<void> lend_concurrent(const services& with, concurrent_volumes& pool, const volume_record& record,
                              const volume_user* user, disk_volume& into) {
  auto place = place_of(record);
  auto holders = possible_holders(with.db.read(), member_of(record), place.pool, place.key());
  into.where = TRY(pool.use_from(words_of(holders), volume_named(place.volume(into.content))));
  auto locked = TRY(pool.lock(into.where));
  auto is_used_elsewhere = [&] { return pool.is_claimed_elsewhere(into.where).value_or(true); };
  if (user) TRY(prepare_volume_ids(with, place, config_in(record), *user, into, is_used_elsewhere));
  into.where.loan = TRY(pool.claim(into.where));
  return {};
}

// The replacement exists under a name of its own from before the commit until it takes the volume's place.
outcome<void> check_no_replacement(const services& with, const storage_driver& driver, const std::string& pool,
                                   const std::string& volume) {
  auto operations = advancing_operations(with.db.read());
  for (auto& record : operations)
    for (auto& step : steps_of(record, true))
      if (step.kind == "volume.replace" && get(step.args, "pool") == pool && get(step.args, "volume") == volume &&
          !driver.maker_of(volume_named(get(step.args, "by"))).empty())
        return fail(fault::busy, "The restore or refresh of the storage volume has not finished; see /1.0/operations/" +
                                     id_of(record));
  return {};
}

// An instance that got the old content would lose its writes. An operation whose last steps have failed holds no pins,
// but is completed later, so the journal decides.
outcome<void> await_replacement(const services& with, const storage_driver& driver, const std::string& pool,
                                const std::string& volume) {
  if (check_no_replacement(with, driver, pool, volume)) return {};
  pin reads{volume_pin(pool, volume), pin_kind::read};
  auto pinned = TRY(take_pins_and_wait(with, {{reads}, "Attaching storage volume"}));
  return check_no_replacement(with, driver, pool, volume);
}

/// Empty: the volume is in this member's pool, as is one that arrives with a running VM.
std::vector<std::string> other_holders(const snapshot& records, const volume_record& volume, const config_map& device) {
  auto place = place_of(volume);
  bool is_here = own_volume(records, place.key()) && !records.get(table::counters, takeover_note(place.key()));
  if (is_here || !is_read_on_all_members(records, place.project, device)) return {};
  return words_of(possible_holders(records, member_of(volume), place.pool, place.key()));
}

outcome<disk_volume> lend(const services& with, const volume_place& place, const config_map& device,
                          const volume_user* user) {
  if (is_ceph_disk(device)) return lend_ceph_disk(with, device);
  auto record = find_volume(with.db.read(), place);
  auto config = record ? record->read([](auto v) { return to_map(v.getConfig()); }) : config_map{};
  if (record) TRY(check_not_server_volume(*record));
  disk_volume out;
  out.content = record ? content_of(*record) : is_folder(device) ? "filesystem" : "block";
  out.shared = is_true(get(config, "security.shared"));
  auto driver = TRY(await_driver(with, place.pool));
  if (user) TRY(await_replacement(with, *driver, place.pool, place.volume(out.content)));
  // A volume that is being moved to another pool would lose what the instance writes.
  pin writes{volume_pin(place.pool, place.volume(out.content)), pin_kind::write};
  auto pinned = TRY(take_pins_and_wait(with, {{writes}, "Attaching storage volume", {}}));
  if (record && driver->concurrent() && is_clustered(with.db.read()))
    return lend_concurrent(with, *driver->concurrent(), *record, user, out).map([&] { return std::move(out); });
  auto holders = record ? other_holders(with.db.read(), *record, device) : std::vector<std::string>{};
  auto id = volume_named(place.volume(out.content));
  out.is_foreign = !holders.empty();
  out.where = TRY(holders.empty() ? driver->use(id) : driver->use_from(holders, id));
  auto is_used_elsewhere = [&] { return !check_no_user_elsewhere(with.db.read(), place); };
  if (user && out.content == "filesystem") TRY(prepare_volume_ids(with, place, config, *user, out, is_used_elsewhere));
  return out;
}

// An automatic start waits and is repeated only after fault::unavailable.
fault fault_of_disk(const services& with, const config_map& device, const error& why) {
  if (!with.pools->is_available(get(device, "pool"))) return fault::unavailable;
  return why.code == fault::not_found ? fault::invalid : why.code; // the request was not about the volume
}

} // namespace

outcome<void> lend_disks(const services& with, const std::string& home, const device_map& devices,
                         instance_volumes& into, const volume_user* user) {
  outcome<void> first;
  for (auto& [name, device] : devices) {
    if (!is_attached_by_daemon(device) || into.find(device)) continue;
    auto lent = lend(with, volume_of_disk(home, device), device, user);
    if (lent && user && is_exclusive_disk(device))
      TRY(reserve_exclusive_disk(with.db.read(), home, user->key, device, *lent));
    if (lent)
      into.disks.emplace(instance_volumes::key_of(device), std::move(*lent));
    else if (first && is_required(device))
      first = fail(fault_of_disk(with, device, lent.error()), "Device \"" + name + "\": " + lent.error().message);
  }
  return first;
}

outcome<disk_volume> reacquire_disk(const services& services, const std::string& project, const config_map& device) {
  const auto home = home_of(services.db.read(), project, feature::volumes);
  return lend(services, volume_of_disk(home, device), device, nullptr);
}

outcome<disk_volume> mount_for_files(const services& with, const volume_record& record) {
  auto place = place_of(record);
  disk_volume out{{}, content_of(record)};
  auto driver = TRY(await_driver(with, place.pool));
  TRY(check_no_replacement(with, *driver, place.pool, place.volume(out.content)));
  if (driver->concurrent() && is_clustered(with.db.read()))
    TRY(lend_concurrent(with, *driver->concurrent(), record, nullptr, out));
  else
    out.where = TRY(driver->use(volume_named(place.volume(out.content))));
  out.claim = TRY(hold_volume_ids(out.where));
  return out;
}

outcome<void> sync_for_readers(const services& with, const device_map& devices, const instance_volumes& volumes) {
  for (const auto& [name, device] : devices) {
    const auto* volume = volumes.find(device);
    if (!volume || volume->is_foreign || volume->where.path.empty() || !is_true(get(device, "readonly"))) continue;
    if (auto driver = with.pools->find(std::string{get(device, "pool")}); !driver || !driver->shared()) continue;
    auto root = TRY(open_path(volume->where.path, O_RDONLY));
    if (::syncfs(root.get()) != 0) return fail_errno(errno, "Cannot sync " + volume->where.path);
  }
  return {};
}

void check_ceph_disks(const services& with) {
  if (access(ceph_disks_directory(with).c_str(), F_OK) == 0) post(with.find(role::instances), ceph_disk_unused{});
}

// A container's mount ends a moment after its stop, so an RBD device may still be open.
void release_unused_ceph_disks(services& with) {
  constexpr std::chrono::minutes pause_max{1};
  const auto directory = ceph_disks_directory(with);
  for (std::chrono::milliseconds pause{100};; pause *= 2) {
    const auto released = run_blocking(with.blocking, [&] { return release_ceph_disks(directory); });
    if (released) return;
    if (pause > pause_max)
      return log().warn("A Ceph disk that no instance has is unmapped later: {}", released.error().message);
    pause_for(pause);
  }
}

} // namespace troupe
