#include "actors/events/sink_tasks.hpp"

#include "actors/events/sink_writes.hpp"
#include "actors/messaging/commit.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/records/event_cause.hpp"
#include "actors/records/lifecycle_event.hpp"
#include "messages/json.hpp"
#include "messages/json_text.hpp"
#include "runtime/base/text.hpp"
#include "runtime/log.hpp"

#include <format>
#include <nlohmann/json.hpp>

namespace troupe {
namespace {

using dead_letter = message<schema::DeadLetter>;

struct sink_task {
  caf::event_based_actor* self;
  services& with;
  run_sink_task request;
  std::shared_ptr<sink_writer> writer;
  operation_record operation;
  std::vector<std::string> keys = {};
  size_t tried = 0, taken = 0;
  std::optional<error> failure = {};

  std::string url() const { return "/1.0/sinks/" + request.sink; }
  message<schema::Event> event(std::string_view action, const config_map& context = {}) const {
    return lifecycle_event({request.head->who, ""}, "sink", request.sink, action, url(), context);
  }
  void finish(const outcome<void>& how) const { post(with.find(role::operations), finish_live{id_of(operation), how}); }

  void write_one(const sink_record& record, const std::function<void(const sink_progress&)>& then) const {
    on_thread_of(
        *with.long_work, self,
        [to = writer, record]() -> outcome<sink_progress> {
          return write_records(*to, {&record, 1});
        },
        [then](const outcome<sink_progress>& how) {
          then(how ? *how : sink_progress{0, how.error()});
        });
  }
};
using sink_task_ptr = std::shared_ptr<sink_task>;

sink_record record_of(schema::DeadLetter::Reader stored) {
  auto event = parse_json(view(stored.getEvent()));
  auto type = event.value("type", ""), origin = event.value("origin", "");
  auto parts = split(view(stored.getSubject()), '.');
  if (type != "gap") type.append(".").append(parts.at(1)).append(".").append(parts.at(3));
  return {text(stored.getCursor()),
          parse_event_cursor(event.value("cursor", "")).value_or(event_cursor{}).member,
          type,
          text(stored.getSubject()),
          event.value("timestamp", ""),
          text(stored.getEvent()),
          parse_number<uint32_t>(origin.substr(0, origin.find(':'))).value_or(0)};
}

void end_resending(const sink_task_ptr& task) {
  auto left = keys_of(task->with.db.read(), table::dead_letters, dead_letters_of(task->request.sink)).size();
  if (left == 0) resolve_warning(task->with, sink_has_dead_letters, "", task->url());
  batch change{{}, {}, {task->event("sink-dead-letters-resent", {{"count", std::to_string(task->taken)}})}};
  mark_cause(change, task->operation);
  commit(task->self, task->with, change, [task](const outcome<void>& stored) {
    if (!task->failure) return task->finish(stored);
    task->finish(fail(fault::backend_failed, "The receiver took " + std::to_string(task->taken) + " of " +
                                                 std::to_string(task->keys.size()) +
                                                 " dead letters, and the others stay: " + task->failure->message));
  });
}

// It goes on after the refusal of one event, but not when the receiver fails again and again.
void resend_next(const sink_task_ptr& task, unsigned failures = 0) {
  constexpr unsigned failures_in_a_row_max = 3;
  std::optional<dead_letter> next;
  while (!next && failures < failures_in_a_row_max && task->tried < task->keys.size())
    next = load<schema::DeadLetter>(task->with.db.read(), table::dead_letters, task->keys[task->tried++]);
  if (!next) return end_resending(task);
  post(task->with.find(role::operations),
       operation_progress{id_of(task->operation), "resend_progress",
                          std::to_string(task->tried) + " of " + std::to_string(task->keys.size()), "events",
                          task->tried - 1, task->keys.size()});
  task->write_one(next->read(record_of), [task, failures](const sink_progress& how) {
    if (how.failure) {
      task->failure = how.failure;
      return resend_next(task, how.refused ? 0 : failures + 1);
    }
    ++task->taken;
    commit(task->self, task->with, {{}, {erase(table::dead_letters, task->keys[task->tried - 1])}},
           [task](const outcome<void>& erased) { erased ? resend_next(task) : task->finish(erased); });
  });
}

// The event is not in the log, so it has no cursor, and no other sink gets it.
void send_test(const sink_task_ptr& task) {
  auto event = changed(task->event("sink-tested"), [&](schema::Event::Builder e) {
    e.setMember(task->with.db.member());
    e.setTime(now_ns());
  });
  auto record = to_record({delivery::kind::event, event, {}});
  record.id = "test:" + id_of(task->operation);
  record.data = event.read([](auto e) { return event_json(e); });
  task->write_one(record, [task](const sink_progress& how) {
    task->finish(how.failure ? tl::unexpected{*how.failure} : outcome<void>{});
  });
}

} // namespace

write put_dead_letter(const std::string& sink, const delivery& refused, const error& why, unsigned attempts) {
  auto record = to_record(refused);
  log().warn("Sink {} gives up on event {}: {}", sink, record.id, why.message);
  auto key = std::format("{:010}/{:020}", refused.at.epoch, refused.at.seq);
  return put(table::dead_letters, dead_letters_of(sink) + key, dead_letter::make([&](schema::DeadLetter::Builder made) {
               made.setCursor(record.id);
               made.setSubject(record.subject);
               made.setError(why.message);
               made.setAttempts(attempts);
               made.setTime(now_ns());
               made.setEvent(record.data);
             }));
}

void begin_sink_task(caf::event_based_actor* self, services& with, const run_sink_task& request,
                     const std::shared_ptr<sink_writer>& writer, const sure_promise& promise) {
  bool is_test = request.what == run_sink_task::kind::test;
  auto head = std::make_shared<header>(*request.head);
  head->project.clear(); // its errors name the receiver, which no tenant may see
  begin_live live{schema::Operation::Class::TASK,
                  {},
                  is_test ? "sink.test" : "sink.resend",
                  is_test ? "Testing sink" : "Resending dead letters",
                  "sink/" + request.sink,
                  head};
  ask<operation_record>(self, with.find(role::operations), live, [=, &with](const outcome<operation_record>& begun) {
    answer(promise, begun);
    if (!begun) return;
    auto task = std::make_shared<sink_task>(sink_task{self, with, request, writer, *begun});
    task->keys = keys_of(with.db.read(), table::dead_letters, dead_letters_of(request.sink));
    is_test ? send_test(task) : resend_next(task);
  });
}

} // namespace troupe
