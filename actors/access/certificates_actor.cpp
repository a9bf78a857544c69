#include "actors/access/certificates.hpp"

#include "actors/access/certificate_change.hpp"
#include "actors/access/join_attempts.hpp"
#include "actors/access/trust_password.hpp"
#include "actors/config/server_keys.hpp"
#include "actors/messaging/commit.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/records/security_event.hpp"
#include "actors/records/versioned_ids.hpp"
#include "messages/far_time.hpp"
#include "messages/json.hpp"
#include "messages/json_text.hpp"
#include "messages/time.hpp"
#include "runtime/base/uuid.hpp"

#include <caf/event_based_actor.hpp>
#include <nlohmann/json.hpp>

namespace troupe {

struct token_expired { // INTERNAL
  std::string operation;
};

namespace {

constexpr size_t tokens_max = 1000;
constexpr size_t checks_max = 4; // passwords looked at at the same time, and waiting
constexpr size_t secret_bytes = 32;

struct token {
  std::string operation;
  message<schema::CertificatePut> makes;
  config_map project_ids; // by the names that they had when it was issued
};

struct trust_data {
  services& with;
  caf::event_based_actor* self;
  join_attempts attempts;
  std::map<std::string, token> tokens; // by the hash of their secret, which is kept nowhere
  size_t checks = 0;
};
using trust_ptr = std::shared_ptr<trust_data>;
using record_promise = sure_promise;

std::string hash_of(const std::string& secret) { return etag_of(secret); }

void record_event(const trust_ptr& me, message<schema::Event> event) {
  batch told;
  told.events.push_back(std::move(event));
  propose_quietly(me->self, me->with, told);
}

void begin(
    const trust_ptr& me, const change_certificate& request, record_promise promise,
    std::function<void(bool done)> then = [](bool) {}) {
  auto plan = plan_certificate(me->with.db.read(), request);
  if (!plan) {
    then(false);
    promise.deliver(plan.error());
    return;
  }
  auto begun = [promise, then](const outcome<operation_record>& record) {
    then(record.has_value());
    answer(promise, record);
  };
  ask<operation_record>(me->self, me->with.find(role::operations), begin_saga{*plan}, begun);
}

// ---- tokens

message<schema::CertificatePut> asked_for(const message<schema::CertificatesPost>& request) {
  return request.read([](schema::CertificatesPost::Reader post) {
    return message<schema::CertificatePut>::make([&](schema::CertificatePut::Builder put) {
      put.setName(post.getName());
      put.setType(post.getType().size() > 0 ? post.getType() : "client");
      put.setRestricted(post.getRestricted());
      put.setProjects(post.getProjects());
    });
  });
}

config_map project_ids_of(const snapshot& records, const message<schema::CertificatePut>& makes) {
  config_map out;
  for (const auto& name : makes.read([](auto put) { return to_vector(put.getProjects()); }))
    out[name] = id_of_record(records, {table::projects, name}).id;
  return out;
}

// As LXD's clients read it. The secret is put in for the one who asked, and nobody else.
std::string token_metadata(const issue_token& request, int64_t expires_at) {
  auto json = nlohmann::json{{"secret", listed_secret},
                             {"fingerprint", request.server_fingerprint},
                             {"addresses", request.addresses},
                             {"request", parse_json(to_json(asked_for(request.request)))}};
  if (expires_at) json["expiresAt"] = to_rfc3339(time_of_seconds(expires_at));
  return dump_json(json);
}

outcome<void> check_token(const trust_ptr& me, const issue_token& request) {
  if (me->tokens.size() >= tokens_max) return fail(fault::too_large, "There are 1000 tokens already; revoke some");
  return asked_for(request.request).read([&](auto put) -> outcome<void> {
    if (put.getName().size() == 0) return fail(fault::invalid, "A token needs the client's name");
    return check_certificate(me->with.db.read(), put);
  });
}

begin_live token_operation(const trust_ptr& me, const issue_token& request, int64_t expires_at) {
  auto head = std::make_shared<header>(*request.head);
  head->project.clear();
  begin_live live;
  live.type = schema::Operation::Class::TOKEN;
  live.owner = handle_of(me->self);
  live.kind = "certificate.token";
  live.description = "Executing operation";
  live.entity = "token//" + request.request.read([](auto post) { return text(post.getName()); });
  live.head = std::move(head);
  live.metadata = token_metadata(request, expires_at);
  return live;
}

answers<issued_token> issue(const trust_ptr& me, const issue_token& request) {
  if (auto good = check_token(me, request); !good) return good.error();
  auto expires_at =
      token_expiry(me->with.db.read(), request.request.read([](auto post) { return text(post.getExpiry()); }));
  if (!expires_at) return expires_at.error();
  auto promise = promise_of(me->self);
  auto secret = random_hex(secret_bytes);
  auto begun = [me, promise, secret, request, expires = *expires_at](const outcome<operation_record>& record) {
    if (!record) return promise.deliver(record.error());
    auto id = id_of(*record);
    auto makes = asked_for(request.request);
    me->tokens.insert_or_assign(hash_of(secret), token{id, makes, project_ids_of(me->with.db.read(), makes)});
    if (expires) send_later(me->self, std::chrono::nanoseconds{time_of_seconds(expires) - now_ns()}, token_expired{id});
    promise.deliver(issued_token{*record, secret});
  };
  ask<operation_record>(me->self, me->with.find(role::operations), token_operation(me, request, *expires_at), begun);
  return promise;
}

void forget_token(const trust_ptr& me, const std::string& operation) {
  std::erase_if(me->tokens, [&](auto& each) { return each.second.operation == operation; });
}

void expire(const trust_ptr& me, const std::string& operation) {
  forget_token(me, operation);
  send(me->self, me->with.find(role::operations),
       finish_live{operation, false, {fault::timed_out, "The token has expired"}, {}});
}

// ---- joining

change_certificate creation(const join_by_secret& request, const message<schema::CertificatePut>& makes) {
  auto certificate = request.body.read([](auto put) { return text(put.getCertificate()); });
  auto body = changed(makes, [&](schema::CertificatePut::Builder put) { put.setCertificate(certificate); });
  return {change_certificate::verb::create, request.head, {}, {}, body, {}};
}

/// A token is taken out before it is used: two at the same time must not both get in.
void redeem_token(const trust_ptr& me, const join_by_secret& request, const std::string& hash, record_promise promise) {
  auto used = std::move(me->tokens.extract(hash).mapped());
  begin(me, creation(request, used.makes), promise, [me, hash, used](bool done) {
    if (!done) return void(me->tokens.insert_or_assign(hash, used));
    send(me->self, me->with.find(role::operations), finish_live{used.operation, true, {}, {}});
    log().info("A token was used: {}", used.operation);
  });
}

error refuse(const trust_ptr& me, const header& head) {
  me->attempts.was_wrong(head.who.address, me->self->clock().now());
  record_event(
      me, security_event(head, "join-refused", schema::Event::Level::WARNING, "A wrong password or token was given"));
  return {fault::forbidden, "not authorized"};
}

outcome<void> check_may_try(const trust_ptr& me, const header& head) {
  if (me->attempts.may_try(head.who.address, me->self->clock().now())) return {};
  return fail(fault::busy, "Too many wrong passwords or tokens came from your address; try again in a minute");
}

void check_password(const trust_ptr& me, const check_trust_password& request,
                    const std::function<void(const outcome<void>&)>& then) {
  if (auto may = check_may_try(me, *request.head); !may) return then(may);
  if (me->checks >= checks_max) return then(fail(fault::busy, "Too many password checks are in progress; try again"));
  ++me->checks;
  auto stored = server_text(me->with.db.read(), "core.trust_password");
  on_blocking_thread(
      me->self, me->with,
      [stored, given = request.password]() -> outcome<bool> { return password_matches(given, stored); },
      [me, head = request.head, then](const outcome<bool>& good) {
        --me->checks;
        if (good && !*good) return then(tl::unexpected{refuse(me, *head)});
        then(good.map([](bool) {}));
      });
}

answers<operation_record> join(const trust_ptr& me, const join_by_secret& request) {
  if (request.secret == listed_secret)
    return error{fault::forbidden, "This token comes from list-tokens and has no secret. A token is shown only once; "
                                   "create a new one with \"config trust add\""};
  if (auto hash = hash_of(request.secret); me->tokens.contains(hash)) {
    for (const auto& [name, id] : me->tokens.at(hash).project_ids)
      if (!id.empty() && id != id_of_record(me->with.db.read(), {table::projects, name}).id)
        return error{fault::forbidden, "The token's project \"" + name + "\" was deleted or renamed"};
    auto promise = promise_of(me->self);
    redeem_token(me, request, hash, promise);
    return promise;
  }
  // A password gives what is asked for. Who asks for no type of trust, as a browser, gets in by a token alone.
  if (request.body.read([](auto put) { return put.getType().size() == 0; })) {
    auto may = check_may_try(me, *request.head);
    return may ? refuse(me, *request.head) : may.error();
  }
  auto promise = promise_of(me->self);
  check_password(me, {request.head, request.secret}, [me, request, promise](const outcome<void>& good) {
    good ? begin(me, creation(request, request.body), promise) : promise.deliver(good.error());
  });
  return promise;
}

} // namespace

caf::behavior certificates(caf::event_based_actor* self, services& with) {
  auto me = std::make_shared<trust_data>(trust_data{with, self, {}, {}});
  return handlers{
      [](const resume& work) { work.run(); },
      [me](const change_certificate& request) -> answers<operation_record> {
        auto promise = promise_of(me->self);
        begin(me, request, promise);
        return promise;
      },
      [me](const join_by_secret& request) { return join(me, request); },
      [me](const check_trust_password& request) -> sure_promise {
        auto promise = promise_of(me->self);
        check_password(me, request, [promise](const outcome<void>& good) { answer(promise, good); });
        return promise;
      },
      [me](const issue_token& request) { return issue(me, request); },
      [me](const operation_ended& last) { forget_token(me, last.id()); },
      [me](const token_expired& old) { expire(me, old.operation); },
  };
}

} // namespace troupe
