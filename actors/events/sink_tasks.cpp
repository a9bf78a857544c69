#include "actors/events/sink_tasks.hpp"

#include "actors/events/sink_writes.hpp"
#include "actors/messaging/fiber_requests.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/records/event_cause.hpp"
#include "actors/records/lifecycle_event.hpp"
#include "messages/json.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"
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

  std::string url() const { return "/1.0/sinks/" + request.sink; }
  message<schema::Event> event(std::string_view action, const config_map& context = {}) const {
    return lifecycle_event({request.head->who, ""}, "sink", request.sink, action, url(), context);
  }
  std::vector<std::string> dead_letter_keys() const {
    return keys_of(with.db.read(), table::dead_letters, dead_letters_of(request.sink));
  }

  sink_progress write_one(const sink_record& record) const {
    const auto written = run_blocking(*with.long_work, [&record, to = writer]() -> outcome<sink_progress> {
      return write_records(*to, {&record, 1});
    });
    return written ? *written : sink_progress{0, written.error()};
  }
};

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

outcome<void> announce_resending(const sink_task& task, size_t taken) {
  if (task.dead_letter_keys().empty()) resolve_warning(task.with, sink_has_dead_letters, "", task.url());
  batch change{.events = {task.event("sink-dead-letters-resent", {{"count", std::to_string(taken)}})}};
  mark_cause(change, task.operation);
  return await_commit(task.self, task.with, change);
}

// It continues after the refusal of one event, but not when the receiver fails again and again.
outcome<void> resend_dead_letters(const sink_task& task) {
  constexpr unsigned failures_in_a_row_max = 3;
  const auto keys = task.dead_letter_keys();
  std::optional<error> last_failure;
  size_t taken = 0;
  unsigned failures_in_a_row = 0;
  for (size_t i = 0; i < keys.size() && failures_in_a_row < failures_in_a_row_max; ++i) {
    const auto stored = load<schema::DeadLetter>(task.with.db.read(), table::dead_letters, keys[i]);
    if (!stored) continue;
    post(task.with.find(role::operations),
         operation_progress{id_of(task.operation), "resend_progress", std::format("{} of {}", i + 1, keys.size()),
                            "events", i, keys.size()});
    const auto written = task.write_one(stored->read(record_of));
    failures_in_a_row = written.failure && !written.refused ? failures_in_a_row + 1 : 0;
    if (written.failure) {
      last_failure = written.failure;
      continue;
    }
    ++taken;
    TRY(await_commit(task.self, task.with, {.writes = {erase(table::dead_letters, keys[i])}}));
  }
  auto announced = announce_resending(task, taken);
  if (!last_failure) return announced;
  return fail(fault::backend_failed, std::format("The receiver took {} of {} dead letters, and the others stay: {}",
                                                 taken, keys.size(), last_failure->message));
}

// The event is not in the log, so it has no cursor, and no other sink gets it.
outcome<void> send_test(const sink_task& task) {
  const auto event = changed(task.event("sink-tested"), [&](schema::Event::Builder test) {
    test.setMember(task.with.db.member());
    test.setTime(now_ns());
  });
  auto record = to_record({delivery::kind::event, event, {}});
  record.id = "test:" + id_of(task.operation);
  record.data = event_json(*event.view());
  const auto written = task.write_one(record);
  return written.failure ? tl::unexpected{*written.failure} : outcome<void>{};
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

outcome<operation_record> begin_sink_task(actor_fibers& fibers, services& with, const run_sink_task& request,
                                          const std::shared_ptr<sink_writer>& writer) {
  bool is_test = request.what == run_sink_task::kind::test;
  auto head = std::make_shared<header>(*request.head);
  head->project.clear(); // its errors name the receiver, which no tenant may see
  begin_live live{schema::Operation::Class::TASK,
                  {},
                  is_test ? "sink.test" : "sink.resend",
                  is_test ? "Testing sink" : "Resending dead letters",
                  "sink/" + request.sink,
                  head};
  auto operation = TRY(await_reply<operation_record>(fibers.self, with.find(role::operations), live));
  fibers.run([is_test, task = sink_task{fibers.self, with, request, writer, operation}] {
    const auto result = is_test ? send_test(task) : resend_dead_letters(task);
    post(task.with.find(role::operations), finish_live{id_of(task.operation), result});
  });
  return operation;
}

} // namespace troupe
