#include "tests/sim/workload.hpp"

#include "messages/config_key.hpp"
#include "messages/json_text.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>

namespace troupe::sim {
namespace {

using result = request_record::result;

/// Each seed leaves some actions out, so that the others meet more often.
std::vector<action> choose_actions(const std::vector<action>& possible) {
  std::vector<action> out;
  for (auto& one : possible)
    if (&one == &possible.front() || !one_in(5)) out.insert(out.end(), one.weight, one);
  return out;
}

// An actor that was killed may have passed the request on. A request that waits for its operation does not show that
// operation's state `unknown`.
bool may_have_taken_effect(const rest_reply& reply) {
  bool were_actors_killed = std::ranges::any_of(hosts(), [](auto* one) { return one->actor_kills > 0; });
  return reply.status == 0 || reply.status >= 500 || (reply.code == "busy" && were_actors_killed);
}

void await_result(request_record& one, const json& begun) {
  std::string id = begun.at("id");
  note(one.user() + " is the operation " + id);
  if (begun.at("may_cancel") && one_in(6)) {
    wait_for(latency(300ms, 2s));
    note(one.user() + " cancels");
    call(any_running_host(), {"DELETE", "/1.0/operations/" + id});
  }
  auto ended = await_end(*one.entry, id);
  one.answer = ended.is_null() ? "its member has left" : ended.at("err");
  if (ended.is_null() || ended.at("state") == "unknown") return;
  one.told = ended.at("status_code") == 200 ? result::succeeded : result::refused;
}

// Any member that knows the operation answers a repeat with it.
void check_repeat(const request_record& one, const std::string& operation) {
  auto& other = any_running_host();
  if (!records_of(other).get(table::operations, operation)) return;
  auto reply = call(other, one.request);
  bool is_same = reply.status == 202 && reply.metadata.at("id") == operation;
  if (reply.status == 403) wait_until([&] { return is_outside(other); }, 1min); // it has not heard of its removal yet
  require(is_same || may_have_taken_effect(reply) || is_outside(other),
          "The repeat of " + one.user() + " on " + other.name + " gets " + reply.error + dump_json(reply.metadata));
}

void submit(request_record& one) {
  auto& key = one.request.idempotency_key;
  auto reply = call(*one.entry, one.request);
  bool is_unsure = may_have_taken_effect(reply);
  for (int repeats = 0; repeats < 3 && may_have_taken_effect(reply) && one.stays_with_member && !key.empty();
       ++repeats) {
    wait_for(2s);
    reply = call(*one.entry, one.request);
  }
  one.answer = reply.error;
  if (reply.status == 202) await_result(one, reply.metadata);
  if (reply.status == 202 && !key.empty() && one_in(3)) check_repeat(one, reply.metadata.at("id"));
  if (reply.status != 202)
    one.told = reply.is_success() ? result::succeeded : is_unsure ? result::unknown : result::refused;
}

void perform(const action& what, request_log& all) {
  static uint32_t last_uid = 1000;
  request_record draft{++last_uid, what.verb, what.event};
  what.build(draft);
  if (draft.request.method.empty()) return wait_for(200ms);
  auto& one = all.emplace_back(std::move(draft));
  auto& request = one.request;
  request.uid = one.uid;
  if (!has_word("join remove-member force-member-out add-disk remove-disk", one.verb) && one_in(2))
    request.idempotency_key = one.user();
  note(one.user() + ": " + request.method + ' ' + request.target + ' ' + dump_json(request.body) + " at " +
       one.entry->name);
  wait_for(latency(2ms, 300ms));
  if (one.verb == "join" || !is_outside(*one.entry)) submit(one);
  if (one.verb != "join" && is_outside(*one.entry)) one.told = result::unknown; // a lone server may have answered
  note(one.user() + " ends: " + (one.told == result::succeeded ? "success" : one.answer));
}

} // namespace

request_log run_workload(duration until) {
  constexpr int operators = 4;
  request_log all;
  auto possible = possible_actions(), actions = choose_actions(possible);
  int finished = 0;
  auto work = [&] {
    for (auto& first : std::span{possible}.first(2)) perform(first, all);
    while (now() < until) {
      perform(any_of(actions), all);
      if (one_in(2)) wait_for(2s - now() % 2s); // then all begin at once
    }
    ++finished;
  };
  for (int i = 0; i < operators; ++i) start_fiber(nullptr, work);
  require(wait_until([&] { return finished == operators; }, 1h), "The workload does not end");
  return all;
}

} // namespace troupe::sim
