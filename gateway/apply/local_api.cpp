#include "gateway/apply/local_api.hpp"

#include "gateway/http/http_exchange.hpp"
#include "gateway/http/http_parser.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/loop.hpp"

#include <future>

namespace troupe {
namespace {

tl::unexpected<error> api_closed() { return fail(fault::cancelled, "The daemon is stopping"); }

outcome<std::string> whole_body(const http_response& response) {
  std::string out;
  for (const auto& part : response.body) {
    if (const auto* bytes = std::get_if<std::string>(&part)) out += *bytes;
    if (const auto* shared = std::get_if<std::shared_ptr<const std::string>>(&part)) out += **shared;
    if (const auto* pipe = std::get_if<pipe_stream>(&part)) { // a long answer of another member
      ::fcntl(pipe->source.get(), F_SETFL, 0);
      out += TRY(read_all(pipe->source.get(), "the answer of a cluster member"));
    }
  }
  return out;
}

error error_of_response(int status, const std::string& message) {
  if (status == to_http(fault::busy))
    return {message.find("exists") != std::string::npos ? fault::already_exists : fault::busy, message};
  for (auto one :
       {fault::invalid, fault::forbidden, fault::not_found, fault::precondition, fault::too_large, fault::unavailable})
    if (to_http(one) == status) return {one, message};
  return {fault::backend_failed, message};
}

} // namespace

void local_api::open(entry_point serve) {
  std::lock_guard guard{state_->lock};
  if (!state_->is_closed) state_->serve = std::move(serve);
  state_->changed.notify_all();
}

void local_api::close() {
  {
    std::lock_guard guard{state_->lock};
    state_->is_closed = true;
    state_->serve = nullptr;
    state_->changed.notify_all();
  }
  std::promise<void> passed; // a request that the loop has begun to serve
  with_.io.post([&] { passed.set_value(); });
  passed.get_future().wait();
}

bool local_api::pause(std::chrono::milliseconds time) {
  std::unique_lock held{state_->lock};
  return !state_->changed.wait_for(held, time, [this] { return state_->is_closed; });
}

outcome<http_response> local_api::exchange(const header& head, const local_request& request) {
  auto http = std::make_shared<http_request>(http_request{.method = request.method, .target = request.target});
  if (!split_target(*http)) return fail(fault::invalid, "The URL " + request.target + " is malformed");
  if (!request.body.is_null()) http->body = dump_json(request.body);
  if (!request.etag.empty()) http->headers.emplace_back("If-Match", request.etag);
  if (!request.idempotency_key.empty()) http->headers.emplace_back("Idempotency-Key", request.idempotency_key);
  auto result = std::make_shared<std::optional<http_response>>();
  auto receive = [state = state_, result](http_response response) {
    std::lock_guard guard{state->lock};
    *result = std::move(response);
    state->changed.notify_all();
  };
  auto serve = [state = state_, &io = with_.io, http, receive, head, member = request.member] {
    std::unique_lock reading{state->lock};
    auto entry = state->serve;
    reading.unlock();
    if (entry) entry(std::move(*http), responder::into(io, receive), head, member);
  };
  std::unique_lock held{state_->lock};
  state_->changed.wait(held, [this] { return state_->serve || state_->is_closed; });
  if (!state_->is_closed) with_.io.post(serve);
  state_->changed.wait(held, [&] { return result->has_value() || state_->is_closed; });
  if (state_->is_closed) return api_closed();
  return std::move(**result);
}

outcome<local_reply> local_api::call(const header& head, const local_request& request) {
  auto response = TRY(exchange(head, request));
  auto reply = try_parse_json(TRY(whole_body(response)));
  if (!reply.is_object()) return fail(fault::unavailable, "The answer to " + request.target + " is incomplete");
  if (response.status >= 400) return tl::unexpected{error_of_response(response.status, reply.value("error", ""))};
  if (reply.value("type", "") != "async")
    return local_reply{std::move(reply["metadata"]), std::string{find_header(response.headers, "ETag")}};
  auto query = request.target.substr(std::min(request.target.find("?project="), request.target.size()));
  header waiter; // the caller may have lost the permission to see it
  auto ended = TRY(call(waiter, {"GET", reply.value("operation", "") + "/wait" + query.substr(0, query.find('&'))}));
  if (ended.metadata.value("status_code", 0) == 200) return ended;
  return fail(fault::wrong_state, ended.metadata.value("err", "The operation has failed"));
}

} // namespace troupe
