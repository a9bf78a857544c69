#include "actors/images/remote_images.hpp"

#include "actors/config/inherited_setting.hpp"
#include "actors/images/image_download.hpp"
#include "actors/messaging/ask.hpp"
#include "actors/messaging/commit.hpp"
#include "actors/messaging/project_threads.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/records/project_homes.hpp"
#include "backends/image/remote/list_cache.hpp"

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

} // namespace

std::optional<saga_step> fetch_step(const snapshot& records, const std::string& home, const std::string& answer) {
  auto found = answer_at(records, answer);
  if (!found || records.get(table::images, in_project(home, fingerprint_of(*found)))) return std::nullopt;
  return saga_step{"image.fetch", {{"project", home}, {"image", fingerprint_of(*found)}, {"answer", answer}}};
}

// ---- questions

// What somebody was told who may ask any server is no answer for who may not.
bool remote_images::is_known(const snapshot& records, const find_remote_image& request, bool trusted) const {
  auto answer = answer_at(records, answer_key(request.place));
  if (!answer || request.anew) return false;
  auto [at, to_trusted] = answer->read([](schema::FoundImage::Reader i) {
    return std::pair{i.getAnsweredAt(), i.getSpec().getUpdateSource().getTrusted()};
  });
  if (to_trusted && !trusted) return false;
  auto age = now_ns() - at;
  auto home = home_of(records, request.head->project, feature::images);
  bool here = records.get(table::images, in_project(home, fingerprint_of(*answer))).has_value();
  auto hours = inherited_number(records, home, "images.auto_update_interval");
  return age < (here ? hours * hour_ns : same_moment_ns);
}

// For the download that follows the question.
void remote_images::keep_credentials(const image_place& place) {
  auto key = answer_key(place);
  std::weak_ptr kept = credentials_[key] = std::make_shared<std::string>(place.credentials);
  send_later(self_, std::chrono::minutes{10}, resume{[this, key, kept] {
               if (!kept.expired()) credentials_.erase(key);
             }});
}

answers<void> remote_images::find(const find_remote_image& request) {
  auto promise = promise_of(self_);
  find(request, [promise](const outcome<void>& known) { answer(promise, known); });
  return promise;
}

void remote_images::find(const find_remote_image& request, on_answer then) {
  if (auto good = check_image_place(request.place); !good) return then(good);
  auto records = with_.db.read();
  bool trusted = request.trusted || may_ask_anybody(*request.head);
  auto route = route_to(records, *request.head, request.place, trusted);
  if (!route) return then(tl::unexpected{route.error()});
  if (!request.place.credentials.empty()) keep_credentials(request.place);
  if (is_known(records, request, trusted)) return then({});
  auto key = answer_key(request.place) + (trusted ? "" : " by a tenant");
  auto& asked = questions_[key];
  asked.waiters.push_back(std::move(then));
  if (asked.waiters.size() > 1) return;
  auto place = request.place;
  place.by = std::move(*route);
  auto home = home_of(records, request.head->project, feature::images);
  bool newest = request.anew || inherited_number(records, home, "images.auto_update_interval") == 0;
  on_thread_for(
      request.head->project, threads_, self_,
      [place, trusted, newest, lists = lists_, stop = asked.stop, spool = with_.dir.spool]() -> outcome<found_image> {
        auto answer = ask_image_server(place, {*lists, *stop, newest, spool});
        return answer ? with_source(*answer, place, trusted) : answer;
      },
      [this, request, key](const outcome<found_image>& answer) { take_answer(request, key, answer); });
}

void remote_images::take_answer(const find_remote_image& request, const std::string& key,
                                const outcome<found_image>& answer) {
  auto records = with_.db.read();
  if (answer)
    return commit(self_, with_, remember_answer(records, request.place, *answer),
                  [this, key](const outcome<void>& kept) { answer_all(key, kept); });
  // A server that is down keeps nobody from what he has.
  auto before = answer_at(records, answer_key(request.place));
  auto home = home_of(records, request.head->project, feature::images);
  bool here = before && records.get(table::images, in_project(home, fingerprint_of(*before)));
  bool down = answer.error().code == fault::backend_failed || answer.error().code == fault::timed_out;
  if (!here || !down || request.anew) return answer_all(key, tl::unexpected{answer.error()});
  log().warn("{}; using the cached image", answer.error().message);
  answer_all(key, {});
}

void remote_images::answer_all(const std::string& key, const outcome<void>& result) {
  auto asked = questions_.extract(key);
  if (!asked.empty())
    for (auto& then : asked.mapped().waiters) then(result);
}

// ---- downloads

void remote_images::fetch(const step_act& act, const step_promise& promise) {
  auto image = in_project(act.arg("project"), act.arg("image"));
  if (with_.db.read().get(table::images, image)) return promise.deliver(step_done{});
  auto [at, first] = downloads_.try_emplace(image);
  at->second.waiters.push_back({act.operation(), promise});
  if (!first) return;
  at->second.first = act;
  begin(image);
}

void remote_images::begin(const std::string& image) {
  auto& load = downloads_[image];
  load.cancelled = false;
  load.operation.clear();
  auto tell = [this, image, back = handle_of(self_)](const operation_progress& progress) {
    post(back, resume{[this, image, progress] { tell_waiters(image, progress); }});
  };
  auto given = credentials_.find(load.first->arg("answer"));
  auto wanted = download_of(with_, *load.first, given == credentials_.end() ? "" : *given->second, tell);
  if (!wanted) return answer_waiters(image, wanted.error());
  ask<operation_record>(self_, handle_of(self_), std::move(*wanted),
                        [this, image](const outcome<operation_record>& begun) {
                          if (!begun) return answer_waiters(image, begun.error());
                          follow(image, id_of(*begun));
                        });
}

void remote_images::follow(const std::string& image, const std::string& operation) {
  downloads_[image].operation = operation;
  if (downloads_[image].cancelled) cancel(image);
  ask<operation_record>(self_, with_.find(role::operations), await_operation{operation},
                        [this, image](const outcome<operation_record>& last) {
                          if (!last) return answer_waiters(image, last.error());
                          ended(image, *last);
                        });
}

// Somebody else may have brought the same image meanwhile; and somebody may have come after all had gone.
void remote_images::ended(const std::string& image, const operation_record& last) {
  auto& load = downloads_[image];
  if (with_.db.read().get(table::images, image)) return answer_waiters(image, std::nullopt);
  lists_->expire(); // a kept list may name files that its server has removed since
  if (load.cancelled && !load.waiters.empty()) return begin(image);
  answer_waiters(image, last.read([](schema::Operation::Reader op) {
    if (!op.hasError()) return error{fault::cancelled, "The download of the image was cancelled"};
    return error{static_cast<fault>(op.getError().getCode()), text(op.getError().getMessage())};
  }));
}

void remote_images::answer_waiters(const std::string& image, const std::optional<error>& why) {
  auto load = downloads_.extract(image);
  if (load.empty()) return;
  for (auto& waiter : load.mapped().waiters) why ? waiter.promise.deliver(*why) : waiter.promise.deliver(step_done{});
}

void remote_images::tell_waiters(const std::string& image, operation_progress progress) {
  auto load = downloads_.find(image);
  if (load == downloads_.end()) return;
  for (auto& waiter : load->second.waiters) {
    send(self_, with_.find(role::operations), progress.of(waiter.operation));
  }
}

void remote_images::cancel(const std::string& image) {
  auto& load = downloads_[image];
  load.cancelled = true;
  if (load.operation.empty()) return; // as soon as it has begun
  // Too late is fine: then the image comes, and is kept for a while as others are.
  ask<void>(self_, with_.find(role::operations), cancel_operation{load.operation, load.first->head},
            [](const outcome<void>&) {});
}

void remote_images::interrupt(const std::string& operation) {
  for (auto& [image, load] : downloads_) {
    auto mine = [&](const download::waiter& waiter) { return waiter.operation == operation; };
    auto at = std::find_if(load.waiters.begin(), load.waiters.end(), mine);
    if (at == load.waiters.end()) continue;
    auto promise = std::move(at->promise);
    load.waiters.erase(at);
    if (load.waiters.empty()) cancel(image);
    return promise.deliver(error{fault::cancelled, "The operation was cancelled"});
  }
}

void remote_images::stop() {
  for (auto& [key, asked] : questions_) asked.stop->cancel();
}

} // namespace troupe
