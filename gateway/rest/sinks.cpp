#include "actors/events/sinks.hpp"
#include "gateway/rest/request.hpp"
#include "gateway/rest/routes.hpp"
#include "gateway/views/json_lists.hpp"

namespace troupe {

void get_sink_state(const rest_request& from) {
  reply_from_blocking_thread(from, [from]() -> outcome<std::string> {
    auto records = from.with().db.read();
    if (!records.get(table::sinks, from.parameter(0))) return fail(fault::not_found, "Sink not found");
    return to_json(state_of_sink(from.with(), records, from.parameter(0)));
  });
}

void get_dead_letters(const rest_request& from) {
  reply_from_blocking_thread(from, [from]() -> outcome<std::string> {
    auto records = from.with().db.read();
    if (!records.get(table::sinks, from.parameter(0))) return fail(fault::not_found, "Sink not found");
    json_list list;
    records.scan(table::dead_letters, dead_letters_of(from.parameter(0)),
                 [&](std::string_view, std::string_view bytes) {
                   list.next() += to_json(message<schema::DeadLetter>::from_bytes(bytes));
                   return true;
                 });
    return std::move(list).take();
  });
}

void delete_dead_letters_(const rest_request& from) {
  ask_sync(from, role::sinks, "", delete_dead_letters{from.head, from.parameter(0)});
}

void post_dead_letters(const rest_request& from) {
  ask_async(from, role::sinks, run_sink_task{from.head, from.parameter(0), run_sink_task::kind::resend});
}

void post_sink_test(const rest_request& from) {
  ask_async(from, role::sinks, run_sink_task{from.head, from.parameter(0), run_sink_task::kind::test});
}

} // namespace troupe
