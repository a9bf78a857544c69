#include "actors/access/identities.hpp"

#include "actors/cluster/invitations.hpp"
#include "gateway/rest/cluster/routes.hpp"
#include "gateway/rest/request.hpp"
#include "gateway/rest/routes.hpp"
#include "gateway/trust/join_secret.hpp"
#include "gateway/trust/tls_listeners.hpp"
#include "gateway/views/certificate_access.hpp"
#include "gateway/views/json_lists.hpp"
#include "messages/json_text.hpp"

#include <nlohmann/json.hpp>

namespace troupe {
namespace {

using certificate_verb = change_certificate::verb;

bool is_admin(const rest_request& from) { return from.head->who.level == trust::full; }

void change(const rest_request& from, certificate_verb what) {
  auto found = named_certificate(from.head->who, from.with().db.read(), from.parameter(0));
  if (!found) return reply_error(from, found.error());
  auto body = body_of<schema::CertificatePut>(from);
  if (!body) return reply_error(from, body.error());
  auto given = given_fields(from);
  if (!given) return reply_error(from, given.error());
  ask_sync(from, role::certificates, "", change_certificate{what, from.head, *found, from.etag(), *body, *given});
}

// The certificate that is meant: the one in the body, else the one that the connection has shown. A stranger has to
// show the one he wants trusted: it proves that he holds its key.
outcome<std::string> meant_certificate(const rest_request& from, schema::CertificatesPost::Reader post) {
  auto& shown = from.http->peer.shown;
  if (post.getCertificate().size() == 0) {
    if (!shown)
      return fail(fault::invalid, "No client certificate was given in the request or presented by the connection");
    return to_pem(*shown);
  }
  auto given = decode_certificate(view(post.getCertificate()));
  if (!given) return tl::unexpected{given.error()};
  if (!is_admin(from) && (!shown || shown->fingerprint != given->fingerprint))
    return fail(fault::invalid, "The certificate to be trusted must be the one that the connection presents");
  return to_pem(*given);
}

std::string location_of(const std::string& pem) {
  auto parsed = parse_certificate(pem);
  return "/1.0/certificates/" + (parsed ? parsed->fingerprint : std::string{});
}

void issue(const rest_request& from, const message<schema::CertificatesPost>& post,
           const std::shared_ptr<const tls_identity>& identity) {
  auto addresses = reachable_at(from.context.listeners.present().https);
  if (addresses.empty())
    return reply_error(
        from, {fault::invalid,
               "A token cannot be used while the server listens on no network address; set core.https_address"});
  ask<issued_token>(
      from, role::certificates,
      [from](const outcome<issued_token>& token) {
        if (!token) return reply_error(from, token.error());
        reply_operation(from, token->record, dump_json(nlohmann::json{{"secret", token->secret}}));
      },
      issue_token{from.head, post, identity->own().fingerprint, addresses});
}

// The identity may have to be made first: files and keys are for a blocking thread.
void issue_token_for(const rest_request& from, const message<schema::CertificatesPost>& post) {
  if (!is_admin(from)) return reply_error(from, {fault::forbidden, "not authorized"});
  bool taken = from.with().blocking.submit([from, post] {
    auto identity = from.context.listeners.identity();
    if (!identity) return reply_error(from, identity.error());
    issue(from, post, *identity);
  });
  if (!taken) reply_error(from, {fault::busy, "The server is overloaded; try again"});
}

// LXD's clients of 5.0 bring the whole token as the password, later ones in a field of its own.
std::string secret_of(schema::CertificatesPost::Reader post) {
  auto given = text(post.getPassword().size() > 0 ? post.getPassword() : post.getTrustToken());
  return join_secret(std::move(given));
}

// `lxd init` does not show the certificate here. The server proves that it has the key when it joins.
void introduce_server(const rest_request& from, schema::CertificatesPost::Reader post) {
  auto given = decode_certificate(view(post.getCertificate()));
  if (!given) return reply_error(from, given.error());
  auto introduce = [from, secret = secret_of(post), fingerprint = given->fingerprint](const outcome<void>& good) {
    if (!good) return reply_error(from, good.error());
    reply_after_change(from, [secret, fingerprint](const snapshot& records) {
      return plan_introduction(records, secret, fingerprint);
    });
  };
  management_for(from).accept_password(secret_of(post), text(post.getName()), given->fingerprint, introduce);
}

void add(const rest_request& from, schema::CertificatesPost::Reader post) {
  if (!is_admin(from) && from.head->who.level != trust::none)
    return reply_error(from, {fault::forbidden, "not authorized"});
  auto secret = secret_of(post);
  if (!is_admin(from) && secret.empty()) return reply_error(from, {fault::forbidden, "not authorized"});
  if (!is_admin(from) && view(post.getType()) == "server" && is_clustered(from.with().db.read()))
    return introduce_server(from, post);
  if (!is_admin(from) && !from.http->peer.vouched)
    return reply_error(from, {fault::forbidden, "The certificate is not signed by the server's CA, or is revoked"});
  auto certificate = meant_certificate(from, post);
  if (!certificate) return reply_error(from, certificate.error());
  auto put = put_of(post, *certificate);
  if (is_admin(from))
    ask_sync(from, role::certificates, location_of(*certificate),
             change_certificate{certificate_verb::create, from.head, {}, {}, put, {}});
  else if (is_token_of_identity(from.with().db.read(), secret)) // an older client, which knows of no identities
    ask_sync(from, role::identities, location_of(*certificate), join_by_token{from.head, *certificate, secret});
  else
    ask_sync(from, role::certificates, location_of(*certificate), join_by_secret{from.head, put, secret});
}

} // namespace

void get_certificates(const rest_request& from) {
  auto records = from.with().db.read();
  json_list list;
  records.scan(table::certificates, "", [&](std::string_view fingerprint, std::string_view bytes) {
    if (!may_see_certificate(from.head->who, fingerprint)) return true;
    if (from.recursion() == 0)
      list.url("/1.0/certificates/", fingerprint);
    else
      list.next() += to_json(certificate_record::from_bytes(bytes));
    return true;
  });
  reply_sync(from, std::move(list).take());
}

void get_certificate(const rest_request& from) {
  auto records = from.with().db.read();
  auto found = named_certificate(from.head->who, records, from.parameter(0));
  if (!found) return reply_error(from, found.error());
  auto record = load<schema::Certificate>(records, table::certificates, *found);
  reply_sync(from, to_json(*record), etag_of(record->bytes()));
}

void post_certificates(const rest_request& from) {
  auto post = body_of<schema::CertificatesPost>(from);
  if (!post) return reply_error(from, post.error());
  if (post->read([](auto p) { return p.getToken(); })) return issue_token_for(from, *post);
  post->read([&](auto p) { add(from, p); });
}

void put_certificate(const rest_request& from) { change(from, certificate_verb::update); }
void patch_certificate(const rest_request& from) { change(from, certificate_verb::patch); }

void delete_certificate(const rest_request& from) {
  auto found = named_certificate(from.head->who, from.with().db.read(), from.parameter(0));
  if (!found && found.error().code == fault::not_found && !from.head->request_id.empty())
    found = from.parameter(0); // this may repeat the request that has deleted it
  if (!found) return reply_error(from, found.error());
  ask_sync(from, role::certificates, "", change_certificate{certificate_verb::remove, from.head, *found, {}, {}, {}});
}

} // namespace troupe
