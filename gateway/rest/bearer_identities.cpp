#include "gateway/rest/bearer_identities.hpp"

#include "gateway/views/identity_access.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"

namespace troupe {

void post_bearer_identities(const rest_request& from) {
  auto record = body_of<schema::IdentitiesBearerPost>(from).and_then(
      [](const auto& post) { return post.read(bearer_identity_of); });
  if (!record) return reply_error(from, record.error());
  ask_sync(from, role::identities, url_of({"identity", {}, key_of_identity(*record)}),
           change_identity{.head = from.head, .record = *record});
}

void post_bearer_token(const rest_request& from) {
  auto issue_token = [from]() -> outcome<void> {
    auto expiry = TRY(body_of<schema::IdentityBearerTokenPost>(from)).read([](auto p) { return text(p.getExpiry()); });
    auto issue = TRY(plan_bearer_token(from.head, from.with(), from.context.listeners, from.parameters, expiry));
    run_through(role::rest_door, from.with(), role::identities, issue.change, [from, issue](const outcome<void>& done) {
      done ? reply_sync(from, dump_json(nlohmann::json{{"token", issue.token}})) : reply_error(from, done.error());
    });
    return {};
  };
  bool taken = from.with().blocking.submit([from, issue_token] {
    if (auto begun = issue_token(); !begun) reply_error(from, begun.error());
  });
  if (!taken) reply_error(from, {fault::busy, "The server is overloaded; try again"});
}

void delete_bearer_token(const rest_request& from) {
  bool taken = from.with().blocking.submit([from] {
    auto issue = plan_bearer_token(from.head, from.with(), from.context.listeners, from.parameters, std::nullopt);
    issue ? ask_sync(from, role::identities, "", issue->change) : reply_error(from, issue.error());
  });
  if (!taken) reply_error(from, {fault::busy, "The server is overloaded; try again"});
}

} // namespace troupe
