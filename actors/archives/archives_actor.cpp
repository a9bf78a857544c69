#include "actors/archives/archives.hpp"
#include "actors/archives/labels.hpp"
#include "actors/archives/repository_step.hpp"

#include "actors/archives/hook_step.hpp"
#include "actors/messaging/project_threads.hpp"
#include "actors/operations/operations.hpp"
#include "actors/records/backup_locations.hpp"
#include "actors/storage/backup_files.hpp"
#include "backends/download_stream.hpp"
#include "runtime/keyed_work.hpp"

#include <algorithm>
#include <caf/event_based_actor.hpp>

namespace troupe {
namespace {

struct archives_data {
  services& with;
  caf::event_based_actor* self;
  std::map<std::string, std::shared_ptr<cancel_token>> working; // operation -> ends the work on its archive
};
using archives_ptr = std::shared_ptr<archives_data>;

outcome<step_done> forget(const services& with, const step_act& act, const progress_sink&, const cancel_token&) {
  return forget_backup(with, act.step()).map([&] {
    return step_done{step_result{{{}, delete_left_file(with.db.read(), act.arg("file"))}}};
  });
}

struct archive_act {
  std::string_view kind;
  outcome<step_done> (*act)(const services&, const step_act&, const progress_sink&, const cancel_token&);
  const char *progress = "", *what = ""; // how the operation tells how far it is
};
constexpr archive_act acts[] = {
    {"backup.pack", pack_backup, "create_backup_progress", "Packing: "},
    {"backup.unpack", unpack_import, "create_instance_from_backup_progress", "Unpacking: "},
    {"backup.forget", forget},
    {"backup.hook", run_backup_hook},
    {"volume.pack", pack_volume, "create_backup_progress", "Packing: "},
    {"repository.store", store_in_repository, "create_backup_progress", "Storing: "},
    {"volume.unpack", unpack_volume, "create_volume_from_backup_progress", "Unpacking: "},
};

// Every few megabytes of an archive; the total is known where one is read.
progress_sink report_to(const services& with, const std::string& operation, const archive_act& row) {
  return [operations = with.find(role::operations), operation, &row](uint64_t done, uint64_t total) {
    auto text = row.what + (total ? std::to_string(done * 100 / total) + "%" : std::to_string(done >> 20) + "MiB");
    post(operations, operation_progress{operation, row.progress, text, "bytes", done, total});
  };
}

void perform(const archives_ptr& me, const step_act& act, step_promise promise) {
  auto row = std::find_if(std::begin(acts), std::end(acts), [&](auto& each) { return each.kind == act.kind(); });
  if (row == std::end(acts)) return promise.deliver(error{fault::internal, "Unknown archive step: " + act.kind()});
  auto stop = me->working[act.operation()] = std::make_shared<cancel_token>();
  auto work = [&with = me->with, act, row, stop, sink = report_to(me->with, act.operation(), *row)] {
    return row->act(with, act, sink, *stop);
  };
  auto ended = [me, promise, operation = act.operation()](const outcome<step_done>& done) {
    me->working.erase(operation);
    answer(promise, done);
  };
  if (!input_of<download_stream>(act))
    return on_thread_for(act.head->project, *me->with.long_work, me->self, work, ended);
  if (!me->with.exports->submit(keyed_work{act.head->project, reporting_to(me->self, work, ended)}))
    ended(fail(fault::busy, "Too many exports of this project are waiting; try again later"));
}

void take_back(const archives_ptr& me, const step_undo& undo, const undo_promise& promise) {
  auto step = undo.step();
  if (step.kind == "backup.hook")
    return on_thread_of(
        *me->with.long_work, me->self,
        [&with = me->with, undo] { return undo_backup_hook(with, undo), outcome<void>{}; },
        [promise](const outcome<void>& done) { answer(promise, done); });
  if (!step.kind.ends_with(".pack")) return promise.deliver();
  on_blocking_thread(
      me->self, me->with, [&with = me->with, step] { return forget_backup(with, step); },
      [promise](const outcome<void>& done) { answer(promise, done); });
}

} // namespace

caf::behavior archives(caf::event_based_actor* self, services& with) {
  auto me = std::make_shared<archives_data>(archives_data{with, self, {}});
  self->attach_functor([me] { // the daemon's stop waits for the blocking threads
    for (auto& [operation, stop] : me->working) stop->cancel();
  });
  handlers steps{
      [me](const step_act& act) {
        return in_turn(me->self, me->with, act, [me, act](const auto& promise) { perform(me, act, promise); });
      },
      [me](const step_undo& undo) {
        return in_turn(me->self, me->with, undo, [me, undo](const auto& promise) { take_back(me, undo, promise); });
      },
      [me](const step_interrupt& stop) {
        if (auto at = me->working.find(stop.operation()); at != me->working.end()) at->second->cancel();
      },
      [](const resume& back) { back.run(); },
  };
  return std::move(steps).with(label_keeping(self, with));
}

} // namespace troupe
