#pragma once

#include "actors/operations/operations.hpp"
#include "gateway/http/error_response.hpp"
#include "gateway/http/http_server.hpp"
#include "gateway/trust/door.hpp"
#include "gateway/trust/door_context.hpp"
#include "messages/json.hpp"
#include "messages/json_read.hpp"
#include "messages/rights.hpp"

namespace troupe {

/// One REST request on its way. Copyable; any thread.
struct rest_request {
  door_context& context;
  std::shared_ptr<http_request> http;
  responder answer;
  std::vector<std::string> parameters; // what the pattern's braces matched, decoded
  std::shared_ptr<const header>
      head;                 // its project is where the things lie: default's, if the one asked for shares them
  std::string project = {}; // asked for
  uint32_t via = 0; // the member of the cluster that has sent it, and has chosen this server for it; 0: a client has

  /// Whether the caller may see such a thing of the project asked for.
  bool sees(std::string_view type, std::string_view name) const {
    return head->who.may("can_view", {std::string{type}, project, std::string{name}});
  }
  const std::string& parameter(size_t i) const { return parameters[i]; }
  services& with() const { return context.with; }
  int recursion() const;
  std::string etag() const; // If-Match without quotes
};

using rest_handler = void (*)(const rest_request& request);

// ---- answers

void reply_error(const rest_request& to, const error& why);
/// `metadata` is JSON.
void reply_sync(const rest_request& to, std::string_view metadata, const std::string& etag = {});
void reply_created(const rest_request& to, const std::string& location, std::string_view metadata = "{}");
/// 202 with the operation; `secrets`: JSON members put into its metadata for this reader only.
void reply_operation(const rest_request& to, const operation_record& record, const std::string& secrets = {});
/// What the request would do, or why it would be refused.
void reply_plan(const rest_request& to, const outcome<operation_record>& forecast);

// ---- asking actors

/// Sends a request to the actor of that role; `then(outcome<Reply>)` runs in the door's actor.
template <class Reply, class Then>
void ask(const rest_request& from, role whom, Then then, question<Reply> request) {
  ask_through<Reply>(role::rest_door, from.with(), whom, std::move(then), std::move(request));
}

/// Asks for an operation. The repeat of a request that has begun one (Idempotency-Key) gets that one again; a dry run
/// (plan=true) is answered here, with 200.
void ask_operation(const rest_request& from, role whom, question<operation_record> request,
                   std::function<void(const outcome<operation_record>&)> then);

/// Answers 202 with the operation, or its refusal.
void reply_begun(const rest_request& to, const outcome<operation_record>& record);
/// Answers when the operation has ended: 200 or, with a location, 201; its error as the answer's. `created` returns the
/// metadata of a 201.
void reply_at_end(const rest_request& to, const outcome<operation_record>& record, const std::string& location,
                  const std::function<std::string()>& created = {});

/// Asks for an operation, which is the answer.
void ask_async(const rest_request& from, role whom, question<operation_record> request);
/// Asks for an operation, whose end is the answer.
void ask_sync(const rest_request& from, role whom, const std::string& location, question<operation_record> request);

/// Work that reads much or from the host: on a blocking thread; its outcome is the metadata of a sync answer.
void reply_from_blocking_thread(const rest_request& to, std::function<outcome<std::string>()> work);
/// The same for work that waits for actors, and does not block.
void reply_from_fiber(const rest_request& to, const std::function<outcome<std::string>()>& work);

// ---- reading the request

outcome<nlohmann::json> json_body(const rest_request& from);

outcome<void> read_body(const rest_request& from, capnp::DynamicStruct::Builder into);

template <class Schema>
outcome<message<Schema>> body_of(const rest_request& from) {
  capnp::MallocMessageBuilder builder;
  if (auto read = read_body(from, builder.initRoot<Schema>()); !read) return tl::unexpected{read.error()};
  return message<Schema>::of(builder);
}

/// The top-level keys of the body, lower case (PATCH).
outcome<std::vector<std::string>> given_fields(const rest_request& from);

} // namespace troupe
