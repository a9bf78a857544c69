#include "gateway/rest/views.hpp"

#include "actors/operations/operation_record.hpp"
#include "gateway/migration/beginning.hpp"
#include "messages/json_text.hpp"
#include "runtime/base/uuid.hpp"

#include <nlohmann/json.hpp>

namespace troupe {
namespace {

// The reply is an operation that ends when the copies exist, or is empty if none are needed.
void open_source_view(const rest_request& from, const std::string& name) {
  auto planned = plan_view(from.with().db.read(), from.head, from.parameter(0));
  if (!planned) return reply_error(from, planned.error());
  if (!planned->taken) return reply_sync(from, "{}");
  begin_live live;
  live.type = schema::Operation::Class::TASK;
  live.kind = "instance.migrate";
  live.description = "Preparing a replication";
  live.head = from.head;
  live.entity = planned->plan.entity;
  live.resources = planned->plan.resources;
  live.metadata = dump_json(nlohmann::json{{"omitted_volumes", planned->omitted}});
  auto begun = [from, name, planned = *planned](const outcome<operation_record>& record) {
    if (!record) return reply_error(from, record.error());
    auto ready = [&with = from.with(), id = id_of(*record)](const outcome<void>& done) {
      post(with.find(role::operations), finish_live{id, done});
    };
    from.context.moves.views.open(from.with(), name, planned.taken, planned.plan, ready);
    reply_operation(from, *record);
  };
  ask<operation_record>(from, role::operations, begun, live);
}

// The reply waits briefly for the removal of the copies, so that the client's next request finds their space free.
void close_source_view(const rest_request& from, const std::string& name) {
  auto taken = from.context.moves.views.find(name);
  if (!taken) return reply_error(from, taken.error());
  (*taken)->close();
  reply_from_blocking_thread(from, [taken = *taken]() -> outcome<std::string> {
    taken->ended.wait(std::chrono::seconds{2});
    return "{}";
  });
}

} // namespace

void change_source_view(const rest_request& from) {
  std::string name{from.http->parameter("view")};
  auto action = from.http->parameter("view-action");
  if (from.head->plan || !from.head->request_id.empty())
    return reply_error(from, {fault::unsupported, "A view supports neither plans nor an Idempotency-Key"});
  if (!is_uuid(name)) return reply_error(from, {fault::invalid, "The name of a view must be a UUID"});
  if (action == "open") return open_source_view(from, name);
  if (action == "close") return close_source_view(from, name);
  reply_error(from, {fault::invalid, "The view-action must be open or close"});
}

} // namespace troupe
