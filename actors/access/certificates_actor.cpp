#include "actors/access/certificates.hpp"

#include "actors/access/certificate_change.hpp"
#include "actors/access/join_attempts.hpp"
#include "actors/access/trust_password.hpp"
#include "actors/config/server_keys.hpp"
#include "actors/messaging/actor_state.hpp"
#include "actors/messaging/fiber_requests.hpp"
#include "actors/operations/helper_steps.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/records/security_event.hpp"
#include "actors/records/versioned_ids.hpp"
#include "messages/far_time.hpp"
#include "messages/json.hpp"
#include "messages/json_text.hpp"
#include "messages/time.hpp"
#include "messages/try.hpp"
#include "runtime/base/uuid.hpp"

#include <caf/event_based_actor.hpp>
#include <nlohmann/json.hpp>

namespace troupe {
namespace {

constexpr size_t tokens_max = 1000;
constexpr size_t checks_max = 4; // passwords looked at at the same time, and waiting
constexpr size_t secret_bytes = 32;

struct token {
  std::string operation;
  message<schema::CertificatePut> makes;
  config_map project_ids; // by the names that they had when it was issued
};

std::string hash_of(const std::string& secret) { return etag_of(secret); }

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

begin_live token_operation(caf::event_based_actor* owner, const issue_token& request, int64_t expires_at) {
  auto head = std::make_shared<header>(*request.head);
  head->project.clear();
  begin_live live;
  live.type = schema::Operation::Class::TOKEN;
  live.owner = handle_of(owner);
  live.kind = "certificate.token";
  live.description = "Executing operation";
  live.entity = "token//" + request.request.read([](auto post) { return text(post.getName()); });
  live.head = std::move(head);
  live.metadata = token_metadata(request, expires_at);
  return live;
}

change_certificate creation(const join_by_secret& request, const message<schema::CertificatePut>& makes) {
  auto certificate = request.body.read([](auto put) { return text(put.getCertificate()); });
  auto body = changed(makes, [&](schema::CertificatePut::Builder put) { put.setCertificate(certificate); });
  return {change_certificate::verb::create, request.head, {}, {}, body, {}};
}

class certificates_actor {
public:
  certificates_actor(caf::event_based_actor* self, services& with) : self_{self}, with_{with}, fibers_{self} {}

  handlers messages() {
    return handlers{
        [this](const change_certificate& request) {
          return fibers_.reply_with([this, request] { return begin_change(request); });
        },
        [this](const join_by_secret& request) { return fibers_.reply_with([this, request] { return join(request); }); },
        [this](const check_trust_password& request) {
          return fibers_.reply_with([this, request] { return check_password(*request.head, request.password); });
        },
        [this](const issue_token& request) { return fibers_.reply_with([this, request] { return issue(request); }); },
        [this](const operation_ended& ended) { forget_token(ended.id()); },
        [](const resume& continuation) { continuation.run(); },
    };
  }

private:
  outcome<operation_record> begin_change(const change_certificate& request) {
    const auto plan = TRY(plan_certificate(with_.db.read(), request));
    return begin_operation(self_, with_, plan);
  }

  // ---- tokens

  outcome<issued_token> issue(const issue_token& request) {
    if (tokens_.size() >= tokens_max) return fail(fault::too_large, "There are 1000 tokens already; revoke some");
    const auto certificate = asked_for(request.request);
    if (certificate.view()->getName().size() == 0) return fail(fault::invalid, "A token needs the client's name");
    TRY(check_certificate(with_.db.read(), *certificate.view()));
    const auto expires_at = TRY(token_expiry(with_.db.read(), text(request.request.view()->getExpiry())));
    const auto record = TRY(await_reply<operation_record>(self_, with_.find(role::operations),
                                                          token_operation(self_, request, expires_at)));

    const auto operation = id_of(record);
    const auto secret = random_hex(secret_bytes);
    tokens_.insert_or_assign(hash_of(secret),
                             token{operation, certificate, project_ids_of(with_.db.read(), certificate)});
    if (expires_at != 0)
      fibers_.start_after(std::chrono::nanoseconds{time_of_seconds(expires_at) - now_ns()},
                          [this, operation] { expire(operation); });
    return issued_token{record, secret};
  }

  void forget_token(const std::string& operation) {
    std::erase_if(tokens_, [&](const auto& entry) { return entry.second.operation == operation; });
  }

  void expire(const std::string& operation) {
    forget_token(operation);
    send(self_, with_.find(role::operations), finish_live{operation, fail(fault::timed_out, "The token has expired")});
  }

  // ---- joining

  outcome<operation_record> join(const join_by_secret& request) {
    if (request.secret == listed_secret)
      return fail(fault::forbidden, "This token comes from list-tokens and has no secret. A token is shown only once; "
                                    "create a new one with \"config trust add\"");
    if (const auto hash = hash_of(request.secret); tokens_.contains(hash)) return redeem_token(request, hash);
    // A password grants the requested type of trust. A client that requests none, as a browser, needs a token.
    if (request.body.view()->getType().size() == 0) {
      TRY(check_may_try(*request.head));
      return refuse(*request.head);
    }
    TRY(check_password(*request.head, request.secret));
    return begin_change(creation(request, request.body));
  }

  outcome<operation_record> redeem_token(const join_by_secret& request, const std::string& hash) {
    for (const auto& [name, id] : tokens_.at(hash).project_ids)
      if (!id.empty() && id != id_of_record(with_.db.read(), {table::projects, name}).id)
        return fail(fault::forbidden, "The token's project \"" + name + "\" was deleted or renamed");

    auto used = tokens_.extract(hash); // so that a second client cannot use it during the wait
    auto begun = begin_change(creation(request, used.mapped().makes));
    if (!begun) {
      tokens_.insert(std::move(used));
      return begun;
    }
    send(self_, with_.find(role::operations), finish_live{used.mapped().operation, outcome<void>{}});
    log().info("A token was used: {}", used.mapped().operation);
    return begun;
  }

  outcome<void> check_password(const header& head, const std::string& password) {
    TRY(check_may_try(head));
    if (running_checks_ >= checks_max) return fail(fault::busy, "Too many password checks are in progress; try again");
    const auto stored = server_text(with_.db.read(), "core.trust_password");
    ++running_checks_;
    const auto matches =
        run_blocking(with_.blocking, [&]() -> outcome<bool> { return password_matches(password, stored); });
    --running_checks_;
    if (!TRY(matches)) return refuse(head);
    return {};
  }

  outcome<void> check_may_try(const header& head) {
    if (attempts_.may_try(head.who.address, self_->clock().now())) return {};
    return fail(fault::busy, "Too many wrong passwords or tokens came from your address; try again in a minute");
  }

  tl::unexpected<error> refuse(const header& head) {
    attempts_.was_wrong(head.who.address, self_->clock().now());
    const auto event =
        security_event(head, "join-refused", schema::Event::Level::WARNING, "A wrong password or token was given");
    propose_quietly(self_, with_, {.events = {event}});
    return fail(fault::forbidden, "not authorized");
  }

  caf::event_based_actor* const self_;
  services& with_;
  join_attempts attempts_;
  std::map<std::string, token> tokens_; // by the hash of their secret, which is kept nowhere
  size_t running_checks_ = 0;
  actor_fibers fibers_;
};

} // namespace

caf::behavior certificates(caf::event_based_actor* self, services& with) {
  return make_actor_state<certificates_actor>(self, with).messages();
}

} // namespace troupe
