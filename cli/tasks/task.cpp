#include "cli/tasks/task.hpp"

#include "cli/base/interrupt.hpp"
#include "cli/base/progress.hpp"
#include "cli/http/event_stream.hpp"
#include "cli/list/text.hpp"
#include "cli/tasks/operation_text.hpp"
#include "messages/json_read.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"

#include <chrono>
#include <iostream>
#include <unistd.h>

namespace troupe {

using nlohmann::json;

namespace {

constexpr int quiet_ms = 1000;    // what is over sooner shows nothing
constexpr int running = 200;      // a status below it
constexpr int farewell_ms = 5000; // for what became of an interrupted operation
constexpr int reconnect_ms = 500;
constexpr std::chrono::minutes restart_patience{10};

bool has_ended(const json& operation) { return operation.value("status_code", 0) >= running; }

} // namespace

task::task(const remote& on, const interrupt& stop, std::string subject, json envelope)
    : on_{server{on.at.http().where()}, on.project, on.name}, stop_{&stop}, subject_{std::move(subject)} {
  if (envelope.value("type", "") == "async") {
    path_ = envelope.value("operation", "");
    path_.resize(std::min(path_.size(), path_.find('?')));
  }
  answer_ = std::move(envelope["metadata"]);
}

outcome<task> task::begin(const remote& on, const interrupt& stop, std::string subject, const std::string& method,
                          const std::string& target, const json& body, const std::string& plan) {
  http_call call{.method = method, .target = target};
  if (!plan.empty()) call.headers.emplace_back("X-Troupe-If-Plan", plan);
  if (!body.is_null()) {
    call.headers.emplace_back("Content-Type", "application/json");
    call.body.emplace_back(dump_json(body));
  }
  auto envelope = TRY(on.at.until(stop).request(call));
  return task{on, stop, std::move(subject), std::move(envelope)};
}

outcome<json> task::wait(std::optional<int> timeout_ms) {
  http_call call{.target = path_ + "/wait"};
  if (timeout_ms) call.timeout_ms = *timeout_ms;
  auto envelope = TRY(on_.at.until(*stop_).request(call));
  return std::move(envelope["metadata"]);
}

/// Whatever the events tell of it is a reason to look: nothing is asked for in between.
outcome<void> task::watch() {
  auto here = on_.at.until(*stop_);
  auto id = path_.substr(path_.rfind('/') + 1);
  progress line{subject_};
  std::string shown;
  auto look = [&] {
    auto now = here.get(path_ + "?recursion=1");
    if (!now || has_ended(*now)) return false;
    if (auto text = progress_text(*now); !text.empty() && text != shown) line.step(shown = text);
    return true;
  };
  return read_messages(here.http(), "/1.0/events?type=operation&project=" + percent_encoded(on_.project), look,
                       [&](const std::string& text) {
                         auto event = parse_json_text(text).value_or(json{});
                         return event.is_discarded() || event.value("/metadata/id"_json_pointer, "") != id || look();
                       });
}

std::string task::follow_command() const {
  return "troupe operation follow " + on_.prefix() + path_.substr(path_.rfind('/') + 1);
}

tl::unexpected<error> task::give_up() {
  stop_->let_go();
  auto follow = follow_command();
  auto goes_on = "Interrupted. The operation continues on the server: " + follow;
  auto looked = on_.at.http().send({.target = path_ + "?recursion=1", .timeout_ms = farewell_ms});
  if (!looked)
    return fail(fault::cancelled, "Interrupted. It is unknown whether the operation continues on the server (" +
                                      looked.error().message + "): " + follow);
  auto envelope = parse_json_text(looked->body).value_or(json{});
  auto before = envelope.is_object() && envelope["metadata"].is_object() ? envelope["metadata"] : json::object();
  if (looked->status == 404 || has_ended(before))
    return fail(fault::cancelled, "Interrupted, but the operation had already finished");
  if (!before.value("may_cancel", false)) return fail(fault::cancelled, goes_on);
  if (!on_.at.request({.method = "DELETE", .target = path_, .timeout_ms = farewell_ms}))
    return fail(fault::cancelled, goes_on);
  auto meaning = before.contains("cancel_effect") ? meaning_of_cancel(before.value("cancel_effect", "")) : "it stops";
  return fail(fault::cancelled, "Cancelled: " + std::string{meaning});
}

outcome<json> task::await_end() {
  bool shows = isatty(STDERR_FILENO) == 1;
  auto operation = wait(shows ? std::optional{quiet_ms} : std::nullopt);
  if (!operation && operation.error().code == fault::timed_out) {
    auto watched = watch(); // if the events cannot be had, it is waited for without them
    operation =
        watched || watched.error().code != fault::cancelled ? wait(std::nullopt) : tl::unexpected{watched.error()};
  }
  return operation;
}

// Returns the operation as the next daemon has it. A server that is down cannot announce its return, so it is polled.
outcome<json> task::await_restart() {
  constexpr int unavailable = 503;
  for (auto deadline = std::chrono::steady_clock::now() + restart_patience;;) {
    TRY(stop_->wait(-1, 0, reconnect_ms));
    auto here = on_.at.until(*stop_);
    if (auto reply = here.http().send({.target = path_}); reply && reply->status != unavailable) return here.get(path_);
    if (std::chrono::steady_clock::now() >= deadline) return fail(fault::timed_out, "The daemon is still down");
  }
}

outcome<json> task::finish() { return path_.empty() ? outcome<json>{std::move(answer_)} : result_of(await_end()); }

outcome<json> task::finish_across_restarts() {
  for (;;) {
    auto operation = await_end();
    if (operation || operation.error().code == fault::cancelled) return result_of(std::move(operation));
    if (auto now = await_restart(); !now || has_ended(*now)) return result_of(std::move(now));
  }
}

outcome<json> task::result_of(outcome<json> operation) {
  if (!operation && operation.error().code == fault::cancelled) return give_up();
  if (!operation && operation.error().code != fault::not_found)
    operation.error().message +=
        ". The operation may continue, also after a restart of the daemon: " + follow_command();
  if (!operation) return operation;
  if (!operation->is_object()) return fail(fault::backend_failed, "The server's operation is not a JSON object");
  answer_ = *operation;
  auto code = operation->value("status_code", 0);
  if (code < 400) {
    print_notices(*operation);
    return operation;
  }
  auto why = operation->value("err", "");
  return fail(fault_of_status(code),
              why.empty() ? "The operation ended as " + operation->value("status", "failed") : why);
}

void print_notices(const json& operation) {
  const auto notices = "/metadata/notices"_json_pointer;
  if (!operation.contains(notices)) return;
  for (const auto& one : operation.at(notices))
    if (one.is_string()) std::cerr << "Note: " << printable(one.get<std::string>()) << '\n';
}

outcome<json> do_task(const remote& on, const interrupt& stop, const std::string& subject, const std::string& method,
                      const std::string& target, const json& body, const std::string& plan) {
  auto begun = TRY(task::begin(on, stop, subject, method, target, body, plan));
  return begun.finish();
}

error about(const std::string& name, error why) {
  if (why.message.find(name) == std::string::npos) why.message = name + ": " + why.message;
  return why;
}

std::string made_name(const json& operation, const std::string& kind) {
  auto urls = operation.value(json::json_pointer{"/resources/" + kind}, json::array());
  if (urls.empty() || !urls[0].is_string()) return {};
  auto url = urls[0].get<std::string>();
  url.resize(std::min(url.size(), url.find('?')));
  return url.substr(url.rfind('/') + 1);
}

} // namespace troupe
