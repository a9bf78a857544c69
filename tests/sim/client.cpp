#include "tests/sim/client.hpp"

#include "actors/operations/operation_record.hpp"

namespace troupe::sim {
namespace {

constexpr auto answer_time_max = 5min; // far beyond the end of the faults

bool serves(const host* one) { return one->running && one->running->with->find(role::bus_door); }

} // namespace

std::optional<response> ask_at(host& at, role whom, const letter& request) {
  if (!serves(&at)) return std::nullopt;
  auto* server = at.running;
  auto reply = std::make_shared<std::optional<response>>();
  start_fiber(server, [=, &with = *server->with] { *reply = ask_and_wait(with.system, with.find(whom), request); });
  auto* wait = request.get<await_operation>();
  require(wait_until([&] { return *reply || server->has_crashed; }, answer_time_max),
          "No answer from " + at.name + " to " + (wait ? "the wait for " + wait->id : request.type()->id.name()));
  return *reply;
}

std::optional<outcome<member_reply>> call_at(host& at, const member_request& request) {
  if (!serves(&at)) return std::nullopt;
  auto* server = at.running;
  auto reply = std::make_shared<std::optional<outcome<member_reply>>>();
  start_fiber(server, [=, id = at.id] { *reply = call_member_and_wait(*server->with, id, request); });
  require(wait_until([&] { return *reply || server->has_crashed; }, answer_time_max), "No answer from " + at.name);
  return *reply;
}

operation_record await_end(host& at, const std::string& operation) {
  for (auto deadline = now() + answer_time_max;; wait_for(300ms)) {
    require(now() < deadline, "The operation " + operation + " does not end");
    auto reply = ask_at(at, role::operations, await_operation{operation});
    if (!reply) continue;
    auto record = read_answer<operation_record>(*reply);
    if (record && is_over(state_of(*record))) return *record;
    require(record || record.error().code != fault::not_found, "The acknowledged operation " + operation + " is lost");
  }
}

host& any_running_host() {
  for (;; wait_for(10ms))
    if (auto* one = any_of(hosts()); serves(one) && !has_left(*one)) return *one;
}

} // namespace troupe::sim
