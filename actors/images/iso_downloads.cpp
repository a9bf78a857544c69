#include "actors/images/iso_downloads.hpp"

#include "actors/images/image_download.hpp"
#include "actors/images/remote_place.hpp"
#include "actors/messaging/fiber_requests.hpp"
#include "actors/projects/project_claims.hpp"
#include "actors/storage/disk_room.hpp"
#include "backends/image/image_files.hpp"
#include "messages/try.hpp"

#include <algorithm>
#include <caf/actor_cast.hpp>
#include <caf/event_based_actor.hpp>

namespace troupe {
namespace {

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

outcome<web_route> iso_downloads::route_for(const snapshot& records, const volume_download& download) const {
  const auto& head = *download.request.request.head;
  if (downloading_.contains(download.where.key()))
    return fail(fault::already_exists, "A volume by that name is already being downloaded");
  return route_to(records, head, {"direct", download.from.url}, may_ask_anybody(head));
}

outcome<std::shared_ptr<saga>> iso_downloads::plan(const create_volume& request) const {
  const auto records = with_.db.read();
  const auto download = TRY(read_download(records, request));
  TRY(route_for(records, download));
  return plan_of(records, download);
}

outcome<step_done> iso_downloads::fetch(const step_act& act) {
  const auto download = input_of<volume_download>(act);
  if (!download) return fail(fault::internal, "The URL to download is no longer known; try again");
  const auto route = TRY(route_for(with_.db.read(), *download));
  const auto transfer = [&with = with_, download, route,
                         progress = report_transfer(with_, act.operation())](const cancel_token& stop) {
    return fetch_as_upload(with, *download, route, progress, stop);
  };
  downloading_.insert(download->where.key());
  const auto upload = work_.run(act.operation(), act.head->project, threads_, transfer);
  downloading_.erase(download->where.key());
  return continue_as_upload(act, *download, *TRY(upload));
}

outcome<step_done> iso_downloads::continue_as_upload(const step_act& act, const volume_download& download,
                                                     const saga& upload) {
  download.came->upload = std::any_cast<std::shared_ptr<const volume_upload>>(upload.input);
  download.came->admit = upload.admit;
  if (upload.claim) {
    const auto instances = with_.find(role::instances);
    const auto claimant = upload.claimant + "\n@" + act.operation(); // not that of another change of the same name
    download.came->claim = held_claim(instances, claimant);
    TRY(await_reply<void>(self_, instances, claim_use{claimant, claimant, *upload.claim}));
  }
  return step_done{{upload.commit, {}}};
}

} // namespace troupe
