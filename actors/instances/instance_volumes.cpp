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

} // namespace

outcome<void> lend_disks(const services& with, const std::string& home, const device_map& devices,
                         instance_volumes& into, const volume_user* user) {
  outcome<void> first;
  for (auto& [name, device] : devices) {
    if (!is_volume(device) || into.find(device)) continue;
    auto lent = lend(with, {home, std::string{get(device, "pool")}, std::string{get(device, "source")}}, device, user);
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
  auto keep = [me, life = me->life](const outcome<instance_volumes>& lent) {
    if (!lent) return log().error("Instance {}: {}", me->id(), lent.error().message);
    bool is_first = me->volumes.root.path.empty(); // else a change has borrowed them meanwhile
    if (is_first && life == me->life && me->now != instance_state::STOPPED) me->volumes = *lent;
  };
  auto located = [me, keep, devices = me->live.devices](const outcome<root_mount_ptr>& root) {
    if (!root) return keep(tl::unexpected{root.error()});
    instance_volumes all{**root, {}};
    if (std::none_of(devices.begin(), devices.end(), [](auto& entry) { return is_volume(entry.second); }))
      return keep(all);
    on_blocking_thread(
        me->self, me->with,
        [&with = me->with, project = me->project, all, devices]() mutable -> outcome<instance_volumes> {
          auto lent = lend_disks(with, home_of(with.db.read(), project, feature::volumes), devices, all);
          if (!lent) log().error("{}", lent.error().message); // it has what it has
          return std::move(all);
        },
        keep);
  };
  auto pool = spec->read([](auto s) { return text(s.getPool()); });
  ask<mount_reply>(me->self, me->with.find(role::pools), borrow_volume{pool, volume_named(me->volume())}, located);
}

} // namespace troupe
