#include "actors/messaging/commit.hpp"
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

void load_image(const pool_ptr& me, const std::string& fingerprint);

void answer_waiters(const pool_ptr& me, const std::string& fingerprint, const outcome<void>& result) {
  auto load = me->loading.extract(fingerprint);
  for (auto& waiter : load.mapped().waiters) waiter.then(result);
}

void loaded(const pool_ptr& me, const std::string& fingerprint, const outcome<void>& result) {
  auto& load = me->loading[fingerprint];
  if (!result && load.stop->cancelled() && !load.waiters.empty()) { // a waiter came after the cancellation
    load.stop = std::make_shared<cancel_token>();
    return load_image(me, fingerprint);
  }
  auto key = me->name + "/image/" + fingerprint;
  if (!result || me->with.db.read().get(table::image_volumes, key)) return answer_waiters(me, fingerprint, result);
  batch change;
  change.writes.push_back(
      put(table::image_volumes, key, image_volume_record(me->with.db.read(), me->name, fingerprint)));
  commit(me->self, me->with, change,
         [me, fingerprint](const outcome<void>& done) { answer_waiters(me, fingerprint, done); });
}

// Every operation that waits sees how far it is.
progress_sink report_to(const pool_ptr& me, const std::string& fingerprint) {
  auto tell = [me, fingerprint](uint64_t done, uint64_t total, uint64_t percent) {
    auto load = me->loading.find(fingerprint);
    if (load == me->loading.end()) return;
    for (auto& waiter : load->second.waiters)
      send(me->self, me->with.find(role::operations),
           operation_progress{waiter.operation, "create_instance_from_image_unpack_progress",
                              "Unpack: " + std::to_string(percent) + "%", "bytes", done, total});
  };
  return [tell, pool = caf::actor_cast<caf::actor>(me->self), last = uint64_t{101}](uint64_t done,
                                                                                    uint64_t total) mutable {
    auto percent = total ? done * 100 / total : 0;
    if (percent == std::exchange(last, percent)) return;
    post(pool, resume{[tell, done, total, percent] { tell(done, total, percent); }});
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

void load_image(const pool_ptr& me, const std::string& fingerprint) {
  auto records = me->with.db.read();
  auto projects = projects_with_image(records, fingerprint);
  auto image = projects.empty()
                   ? std::nullopt
                   : load<schema::ImageSpec>(records, table::images, in_project(projects.front(), fingerprint));
  if (!image) return answer_waiters(me, fingerprint, fail(fault::not_found, "Image not found"));
  auto stored = image->read([&](auto i) {
    return stored_image{fingerprint, i.getSplit(), i.getType() == schema::InstanceType::VIRTUAL_MACHINE};
  });
  on_pool_thread(
      me,
      [driver = me->driver, &with = me->with, stored, stop = me->loading[fingerprint].stop,
       sink = report_to(me, fingerprint)] { return unpack_image(with, *driver, stored, sink, stop.get()); },
      [me, fingerprint](const outcome<void>& result) { loaded(me, fingerprint, result); });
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

void with_image(const pool_ptr& me, const std::string& fingerprint, const std::string& operation,
                std::function<void(outcome<void>)> then) {
  bool first = !me->loading.count(fingerprint);
  me->loading[fingerprint].waiters.push_back({operation, std::move(then)});
  if (first) load_image(me, fingerprint);
}

void stop_waiting_for_image(const pool_ptr& me, const std::string& operation) {
  for (auto& [fingerprint, load] : me->loading) {
    auto mine = [&](const image_load::waiter& waiter) { return waiter.operation == operation; };
    auto at = std::find_if(load.waiters.begin(), load.waiters.end(), mine);
    if (at == load.waiters.end()) continue;
    auto then = std::move(at->then);
    load.waiters.erase(at);
    if (load.waiters.empty()) load.stop->cancel();
    return then(fail(fault::cancelled, "The operation was cancelled"));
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

void unload_image(const pool_ptr& me, const std::string& fingerprint, const step_promise& promise) {
  // Completed late, it may meet a new import of the same image.
  if (me->loading.count(fingerprint) || !projects_with_image(me->with.db.read(), fingerprint).empty())
    return answer_step(promise, {});
  on_pool_thread(
      me,
      [driver = me->driver, fingerprint]() -> outcome<void> {
        auto done = driver->destroy_volume({"images", fingerprint});
        if (!done && done.error().code == fault::in_use) return {};
        return done;
      },
      [me, promise](const outcome<void>& done) {
        answer_step(promise, done);
        empty_trash(me);
      });
}

} // namespace troupe
