#include "gateway/rest/cluster/on_all_members.hpp"

#include "actors/operations/helper_steps.hpp"
#include "actors/operations/operation_record.hpp"
#include "gateway/views/member_view.hpp"

namespace troupe {
namespace {

cluster_management::done reply_about(const rest_request& from, const std::string& url) {
  return reply_when_done(from, from.http->method == "POST" ? url : "");
}

/// True: it has been answered.
bool refuse_planning(const rest_request& from) {
  if (!from.head->plan && !from.head->demands.any() && from.head->request_id.empty()) return false;
  reply_error(from, {fault::unsupported,
                     "A request for a pending pool or network supports neither plans nor an Idempotency-Key"});
  return true;
}

} // namespace

void reply_with_all_lists(const rest_request& from) {
  management_for(from).list_all(from.http->target, [from](const outcome<std::string>& list) {
    list ? reply_sync(from, *list) : reply_error(from, list.error());
  });
}

void change_on_all(const rest_request& from, role whom, const record_key& thing, question<operation_record> request) {
  change_on_all(from, whom, url_of_shared(thing), std::move(request));
}

void change_on_all(const rest_request& from, role whom, const std::string& url, question<operation_record> request) {
  if (!is_clustered(from.with().db.read()))
    return ask_sync(from, whom, from.http->method == "POST" ? url : "", std::move(request));
  auto ended = [from, url](const outcome<operation_record>& record) {
    auto done = record.and_then(outcome_of);
    done ? management_for(from).await_followers(url, reply_about(from, url)) : reply_error(from, done.error());
  };
  ask_operation(from, whom, std::move(request), [from, ended](const outcome<operation_record>& begun) {
    begun ? ask<operation_record>(from, role::operations, ended, await_operation{id_of(*begun)}) : ended(begun);
  });
}

void note_member_keys(const rest_request& from, const record_key& thing, const std::string& type,
                      const config_map& config) {
  if (!refuse_planning(from))
    management_for(from).prepare(thing, type, config, reply_about(from, url_of_shared(thing)));
}

bool correct_member_keys(const rest_request& from, const record_key& thing) {
  auto body = body_of<schema::PoolPut>(from); // a network's has the same fields
  if (!body || !missing_here(from.with().db.read(), thing)) return false;
  return refuse_planning(from) ||
         management_for(from).correct(thing, config_in(*body), from.http->method == "PATCH", reply_when_done(from));
}

void delete_on_all(const rest_request& from, role whom, const record_key& thing, question<operation_record> request) {
  if (!pending_things(from.with().db.read(), thing.first).contains(thing.second))
    return change_on_all(from, whom, thing, std::move(request));
  if (!refuse_planning(from)) management_for(from).abandon(thing, reply_when_done(from));
}

} // namespace troupe
