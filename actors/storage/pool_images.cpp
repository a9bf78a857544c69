#include "actors/messaging/fiber_requests.hpp"
#include "actors/messaging/warnings.hpp"
#include "actors/records/location.hpp"
#include "actors/storage/image_replicas.hpp"
#include "actors/storage/pool_data.hpp"
#include "actors/storage/pool_site.hpp"
#include "actors/storage/volumes.hpp"
#include "backends/image/image_files.hpp"
#include "backends/image/image_store.hpp"
#include "backends/storage/ids/disk_ids.hpp"
#include "backends/storage/root_disk.hpp"
#include "backends/storage/volume_tree.hpp"
#include "messages/try.hpp"
#include "runtime/base/uuid.hpp"

#include <algorithm>
#include <caf/event_based_actor.hpp>
#include <filesystem>
#include <sys/stat.h>

namespace troupe {
namespace {

// Every operation that waits sees how far it is.
progress_sink report_to(pool_data& me, const std::string& fingerprint) {
  const auto report = me.fibers.callback<uint64_t, uint64_t>([&me, fingerprint](uint64_t done, uint64_t total) {
    const auto load = me.loading.find(fingerprint);
    if (load == me.loading.end()) return;
    const auto shown = "Unpack: " + std::to_string(total > 0 ? done * 100 / total : 0) + "%";
    for (const auto& waiter : load->second.waiters)
      send(me.self, me.with.find(role::operations),
           operation_progress{waiter.operation, "create_instance_from_image_unpack_progress", shown, "bytes", done,
                              total});
  });
  return [report, last_percent = uint64_t{101}](uint64_t done, uint64_t total) mutable {
    const auto percent = total > 0 ? done * 100 / total : 0;
    if (percent != std::exchange(last_percent, percent)) report(done, total);
  };
}

struct stored_image {
  std::string fingerprint;
  bool is_split = false, is_vm = false;
};

// The helpers write a disk to a file only. For a pool of block devices, that file is in the spool.
outcome<void> unpack_into(services& with, const stored_image& image, bool needs_spool, new_volume& into,
                          const progress_sink& progress, const cancel_token* stop) {
  auto warn = [&](const std::string& skipped) {
    raise_warning(with, warnings::not_unpacked, "", "/1.0/images/" + image.fingerprint, skipped);
  };
  if (!needs_spool)
    return with.image_files.unpack(image.fingerprint, image.is_split, into.directory(), progress, stop, warn);
  root_mount scratch{with.dir.spool + '/' + make_uuid_v4()};
  scratch.disk = scratch.path + '/' + root_disk_name;
  if (mkdir(scratch.path.c_str(), 0700) != 0) return fail_errno(errno, "Cannot create " + scratch.path);
  auto done = with.image_files.unpack(image.fingerprint, image.is_split, scratch.path, progress, stop).and_then([&] {
    return copy_contents(scratch, into, stop);
  });
  std::error_code left; // the next start empties the spool
  std::filesystem::remove_all(scratch.path, left);
  return done;
}

outcome<void> unpack_image(services& with, storage_driver& driver, const stored_image& image,
                           const progress_sink& progress, const cancel_token* stop) {
  volume_id id{"images", image.fingerprint};
  if (driver.is_sealed(id)) return {};
  TRY(fetch_from_members(with, image.fingerprint));
  TRY(driver.destroy_volume(id)); // one that was not sealed
  auto fill = [&](new_volume& into) -> outcome<void> {
    TRY(unpack_into(with, image, image.is_vm && driver.traits().mounts, into, progress, stop));
    if (image.is_vm || TRY(supports_idmapped_mounts(into.directory()))) return {};
    // Most containers share one map. With the image shifted to it once, their first start changes no file.
    id_range shared{with.ids.host, std::min<uint32_t>(65536, with.ids.size)};
    auto maps = TRY(maps_of(shared, id_exceptions(with.ids, shared, {})));
    return prepare_disk_ids(into.directory(), false, maps).map([](bool) {});
  };
  TRY(driver.fill_volume(id, fill, {.is_vm = image.is_vm}));
  return driver.seal_volume(id);
}

outcome<stored_image> find_stored_image(const snapshot& records, const std::string& fingerprint) {
  const auto projects = projects_with_image(records, fingerprint);
  const auto record = projects.empty()
                          ? std::nullopt
                          : load<schema::ImageSpec>(records, table::images, in_project(projects.front(), fingerprint));
  if (!record) return fail(fault::not_found, "Image not found");
  const auto image = record->view();
  return stored_image{fingerprint, image->getSplit(), image->getType() == schema::InstanceType::VIRTUAL_MACHINE};
}

outcome<void> unpack_and_record(pool_data& me, const std::string& fingerprint) {
  auto& load = me.loading.at(fingerprint);
  while (true) {
    const auto image = TRY(find_stored_image(me.with.db.read(), fingerprint));
    const auto unpacked = on_pool_thread(
        me, [&image, driver = me.driver, &services = me.with, stop = load.stop, progress = report_to(me, fingerprint)] {
          return unpack_image(services, *driver, image, progress, stop.get());
        });
    if (unpacked) break;
    if (!load.stop->cancelled() || load.waiters.empty()) return unpacked;
    load.stop = std::make_shared<cancel_token>(); // a waiter has come after the cancellation
  }

  const auto key = me.name + "/image/" + fingerprint;
  if (me.with.db.read().get(table::image_volumes, key)) return {};
  const auto record = image_volume_record(me.with.db.read(), me.name, fingerprint);
  return await_commit(me.self, me.with, {.writes = {put(table::image_volumes, key, record)}});
}

void load_image(pool_data& me, const std::string& fingerprint) {
  const auto loaded = unpack_and_record(me, fingerprint);
  const auto load = me.loading.extract(fingerprint);
  check_invariant(!load.empty(), "an image is being loaded until its waiters have their answer");
  for (const auto& waiter : load.mapped().waiters) waiter.result(loaded);
}

} // namespace

message<schema::VolumeSpec> image_volume_record(const snapshot& records, const std::string& pool,
                                                const std::string& fingerprint) {
  return message<schema::VolumeSpec>::make([&](schema::VolumeSpec::Builder v) {
    v.setName(fingerprint);
    v.setType("image");
    v.setContentType("filesystem");
    v.setProject("default");
    v.setLocation(own_location(records));
    v.setPool(pool);
    v.setCreatedAt(now_ns());
  });
}

bool is_unpacked(const pool_data& me, const std::string& fingerprint) {
  return !me.loading.contains(fingerprint) &&
         me.with.db.read().get(table::image_volumes, me.name + "/image/" + fingerprint);
}

outcome<void> await_image(pool_data& me, const std::string& fingerprint, const std::string& operation) {
  const bool is_first = !me.loading.contains(fingerprint);
  const image_load::waiter waiter{operation};
  me.loading[fingerprint].waiters.push_back(waiter);
  if (is_first) me.fibers.run([&me, fingerprint] { load_image(me, fingerprint); });
  return waiter.result.get();
}

void stop_waiting_for_image(pool_data& me, const std::string& operation) {
  for (auto& [fingerprint, load] : me.loading) {
    auto mine = [&](const image_load::waiter& waiter) { return waiter.operation == operation; };
    auto at = std::find_if(load.waiters.begin(), load.waiters.end(), mine);
    if (at == load.waiters.end()) continue;
    const auto result = at->result;
    load.waiters.erase(at);
    if (load.waiters.empty()) load.stop->cancel();
    return result(fail(fault::cancelled, "The operation was cancelled"));
  }
}

// An overlay stood on them when their image was deleted, or their unpacking was cut off.
outcome<void> sweep_images(const store& db, const std::string& pool, storage_driver& driver) {
  for (auto there = TRY(driver.list()); auto& volume : there)
    if (volume.kind == "images" && is_fingerprint(volume.name) &&
        !db.read().get(table::image_volumes, pool + "/image/" + volume.name))
      static_cast<void>(driver.destroy_volume(volume)); // in use: stays until the next start
  return {};
}

outcome<void> unload_image(pool_data& me, const std::string& fingerprint) {
  // Completed late, it may meet a new import of the same image.
  if (me.loading.contains(fingerprint) || !projects_with_image(me.with.db.read(), fingerprint).empty()) return {};
  const auto destroyed = on_pool_thread(me, [&, driver = me.driver] {
    return driver->destroy_volume({"images", fingerprint});
  });
  empty_trash(me);
  return !destroyed && destroyed.error().code == fault::in_use ? outcome<void>{} : destroyed;
}

} // namespace troupe
