#include "actors/archives/archives.hpp"
#include "actors/archives/labels.hpp"
#include "actors/archives/repository_step.hpp"

#include "actors/archives/hook_step.hpp"
#include "actors/messaging/actor_state.hpp"
#include "actors/operations/cancellable_work.hpp"
#include "actors/operations/operations.hpp"
#include "actors/records/backup_locations.hpp"
#include "actors/storage/backup_files.hpp"
#include "backends/download_stream.hpp"

#include <algorithm>
#include <caf/event_based_actor.hpp>

namespace troupe {
namespace {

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

outcome<void> undo_archive_step(services& with, const step_undo& undo) {
  if (undo.kind() == "backup.hook")
    return run_blocking(*with.long_work, [&]() -> outcome<void> {
      undo_backup_hook(with, undo);
      return {};
    });
  if (!undo.kind().ends_with(".pack")) return {};
  return run_blocking(with.blocking, [&] { return forget_backup(with, undo.step()); });
}

class archives_actor {
public:
  archives_actor(caf::event_based_actor* self, services& with) : with_{with}, fibers_{self} {}

  handlers messages() {
    return handlers{
        [this](const step_act& act) {
          return fibers_.reply_in_turn(with_, act, [this, act] { return run_step(act); });
        },
        [this](const step_undo& undo) {
          return fibers_.reply_in_turn(with_, undo, [&with = with_, undo] { return undo_archive_step(with, undo); });
        },
        [this](const step_interrupt& step) { work_.cancel(step.operation()); },
        [](const resume& continuation) { continuation.run(); },
    };
  }

private:
  outcome<step_done> run_step(const step_act& act) {
    const auto* row = std::ranges::find(acts, act.kind(), &archive_act::kind);
    if (row == std::end(acts)) return fail(fault::internal, "Unknown archive step: " + act.kind());
    const auto work = [&with = with_, act, row, progress = report_to(with_, act.operation(), *row)](
                          const cancel_token& stop) { return row->act(with, act, progress, stop); };
    auto& threads = input_of<download_stream>(act) ? *with_.exports : *with_.long_work;
    return work_.run(act.operation(), act.head->project, threads, work);
  }

  services& with_;
  cancellable_work work_;
  actor_fibers fibers_;
};

} // namespace

caf::behavior archives(caf::event_based_actor* self, services& with) {
  return make_actor_state<archives_actor>(self, with).messages().with(label_keeping(self, with));
}

} // namespace troupe
