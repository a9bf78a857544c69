#include "actors/images/iso_downloads.hpp"

#include "actors/images/image_download.hpp"
#include "actors/images/remote_place.hpp"
#include "actors/messaging/ask.hpp"
#include "actors/messaging/project_threads.hpp"
#include "actors/projects/project_claims.hpp"
#include "actors/storage/disk_room.hpp"
#include "backends/image/image_files.hpp"

#include <algorithm>
#include <caf/actor_cast.hpp>
#include <caf/event_based_actor.hpp>

namespace troupe {
namespace {

progress_sink report_download(const services& with, const std::string& operation) {
  return now_and_then(
      [operations = with.find(role::operations), operation, text = told_transfer()](uint64_t done, uint64_t total) {
        auto progress = text(done, total);
        post(operations, progress.of(operation));
      });
}

// No more comes than the project has room for, whatever size its server says.
outcome<std::shared_ptr<saga>> fetch_as_upload(const services& with, const volume_download& download,
                                               const web_route& by, const progress_sink& progress,
                                               const cancel_token& stop) {
  auto in_project = room_for_volume(with.db.read(), download.where.project, download.where.pool);
  auto on_disk = room_in(with.dir.spool);
  auto came = fetch_file(download.from, by, with.dir.spool, std::min(in_project, on_disk), progress, stop);
  if (!came && came.error().code == fault::too_large && in_project < on_disk) // its upload's refusal names the limit
    if (auto larger = plan_as_upload(with.db.read(), download, {{}, in_project + 1}); !larger) return larger;
  if (!came) return tl::unexpected{came.error()};
  auto size = size_of(came->file);
  if (!size) return tl::unexpected{size.error()};
  if (*size == 0) return fail(fault::invalid, shown_web_url(download.from.url) + " is an empty file");
  progress(*size, *size); // also where nobody had said how large it is
  return plan_as_upload(with.db.read(), download, {std::move(came->file), *size});
}

// Given back with its last copy, so also when this actor is gone by then.
std::shared_ptr<void> held_claim(const caf::actor& instances, const std::string& claimant) {
  auto give_back = [from = caf::actor_cast<caf::actor_addr>(instances), claimant](void*) {
    if (auto to = caf::actor_cast<caf::actor>(from)) post(to, release_use{claimant});
  };
  return {nullptr, give_back};
}

} // namespace

outcome<web_route> iso_downloads::judge(const snapshot& records, const volume_download& download) const {
  auto& head = *download.request.request.head;
  if (std::ranges::any_of(running_, [&](auto& each) { return each.second.volume == download.where.key(); }))
    return fail(fault::already_exists, "A volume by that name is already being downloaded");
  return route_to(records, head, {"direct", download.from.url}, may_ask_anybody(head));
}

outcome<std::shared_ptr<saga>> iso_downloads::plan(const create_volume& request) const {
  auto records = with_.db.read();
  auto download = read_download(records, request);
  if (!download) return tl::unexpected{download.error()};
  if (auto good = judge(records, *download); !good) return tl::unexpected{good.error()};
  return plan_of(records, *download);
}

void iso_downloads::fetch(const step_act& act, const step_promise& promise) {
  auto download = input_of<volume_download>(act);
  if (!download) return promise.deliver(error{fault::internal, "The URL to download is no longer known; try again"});
  auto route = judge(with_.db.read(), *download);
  if (!route) return promise.deliver(route.error());
  auto stop = running_.insert_or_assign(act.operation(), running{download->where.key()}).first->second.stop;
  on_thread_for(
      act.head->project, threads_, self_,
      [&with = with_, download, by = *route, stop, progress = report_download(with_, act.operation())] {
        return fetch_as_upload(with, *download, by, progress, *stop);
      },
      [this, act, promise](const outcome<std::shared_ptr<saga>>& upload) {
        running_.erase(act.operation());
        upload ? claim(act, *upload, promise) : promise.deliver(upload.error());
      });
}

// From here on the operation is that upload.
void iso_downloads::claim(const step_act& act, const std::shared_ptr<saga>& upload, const step_promise& promise) {
  auto came = input_of<volume_download>(act)->came;
  came->upload = std::any_cast<std::shared_ptr<const volume_upload>>(upload->input);
  came->admit = upload->admit;
  auto granted = [promise, result = step_done{{upload->commit, {}}}](const outcome<void>& yes) {
    yes ? promise.deliver(result) : promise.deliver(yes.error());
  };
  if (!upload->claim) return granted({});
  auto instances = with_.find(role::instances);
  auto claimant = upload->claimant + "\n@" + act.operation(); // not that of another change of the same name
  came->claim = held_claim(instances, claimant);
  ask<void>(self_, instances, claim_use{claimant, claimant, *upload->claim}, granted);
}

void iso_downloads::interrupt(const std::string& operation) {
  if (auto at = running_.find(operation); at != running_.end()) at->second.stop->cancel();
}

void iso_downloads::stop() {
  for (auto& [operation, each] : running_) each.stop->cancel();
}

} // namespace troupe
