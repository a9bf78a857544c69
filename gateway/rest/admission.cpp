#include "gateway/rest/admission.hpp"

#include "gateway/apply/source_credentials.hpp"
#include "gateway/http/id_headers.hpp"
#include "gateway/rest/ids.hpp"
#include "gateway/rest/peer_inputs.hpp"
#include "messages/json_read.hpp"
#include "messages/json_text.hpp"
#include "runtime/base/sha256.hpp"

namespace troupe {
namespace {

constexpr std::string_view key_header = "Idempotency-Key";

// The digest is stored, so it must not depend on a registry's password.
std::string body_without_credentials(const std::string& body) {
  auto parsed = parse_json_text(body).value_or(nlohmann::json{});
  return take_credentials(parsed).empty() ? body : dump_json(parsed);
}

// All that can make a difference to what the request does.
std::string digest_of(const http_request& http) {
  sha256_sum sum;
  auto add = [&sum](std::string_view part) { sum.add(std::to_string(part.size()) + ':').add(part); };
  add(http.method);
  add(http.target);
  for (auto name : {"If-Match", "X-LXD-filename", "X-LXD-public", "X-LXD-properties", "X-LXD-fingerprint", "X-LXD-name",
                    "X-LXD-pool", "X-LXD-devices", "X-LXD-type"})
    add(http.header(name));
  for (auto name : {if_id_header, if_version_header, if_plan_header}) // stored digests must stay valid
    if (!http.header(name).empty()) add(http.header(name));
  add(body_without_credentials(http.body));
  if (http.spool) static_cast<void>(sum.add_file(http.spool.get(), "the body")); // its handler reports a read error
  return sum.hex();
}

void complete(rest_request& request) {
  auto head = std::make_shared<header>(*request.head);
  head->plan = is_true(request.http->parameter("plan"));
  if (auto key = request.http->header(key_header); !key.empty()) {
    head->request_id = key;
    head->request_digest = digest_of(*request.http);
  }
  request.head = std::move(head);
}

} // namespace

void admit(rest_request request, const route& row, std::function<void(const rest_request&)> then) {
  bool keyed = !request.http->header(key_header).empty(), plan = is_true(request.http->parameter("plan"));
  if (auto good = check_peer_inputs(*request.http); !good) return reply_error(request, good.error());
  if (auto good = read_binding(request, row); !good) return reply_error(request, good.error());
  if (row.method == "GET") add_id_headers(request);
  if (row.method == "GET" || row.method == "HEAD") return then(request);
  if (auto given = request.http->parameter("plan"); !plan && !given.empty() && given != "false" && given != "0")
    return reply_error(request,
                       {fault::invalid, "plan must be true or false"}); // a typing error must not change anything
  if (!keyed && !plan) return then(request);
  if (row.change == starts::other || (plan && row.change != starts::operation))
    return reply_error(request, {fault::unsupported, plan ? "This request cannot be planned"
                                                          : "This request cannot have an Idempotency-Key"});
  if (!request.http->spool || !keyed) {
    complete(request);
    return then(request);
  }
  bool taken = request.with().blocking.submit([request, then]() mutable {
    complete(request);
    then(request);
  });
  if (!taken) reply_error(request, {fault::busy, "The server is overloaded; try again"});
}

} // namespace troupe
