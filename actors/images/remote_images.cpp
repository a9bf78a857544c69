#include "actors/images/remote_images.hpp"

#include "actors/config/inherited_setting.hpp"
#include "actors/images/image_download.hpp"
#include "actors/messaging/fiber_requests.hpp"
#include "actors/operations/helper_steps.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/records/project_homes.hpp"
#include "backends/image/remote/list_cache.hpp"
#include "messages/try.hpp"

#include <algorithm>
#include <caf/event_based_actor.hpp>

namespace troupe {
namespace {

constexpr int64_t same_moment_ns = 60 * second_ns; // many ask at once for what is not here: one question will do
constexpr int64_t hour_ns = 3600 * second_ns;

std::string fingerprint_of(const found_image& answer) {
  return answer.read([](auto i) { return text(i.getSpec().getFingerprint()); });
}

// The answer as it is kept: with whom it is from, so that the image can be fetched and refreshed.
found_image with_source(const found_image& answer, const image_place& place, bool trusted) {
  return changed(answer, [&](schema::FoundImage::Builder out) {
    out.setAnsweredAt(now_ns());
    out.setSecret(place.secret);
    auto source = out.getSpec().initUpdateSource();
    source.setAlias(place.what.name);
    source.setCertificate(place.by.certificate);
    source.setProtocol(place.protocol);
    source.setServer(place.server);
    source.setImageType(place.what.type);
    source.setProject(place.project);
    source.setTrusted(trusted);
    source.setArchitecture(place.what.architecture);
  });
}

int64_t update_interval_hours(const snapshot& records, const find_remote_image& request) {
  const auto home = home_of(records, request.head->project, feature::images);
  return inherited_number(records, home, "images.auto_update_interval");
}

/// Whether the project has the image that the server has last named.
bool has_answered_image(const snapshot& records, const find_remote_image& request) {
  const auto answer = answer_at(records, answer_key(request.place));
  const auto home = home_of(records, request.head->project, feature::images);
  return answer && records.get(table::images, in_project(home, fingerprint_of(*answer)));
}

// An answer that a trusted client has got does not count for a restricted one.
bool has_recent_answer(const snapshot& records, const find_remote_image& request, bool is_trusted) {
  const auto record = answer_at(records, answer_key(request.place));
  if (!record || request.anew) return false;
  const auto answer = record->view();
  if (answer->getSpec().getUpdateSource().getTrusted() && !is_trusted) return false;
  const auto lifetime =
      has_answered_image(records, request) ? update_interval_hours(records, request) * hour_ns : same_moment_ns;
  return now_ns() - answer->getAnsweredAt() < lifetime;
}

error failure_of_download(const operation_record& ended) {
  const auto operation = ended.view();
  if (!operation->hasError()) return {fault::cancelled, "The download of the image was cancelled"};
  return {static_cast<fault>(operation->getError().getCode()), text(operation->getError().getMessage())};
}

} // namespace

std::optional<saga_step> fetch_step(const snapshot& records, const std::string& home, const std::string& answer) {
  auto found = answer_at(records, answer);
  if (!found || records.get(table::images, in_project(home, fingerprint_of(*found)))) return std::nullopt;
  return saga_step{"image.fetch", {{"project", home}, {"image", fingerprint_of(*found)}, {"answer", answer}}};
}

// ---- lookups

// For the download that follows the lookup.
void remote_images::keep_credentials(const image_place& place) {
  const auto key = answer_key(place);
  const std::weak_ptr kept = credentials_[key] = std::make_shared<std::string>(place.credentials);
  fibers_.start_after(std::chrono::minutes{10}, [this, key, kept] {
    if (!kept.expired()) credentials_.erase(key);
  });
}

outcome<void> remote_images::find(const find_remote_image& request) {
  TRY(check_image_place(request.place));
  const bool is_trusted = request.trusted || may_ask_anybody(*request.head);
  const auto route = TRY(route_to(with_.db.read(), *request.head, request.place, is_trusted));
  if (!request.place.credentials.empty()) keep_credentials(request.place);
  if (has_recent_answer(with_.db.read(), request, is_trusted)) return {};

  const auto key = answer_key(request.place) + (is_trusted ? "" : " by a tenant");
  const auto [entry, is_first] = lookups_.try_emplace(key, std::make_shared<shared_lookup>());
  const auto lookup = entry->second;
  if (is_first) {
    lookup->result = ask_server(request, route, is_trusted);
    lookups_.erase(key);
    lookup->ended.note_change();
  }
  lookup->ended.wait_until([&] { return lookup->result.has_value(); });
  return *lookup->result;
}

outcome<void> remote_images::ask_server(const find_remote_image& request, const web_route& route, bool is_trusted) {
  auto place = request.place;
  place.by = route;
  const bool wants_newest = request.anew || update_interval_hours(with_.db.read(), request) == 0;
  const auto ask = [&place, wants_newest, lists = lists_, spool = with_.dir.spool](const cancel_token& stop) {
    return ask_image_server(place, {*lists, stop, wants_newest, spool});
  };
  const auto answer = work_.run("", request.head->project, threads_, ask);
  if (answer) {
    const auto change = remember_answer(with_.db.read(), request.place, with_source(*answer, place, is_trusted));
    return await_commit(fibers_.self, with_, change);
  }
  const bool is_server_down = answer.error().code == fault::backend_failed || answer.error().code == fault::timed_out;
  if (!is_server_down || request.anew || !has_answered_image(with_.db.read(), request))
    return tl::unexpected{answer.error()};
  log().warn("{}; using the cached image", answer.error().message);
  return {};
}

// ---- downloads

outcome<step_done> remote_images::fetch(const step_act& act) {
  const auto image = in_project(act.arg("project"), act.arg("image"));
  if (with_.db.read().get(table::images, image)) return step_done{};
  const auto [entry, is_first] = downloads_.try_emplace(image, std::make_shared<shared_download>(act));
  const auto download = entry->second;
  download->waiting.insert(act.operation());
  if (is_first)
    fibers_.run([this, image, download] {
      download->result = download_while_wanted(image, download);
      downloads_.erase(image);
      download->changed.note_change();
    });

  const auto is_interrupted = [&] { return !download->waiting.contains(act.operation()); };
  download->changed.wait_until([&] { return download->result || is_interrupted(); });
  if (is_interrupted()) return fail(fault::cancelled, "The operation was cancelled");
  return as_step_reply(*download->result);
}

// Another operation may have brought the same image meanwhile, and a new one may wait after a cancellation.
outcome<void> remote_images::download_while_wanted(const std::string& image,
                                                   const std::shared_ptr<shared_download>& download) {
  for (;;) {
    const auto ended = TRY(run_download(download));
    if (with_.db.read().get(table::images, image)) return {};
    lists_->expire(); // a cached list may name files that its server has removed since
    if (!download->is_cancelled || download->waiting.empty()) return tl::unexpected{failure_of_download(ended)};
  }
}

/// Returns the operation when it has ended.
outcome<operation_record> remote_images::run_download(const std::shared_ptr<shared_download>& download) {
  auto* const self = fibers_.self;
  download->is_cancelled = false;
  download->operation.clear();
  const auto report = fibers_.callback<operation_progress>([this, download](const operation_progress& progress) {
    for (const auto& operation : download->waiting)
      send(fibers_.self, with_.find(role::operations), progress.of(operation));
  });
  const auto credentials = credentials_.find(download->first_step.arg("answer"));
  auto request = TRY(
      download_of(with_, download->first_step, credentials == credentials_.end() ? "" : *credentials->second, report));
  download->operation = id_of(TRY(await_reply<operation_record>(self, handle_of(self), std::move(request))));
  if (download->is_cancelled) cancel(*download);
  return await_reply<operation_record>(self, with_.find(role::operations), await_operation{download->operation});
}

// If it is too late, the image arrives and stays in the cache.
void remote_images::cancel(shared_download& download) {
  download.is_cancelled = true;
  if (download.operation.empty()) return; // it is cancelled as soon as it has begun
  request_and_ignore(fibers_.self, with_.find(role::operations),
                     cancel_operation{download.operation, download.first_step.head});
}

void remote_images::interrupt(const std::string& operation) {
  for (const auto& [image, download] : downloads_) {
    if (download->waiting.erase(operation) == 0) continue;
    if (download->waiting.empty()) cancel(*download);
    download->changed.note_change();
  }
}

} // namespace troupe
