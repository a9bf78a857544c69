#include "actors/instances/instance_volumes.hpp"

#include "actors/config/device_options.hpp"
#include "actors/instances/instance.hpp"
#include "actors/messaging/ask.hpp"
#include "actors/operations/pins.hpp"
#include "actors/records/project_homes.hpp"
#include "actors/records/volume_records.hpp"
#include "actors/storage/pools.hpp"
#include "messages/try.hpp"

namespace troupe {
namespace {

std::string key_of(const config_map& device) {
  return std::string{get(device, "pool")} + '/' + std::string{get(device, "source")};
}

bool is_volume(const config_map& device) {
  return get(device, "type") == "disk" && !is_root(device) && !get(device, "pool").empty();
}

outcome<disk_volume> lend(const services& with, const volume_place& place, const config_map& device,
                          const volume_user* user) {
  auto record = find_volume(with.db.read(), place);
  auto config = record ? record->read([](auto v) { return to_map(v.getConfig()); }) : config_map{};
  if (record) TRY(check_not_server_volume(*record));
  disk_volume out;
  out.content = record ? content_of(*record) : is_folder(device) ? "filesystem" : "block";
  out.shared = is_true(get(config, "security.shared"));
  auto driver = TRY(driver_of_pool(with, place.pool));
  // A volume that is being moved to another pool would lose what the instance writes.
  pin writes{volume_pin(place.pool, place.volume(out.content)), pin_kind::write};
  auto pinned = TRY(take_pins_and_wait(with, {{writes}, "Attaching storage volume", {}}));
  out.where = TRY(driver->use(volume_named(place.volume(out.content))));
  if (user && out.content == "filesystem") TRY(prepare_volume_ids(with, place, config, *user, out));
  return out;
}

volume_place place_of(const std::string& home, const config_map& device) {
  return {home, std::string{get(device, "pool")}, std::string{get(device, "source")}};
}

struct reacquired {
  instance_volumes volumes;
  bool awaits_pool = false; // a volume is missing because its pool is not open
};

void note_missing(reacquired& result, const std::string& instance, const error& why) {
  if (why.code == fault::unavailable || why.code == fault::wrong_state)
    result.awaits_pool = true;
  else
    log().error("Instance {}: {}", instance, why.message);
}

// A device change may have acquired or detached volumes meanwhile.
void keep_reacquired(const instance_ptr& me, const reacquired& result) {
  constexpr std::chrono::seconds pool_pause{1};
  if (me->volumes.root.path.empty()) me->volumes.root = result.volumes.root;
  for (auto& [name, device] : me->live.devices)
    if (auto* volume = result.volumes.find(device)) me->volumes.disks.emplace(key_of(device), *volume);
  if (!result.awaits_pool) return;
  send_later(me->self, pool_pause, resume{[me, life = me->life] {
               if (life == me->life) borrow_again(me);
             }});
}

} // namespace

outcome<void> lend_disks(const services& with, const std::string& home, const device_map& devices,
                         instance_volumes& into, const volume_user* user) {
  outcome<void> first;
  for (auto& [name, device] : devices) {
    if (!is_volume(device) || into.find(device)) continue;
    auto lent = lend(with, place_of(home, device), device, user);
    if (lent)
      into.disks.emplace(key_of(device), std::move(*lent));
    else if (first && is_required(device)) // what is not found is not what the request was about
      first = fail(lent.error().code == fault::not_found ? fault::invalid : lent.error().code,
                   "Device \"" + name + "\": " + lent.error().message);
  }
  return first;
}

void borrow_again(const instance_ptr& me) {
  auto spec = me->spec();
  if (!spec) return;
  auto keep = [me, life = me->life](const outcome<reacquired>& result) {
    if (!result) return log().error("Instance {}: {}", me->id(), result.error().message);
    if (life == me->life && me->now != instance_state::STOPPED) keep_reacquired(me, *result);
  };
  auto disks = me->live.devices;
  std::erase_if(disks, [&](auto& entry) { return !is_volume(entry.second) || me->volumes.find(entry.second); });
  auto located = [me, keep, disks](const outcome<root_mount_ptr>& root) {
    reacquired result;
    if (root)
      result.volumes.root = **root;
    else
      note_missing(result, me->id(), root.error());
    if (disks.empty()) return keep(result);
    on_blocking_thread(
        me->self, me->with,
        [&with = me->with, id = me->id(), project = me->project, result, disks]() mutable -> outcome<reacquired> {
          auto home = home_of(with.db.read(), project, feature::volumes);
          for (auto& [name, device] : disks) {
            if (auto volume = lend(with, place_of(home, device), device, nullptr))
              result.volumes.disks.emplace(key_of(device), std::move(*volume));
            else
              note_missing(result, id, volume.error());
          }
          return std::move(result);
        },
        keep);
  };
  auto pool = spec->read([](auto s) { return text(s.getPool()); });
  ask<mount_reply>(me->self, me->with.find(role::pools), borrow_volume{pool, volume_named(me->volume())}, located);
}

} // namespace troupe
