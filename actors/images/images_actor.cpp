#include "actors/images/images.hpp"

#include "actors/images/image_change.hpp"
#include "actors/images/image_copy.hpp"
#include "actors/images/image_download.hpp"
#include "actors/images/image_imports.hpp"
#include "actors/images/image_send.hpp"
#include "actors/images/iso_downloads.hpp"
#include "actors/images/remote_catalog.hpp"
#include "actors/images/remote_images.hpp"
#include "actors/messaging/actor_state.hpp"
#include "actors/messaging/fiber_requests.hpp"
#include "actors/operations/helper_steps.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/storage/image_replicas.hpp"
#include "backends/image/remote/list_cache.hpp"
#include "messages/try.hpp"

#include <caf/event_based_actor.hpp>

namespace troupe {
namespace {

class images_actor {
public:
  images_actor(caf::event_based_actor* self, services& with, blocking_pool& threads)
      : self_{self}, with_{with}, threads_{threads}, fibers_{self} {}

  handlers messages() { return requests().with(steps()); }

private:
  handlers requests() {
    return handlers{
        [this](const import_image& request) { return begin(plan_image_import(with_, request)); },
        [this](const publish_image& request) { return begin(plan_image_publication(with_, request)); },
        [this](const delete_image& request) { return begin(plan_delete(with_, request)); },
        [this](const update_image& request) { return begin(plan_update(with_, request)); },
        [this](const change_alias& request) { return begin(plan_alias(with_, request)); },
        [this](const create_volume& request) { return begin(isos_.plan(request)); },
        [this](const copy_image& request) {
          return fibers_.reply_with([this, request] { return begin_copy(request); });
        },
        [this](const refresh_image& request) {
          return fibers_.reply_with([this, request] { return begin_refresh(request); });
        },
        [this](const send_image& request) {
          return fibers_.reply_with([this, request] { return begin_sending(request); });
        },
        [this](const find_remote_image& request) {
          return fibers_.reply_with([this, request] { return remote_.find(request); });
        },
        [this](const list_remote_images& request) {
          return fibers_.reply_with([this, request] { return list_catalog(with_, threads_, work_, lists_, request); });
        },
        [](const resume& continuation) { continuation.run(); },
    };
  }

  handlers steps() {
    return handlers{
        [this](const step_act& act) {
          return fibers_.reply_in_turn(with_, act, [this, act] { return run_step(act); });
        },
        [this](const step_undo& undo) -> answers<void> {
          if (undo.kind() == "image.fetch") return {};     // the image stays in the cache
          if (undo.kind() == "volume.download") return {}; // its file has no name
          return fibers_.reply_in_turn(with_, undo, [this, undo] { return files_.undo_store(undo.operation()); });
        },
        [this](const step_interrupt& step) {
          remote_.interrupt(step.operation());
          work_.cancel(step.operation());
        },
        [this](const operation_ended& ended) {
          files_.release(ended.id());
          work_.cancel(ended.id()); // an image that is being sent has no step to interrupt
        },
    };
  }

  answers<operation_record> begin(const outcome<std::shared_ptr<saga>>& plan) {
    if (!plan) return plan.error();
    return hand_over(self_, with_.find(role::operations), begin_saga{*plan});
  }

  outcome<operation_record> begin_copy(const copy_image& request) {
    TRY(remote_.find(question_of(request)));
    const auto plan = TRY(plan_copy(with_, request));
    return begin_operation(self_, with_, plan);
  }

  outcome<operation_record> begin_refresh(const refresh_image& request) {
    const auto lookup = TRY(question_of(with_.db.read(), request));
    TRY(remote_.find(lookup));
    const auto plan = TRY(plan_refresh(with_, request, lookup.place));
    return begin_operation(self_, with_, plan);
  }

  outcome<operation_record> begin_sending(const send_image& request) {
    auto delivery = TRY(plan_delivery(with_.db.read(), request));
    delivery.operation.owner = handle_of(self_);
    auto record = TRY(await_reply<operation_record>(self_, with_.find(role::operations), delivery.operation));
    fibers_.run([this, delivery, operation = id_of(record)] { send_to_server(delivery, operation); });
    return record;
  }

  void send_to_server(const image_delivery& delivery, const std::string& operation) {
    const auto transfer = [&with = with_, &delivery,
                           progress = report_transfer(with_, operation)](const cancel_token& stop) -> outcome<void> {
      TRY(fetch_from_members(with, delivery.fingerprint));
      return send_files(with.image_files, delivery, progress, stop);
    };
    const auto sent = work_.run(operation, delivery.operation.head->project, threads_, transfer);
    send(self_, with_.find(role::operations), finish_live{operation, sent});
  }

  outcome<step_done> run_step(const step_act& act) {
    if (act.kind() == "image.fetch") return remote_.fetch(act);
    if (act.kind() == "volume.download") return isos_.fetch(act);
    if (act.kind() == "image.store") return files_.store(act);
    return as_step_reply(files_.remove_unused({std::string{act.arg("image")}}));
  }

  caf::event_based_actor* const self_;
  services& with_;
  blocking_pool& threads_;
  const std::shared_ptr<list_cache> lists_ = std::make_shared<list_cache>(with_.dir.spool);
  cancellable_work work_;
  image_file_steps files_{with_, threads_, work_};
  remote_images remote_{self_, with_, threads_, work_, lists_};
  iso_downloads isos_{self_, with_, threads_, work_};
  actor_fibers fibers_;
};

} // namespace

caf::behavior images(caf::event_based_actor* self, services& with, blocking_pool& threads) {
  return make_actor_state<images_actor>(self, with, threads).messages();
}

} // namespace troupe
