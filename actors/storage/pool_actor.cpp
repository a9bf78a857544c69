#include "actors/messaging/ask.hpp"
#include "actors/messaging/commit.hpp"
#include "actors/records/location.hpp"
#include "actors/records/member_parts.hpp"
#include "actors/storage/found_volume.hpp"
#include "actors/storage/image_replicas.hpp"
#include "actors/storage/pools.hpp"
#include "actors/storage/volume_download.hpp"
#include "actors/storage/volume_owner.hpp"
#include "actors/storage/volumes.hpp"
#include "backends/storage/disk_import.hpp"
#include "backends/storage/volume_tree.hpp"
#include "messages/try.hpp"
#include "runtime/base/size.hpp"

#include <algorithm>
#include <caf/event_based_actor.hpp>
#include <set>

namespace troupe {
namespace {

// One unpacking of an image, and the operations that wait for it.
struct image_load {
  struct waiter {
    std::string operation;
    std::function<void(outcome<void>)> then;
  };
  std::vector<waiter> waiters;
  std::shared_ptr<cancel_token> stop = std::make_shared<cancel_token>();
};

struct pool_data {
  services& with;
  caf::event_based_actor* self;
  std::string name;
  driver_ptr driver;
  std::map<std::string, image_load> loading; // by image
  std::set<std::string> trash_grows;         // operations whose act destroys a volume
  bool emptying = false, empty_again = false;
  caf::behavior serve; // once it is up
};
using pool_ptr = std::shared_ptr<pool_data>;

volume_id volume_in(const saga_step& step, std::string_view key = "volume") {
  return volume_named(get(step.args, key));
}

uint64_t bytes_in(const saga_step& step, std::string_view key) { return parse_size(get(step.args, key)).value_or(0); }

using volume_maker = std::function<outcome<void>(const volume_id&)>;

// A volume that a step makes, with the limit that the step names.
outcome<void> make_limited(const volume_work& at, const saga_step& step, const volume_maker& make) {
  auto made = take_name(at, volume_in(step), make);
  if (!made || get(step.args, "size").empty()) return made;
  auto limited = at.driver.limit_volume(volume_in(step), bytes_in(step, "size"));
  bool larger = !limited && limited.error().code == fault::invalid && get(step.args, "at_least") == "true";
  return larger ? outcome<void>{} : limited;
}

void empty_trash(const pool_ptr& me) {
  if (std::exchange(me->emptying, true)) {
    me->empty_again = true;
    return;
  }
  on_blocking_thread(
      me->self, me->with, [driver = me->driver] { return driver->empty_trash(); },
      [me](outcome<void> done) {
        me->emptying = false;
        if (!done) log().warn("Pool {}: its trash could not be emptied: {}", me->name, done.error().message);
        if (std::exchange(me->empty_again, false)) empty_trash(me);
      });
}

message<schema::VolumeSpec> image_volume(const std::string& pool, const std::string& fingerprint,
                                         const std::string& location) {
  return message<schema::VolumeSpec>::make([&](schema::VolumeSpec::Builder v) {
    v.setName(fingerprint);
    v.setType("image");
    v.setContentType("filesystem");
    v.setProject("default");
    v.setLocation(location);
    v.setPool(pool);
    v.setCreatedAt(now_ns());
  });
}

void load_image(const pool_ptr& me, const std::string& fingerprint);

void answer_waiters(const pool_ptr& me, const std::string& fingerprint, const outcome<void>& result) {
  auto load = me->loading.extract(fingerprint);
  for (auto& waiter : load.mapped().waiters) waiter.then(result);
}

void loaded(const pool_ptr& me, const std::string& fingerprint, const outcome<void>& result) {
  auto& load = me->loading[fingerprint];
  if (!result && load.stop->cancelled() && !load.waiters.empty()) { // somebody came after all had gone
    load.stop = std::make_shared<cancel_token>();
    return load_image(me, fingerprint);
  }
  auto key = me->name + "/image/" + fingerprint;
  if (!result || me->with.db.read().get(table::image_volumes, key)) return answer_waiters(me, fingerprint, result);
  batch change;
  change.writes.push_back(
      put(table::image_volumes, key, image_volume(me->name, fingerprint, own_location(me->with.db.read()))));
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

void load_image(const pool_ptr& me, const std::string& fingerprint) {
  auto records = me->with.db.read();
  auto projects = projects_with_image(records, fingerprint);
  auto image = projects.empty()
                   ? std::nullopt
                   : load<schema::ImageSpec>(records, table::images, in_project(projects.front(), fingerprint));
  if (!image) return answer_waiters(me, fingerprint, fail(fault::not_found, "Image not found"));
  bool split = image->read([](auto i) { return i.getSplit(); });
  on_blocking_thread(
      me->self, me->with,
      [driver = me->driver, &with = me->with, fingerprint, split, stop = me->loading[fingerprint].stop,
       sink = report_to(me, fingerprint)]() -> outcome<void> {
        volume_id id{"images", fingerprint};
        if (driver->is_sealed(id)) return {};
        TRY(fetch_from_members(with, fingerprint));
        TRY(driver->destroy_volume(id)); // the half of an interrupted one
        TRY(driver->create_volume(id));
        auto unpack = [&](const root_mount& into) {
          return with.image_files.unpack(fingerprint, split, into.path, sink, stop.get());
        };
        if (auto done = driver->use(id).and_then(unpack); !done) {
          static_cast<void>(driver->destroy_volume(id));
          return done;
        }
        return driver->seal_volume(id);
      },
      [me, fingerprint](outcome<void> result) { loaded(me, fingerprint, result); });
}

// Many launches may ask at once; one of them unpacks, the others wait for it.
void with_image(const pool_ptr& me, const std::string& fingerprint, const std::string& operation,
                std::function<void(outcome<void>)> then) {
  bool first = !me->loading.count(fingerprint);
  me->loading[fingerprint].waiters.push_back({operation, std::move(then)});
  if (first) load_image(me, fingerprint);
}

// Who waits for an image is let go at once; with the last of them the unpacking ends.
void interrupt(const pool_ptr& me, const std::string& operation) {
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

void finish(const pool_ptr& me, step_promise promise, const std::string& operation, outcome<void> done) {
  answer_step(promise, done);
  if (me->trash_grows.erase(operation) || !done) empty_trash(me);
}

template <class Work>
void run(const pool_ptr& me, step_promise promise, const std::string& operation, Work work) {
  on_blocking_thread(
      me->self, me->with,
      [driver = me->driver, &db = me->with.db, pool = me->name, operation, work] {
        const volume_work at{db, pool, *driver, operation};
        return work(at);
      },
      [me, promise, operation](outcome<void> done) { finish(me, promise, operation, std::move(done)); });
}

// Image volumes that no record knows: an overlay stood on them when their image was deleted, or an unpacking was cut
// off.
void sweep_images(const pool_ptr& me) {
  on_blocking_thread(
      me->self, me->with,
      [driver = me->driver, &db = me->with.db, pool = me->name]() -> outcome<void> {
        auto there = driver->list();
        if (!there) return tl::unexpected{there.error()};
        for (auto& volume : *there)
          if (volume.kind == "images" && !db.read().get(table::image_volumes, pool + "/image/" + volume.name))
            static_cast<void>(driver->destroy_volume(volume)); // in use: stays until the next start
        return {};
      },
      [me](outcome<void> done) {
        if (!done)
          log().warn("Pool {}: left-over image volumes could not be found: {}", me->name, done.error().message);
        me->self->set_default_handler(caf::print_and_drop);
        me->self->become(me->serve);
        empty_trash(me);
      });
}

// An image volume without an image record goes when no overlay stands on it any more.
void unload_image(const pool_ptr& me, const std::string& fingerprint, step_promise promise) {
  // Completed late, it may meet the same image imported anew.
  if (me->loading.count(fingerprint) || !projects_with_image(me->with.db.read(), fingerprint).empty())
    return answer_step(promise, {});
  on_blocking_thread(
      me->self, me->with,
      [driver = me->driver, fingerprint]() -> outcome<void> {
        auto done = driver->destroy_volume({"images", fingerprint});
        if (!done && done.error().code == fault::in_use) return {};
        return done;
      },
      [me, promise](outcome<void> done) mutable {
        answer_step(promise, done);
        empty_trash(me);
      });
}

outcome<void> clone(const volume_work& at, const saga_step& step, const volume_id& from) {
  return make_limited(at, step, [&](auto& volume) { return at.driver.clone_volume(from, volume); });
}

config_map pool_config(const volume_work& at) {
  auto record = load<schema::PoolSpec>(at.db.read(), table_here(at.db.read(), table::pools), at.pool);
  return record ? record->read([](auto p) { return to_map(p.getConfig()); }) : config_map{};
}

// The step names what changes: keys with their new values, or without one.
outcome<void> adapt_pool(const volume_work& at, const saga_step& step) {
  auto config = pool_config(at);
  for (auto& [key, value] : step.args)
    if (key != "pool") config.insert_or_assign(key, value);
  std::erase_if(config, [](auto& entry) { return entry.second.empty(); });
  return at.driver.adapt(config);
}

// Kinds of steps that need nothing but the pool's driver.
struct volume_act {
  std::string_view kind;
  outcome<void> (*act)(const volume_work& at, const saga_step& step);
  bool fills_trash = false;
};
constexpr volume_act volume_acts[] = {
    {"pool.adapt", adapt_pool},
    {"pool.grow", [](auto& at, auto&) { return at.driver.grow(pool_config(at)); }},
    {"pool.vacate", [](auto& at, auto&) { return vacate_pool(at, false); }, true},
    {"volume.check", [](auto& at, auto& step) { return check_found(at.driver, volume_in(step)); }},
    {"volume.copy", [](auto& at, auto& step) { return clone(at, step, volume_in(step, "from")); }},
    {"volume.create",
     [](auto& at, auto& step) {
       return make_limited(at, step, [&](auto& volume) { return at.driver.create_volume(volume); });
     }},
    {"volume.destroy", [](auto& at, auto& step) { return destroy_forgotten(at, volume_in(step)); }, true},
    {"volume.limit",
     [](auto& at, auto& step) { return at.driver.limit_volume(volume_in(step), bytes_in(step, "size")); }},
    {"volume.rename",
     [](auto& at, auto& step) {
       auto rename = [&](auto& to) { return at.driver.rename_volume(volume_in(step, "from"), to); };
       return take_name(at, volume_in(step, "to"), rename);
     }},
    {"volume.replace", [](auto& at, auto& step) { return replace_volume(at, volume_in(step), volume_in(step, "by")); },
     true},
};

void clone_image(const pool_ptr& me, const saga_step& step, const std::string& operation, step_promise promise) {
  volume_id image{"images", std::string{get(step.args, "image")}};
  with_image(me, image.name, operation, [me, promise, operation, image, step](outcome<void> there) {
    if (!there) return finish(me, promise, operation, there);
    run(me, promise, operation, [image, step](auto& at) { return clone(at, step, image); });
  });
}

// The other pool lends its driver: what is copied is only read.
void copy_from_pool(const pool_ptr& me, const saga_step& step, const std::string& operation, step_promise promise) {
  auto lent = [me, step, operation, promise](const outcome<driver_ptr>& other) {
    if (!other) return finish(me, promise, operation, tl::unexpected{other.error()});
    run(me, promise, operation, [step, from = *other](const volume_work& at) {
      return make_limited(
          at, step, [&](auto& volume) { return copy_between(*from, volume_in(step, "from"), at.driver, volume); });
    });
  };
  ask<driver_reply>(me->self, me->with.find(role::pools), borrow_driver{std::string{get(step.args, "from_pool")}},
                    lent);
}

void import(const pool_ptr& me, const step_act& act, step_promise promise) {
  run(me, promise, act.operation(), [act](const volume_work& at) -> outcome<void> {
    auto download = input_of<volume_download>(act);
    auto upload = download ? download->came->upload : input_of<volume_upload>(act);
    if (!upload) return fail(fault::internal, "The uploaded file no longer exists");
    return take_name(at, volume_in(act.step()),
                     [&](auto& volume) { return import_disk(at.driver, volume, upload->file); });
  });
}

void perform(const pool_ptr& me, const step_act& act, step_promise promise) {
  auto step = act.step();
  auto operation = act.operation();
  if (step.kind == "volume.import") return import(me, act, promise);
  if (step.kind == "volume.clone") return clone_image(me, step, operation, promise);
  auto from = get(step.args, "from_pool");
  if (step.kind == "volume.copy" && !from.empty() && from != me->name)
    return copy_from_pool(me, step, operation, promise);
  if (step.kind == "image.unload") return unload_image(me, std::string{get(step.args, "image")}, promise);
  auto row = std::find_if(std::begin(volume_acts), std::end(volume_acts), [&](auto& r) { return r.kind == step.kind; });
  if (row == std::end(volume_acts))
    return finish(me, promise, operation, fail(fault::internal, "Unknown storage pool step: " + step.kind));
  if (row->fills_trash) me->trash_grows.insert(operation);
  run(me, promise, operation, [row, step](auto& at) { return row->act(at, step); });
}

// A disk does not shrink: one that has grown stays so. What is gone has no limit.
outcome<void> undo_limit(const volume_work& at, const saga_step& step) {
  auto volume = volume_in(step);
  if (!step.args.contains("was") || volume.kind == "virtual-machines" || volume.kind == "disks") return {};
  auto done = at.driver.limit_volume(volume, bytes_in(step, "was"));
  return done || done.error().code != fault::not_found ? done : outcome<void>{};
}

outcome<void> undo(const volume_work& at, const saga_step& step) {
  static constexpr std::string_view makers[] = {"volume.clone", "volume.copy", "volume.create", "volume.import"};
  if (std::find(std::begin(makers), std::end(makers), step.kind) != std::end(makers))
    return undo_making(at, volume_in(step));
  if (step.kind == "pool.adapt") return at.driver.adapt(pool_config(at));
  if (step.kind == "volume.limit") return undo_limit(at, step);
  if (step.kind == "volume.rename") return undo_renaming(at, volume_in(step, "from"), volume_in(step, "to"));
  return {};
}

void take_back(const pool_ptr& me, const step_undo& what, undo_promise promise) {
  on_blocking_thread(
      me->self, me->with,
      [driver = me->driver, &db = me->with.db, pool = me->name, what] {
        return undo({db, pool, *driver, what.operation(), what->getRecovered()}, what.step());
      },
      [me, promise](outcome<void> done) mutable {
        answer(promise, done);
        empty_trash(me);
      });
}

// Where volumes always are, the answer costs less than the way to another thread.
reply_promise<mount_reply> lend(const pool_ptr& me, const volume_id& volume) {
  reply_promise<mount_reply> promise = promise_of(me->self);
  auto answer_with = [promise](const outcome<root_mount>& lent) {
    lent ? promise.deliver(mount_reply{std::make_shared<root_mount>(*lent)}) : promise.deliver(lent.error());
  };
  if (me->driver->traits().mounts)
    on_blocking_thread(
        me->self, me->with, [driver = me->driver, volume] { return driver->use(volume); }, answer_with);
  else
    answer_with(me->driver->use(volume));
  return promise;
}

} // namespace

caf::behavior pool(caf::event_based_actor* self, services& with, std::string name, driver_ptr driver) {
  auto me = std::make_shared<pool_data>(pool_data{with, self, std::move(name), std::move(driver)});
  me->serve = envelope_handlers(
      [me](const borrow_volume& request) {
        return lend(me, {request->getKind(), request->getName()});
      },
      [me](const borrow_driver&) { return driver_reply{me->driver}; },
      [me](const step_act& act) {
        return in_turn(me->self, me->with, act, [me, act](const auto& promise) { perform(me, act, promise); });
      },
      [me](const step_undo& undo) {
        return in_turn(me->self, me->with, undo, [me, undo](const auto& promise) { take_back(me, undo, promise); });
      },
      [me](const step_interrupt& stop) { interrupt(me, stop.operation()); }, [](const resume& back) { back.run(); });
  self->attach_functor([me] { // they refer to us
    me->serve = {};
    for (auto& [fingerprint, load] : me->loading) load.waiters.clear();
  });
  // What comes before the pool is up waits in the mailbox.
  self->set_default_handler(caf::skip);
  return envelope_handlers(
      [me](const open_pool&) {
        reply_promise<void> promise = promise_of(me->self);
        on_blocking_thread(
            me->self, me->with, [driver = me->driver] { return driver->open(); },
            [me, promise](outcome<void> done) mutable {
              if (done) {
                sweep_images(me);
              } else {
                me->self->set_default_handler(caf::print_and_drop);
                me->self->become(me->serve);
              }
              answer(promise, done);
            });
        return promise;
      },
      [](const resume& back) { back.run(); });
}

} // namespace troupe
