#include "gateway/bus/ask.hpp"
#include "gateway/bus/methods.hpp"
#include "gateway/views/identity_access.hpp"

namespace troupe::on_bus {

kj::Promise<void> create_bearer(const call_ptr& c) {
  auto record = value_of(bearer_identity_of(c->params<schema::IdentitiesBearerPost>()));
  auto created = c->at.below("bearer").below(record.read([](auto i) { return text(i.getId()); }));
  return begin(c, created, role::identities, change_identity{.head = c->at.head, .record = record});
}

kj::Promise<void> issue_bearer_token(const call_ptr& c) {
  auto work = [&context = c->at.of->context, head = c->at.head, names = c->at.names,
               expiry = text(c->params<schema::IdentityBearerTokenPost>().getExpiry())] {
    return plan_bearer_token(head, context.with, context.listeners, names, expiry);
  };
  auto commit = [&with = c->at.with()](token_issue&& issue) {
    return answered_by<std::string>([&](auto answer) {
      run_through(role::bus_door, with, role::identities, issue.change,
                  [answer, issue](const outcome<void>& done) { answer(done.map([&] { return issue.token; })); });
    });
  };
  return on_blocking_thread(c->at, work).then(kj::mv(commit)).then([c](std::string&& token) {
    reply(c, message<schema::IdentityBearerToken>::make([&](auto out) { out.setToken(token); }));
  });
}

kj::Promise<void> revoke_bearer_token(const call_ptr& c) {
  auto work = [&context = c->at.of->context, head = c->at.head, names = c->at.names] {
    return plan_bearer_token(head, context.with, context.listeners, names, std::nullopt);
  };
  return on_blocking_thread(c->at, work).then([c](token_issue&& issue) {
    return begin(c, std::nullopt, role::identities, std::move(issue.change));
  });
}

kj::Promise<void> refuse_second_login(const call_ptr&) {
  refuse(fault::wrong_state, "This session has a user already; a token is for a TLS client without a certificate");
}

} // namespace troupe::on_bus
