#include "gateway/views/certificate_access.hpp"

#include "gateway/bus/check.hpp"
#include "gateway/bus/methods.hpp"
#include "gateway/bus/page.hpp"
#include "gateway/trust/tls_listeners.hpp"
#include "messages/json_read.hpp"
#include "messages/json_text.hpp"

#include <kj/encoding.h>
#include <nlohmann/json.hpp>

namespace troupe::on_bus {
namespace {

using certificate_verb = change_certificate::verb;

void fill_view(bus::CertificateView::Builder out, schema::Certificate::Reader from) {
  copy_shown(from, out.initSpec());
}

// REST takes anybody there, for those who bring a secret.
void require_all_rights(const call_ptr& c) {
  if (c->at.head->who.level != trust::full) refuse(fault::forbidden, "not authorized");
}

std::string fingerprint_of(const call_ptr& c) {
  return value_of(named_certificate(c->at.head->who, c->with().db.read(), c->at.name()));
}

// What `lxc remote add` takes.
std::string token_text(const issued_token& issued) {
  auto told = value_of(issued.record.read([](auto op) { return parse_json_text(view(op.getMetadata())); }));
  nlohmann::json token{{"client_name", told["request"].value("name", "")},
                       {"fingerprint", told.value("fingerprint", "")},
                       {"addresses", told.value("addresses", nlohmann::json::array())},
                       {"secret", issued.secret},
                       {"expires_at", told.value("expiresAt", "0001-01-01T00:00:00Z")}};
  auto text = dump_json(token);
  return kj::encodeBase64(kj::StringPtr{text.c_str(), text.size()}.asBytes()).cStr();
}

} // namespace

kj::Promise<void> list_certificates(const call_ptr& c) {
  return reply_page<bus::Certificates::ListResults, schema::Certificate>(
      c, c->params<bus::Page>(), table::certificates, "",
      [](auto out, const snapshot&, schema::Certificate::Reader from) { fill_view(out, from); },
      [head = c->at.head](std::string_view fingerprint) { return may_see_certificate(head->who, fingerprint); });
}

kj::Promise<void> view_certificate(const call_ptr& c) {
  auto record = load<schema::Certificate>(c->with().db.read(), table::certificates, fingerprint_of(c));
  if (!record) refuse(fault::not_found, "Certificate not found");
  auto results = c->results<bus::CertificateView>();
  record->read([&](auto from) { fill_view(results, from); });
  results.setEtag(etag_of(record->bytes()));
  return kj::READY_NOW;
}

kj::Promise<void> create_certificate(const call_ptr& c) {
  require_all_rights(c);
  auto post = c->params<schema::CertificatesPost>();
  auto given = value_of(decode_certificate(view(post.getCertificate())));
  return begin(c, c->at.below(given.fingerprint), role::certificates,
               change_certificate{certificate_verb::create, c->at.head, {}, {}, put_of(post, to_pem(given)), {}});
}

// The server's identity may have to be made first: files and keys are for a blocking thread.
kj::Promise<void> invite_by_certificate(const call_ptr& c) {
  require_all_rights(c);
  auto& listeners = c->at.of->context.listeners;
  return on_blocking_thread(c->at, [&listeners] { return listeners.identity(); })
      .then([c, &listeners](std::shared_ptr<const tls_identity>&& identity) {
        auto addresses = reachable_at(listeners.present().https);
        if (addresses.empty())
          refuse(fault::invalid,
                 "A token cannot be used while the server listens on no network address; set core.https_address");
        auto post = copy_of<schema::CertificatesPost>(c->params<schema::CertificatesPost>());
        return ask<issued_token>(c->at, role::certificates,
                                 issue_token{c->at.head, post, identity->own().fingerprint, addresses});
      })
      .then([c](issued_token&& issued) {
        c->results<bus::Certificates::InviteResults>().setToken(token_text(issued));
        reply_operation(c, issued.record, std::nullopt);
      });
}

kj::Promise<void> update_certificate(const call_ptr& c) {
  auto params = c->params<bus::Certificate::UpdateParams>();
  return begin(c, std::nullopt, role::certificates,
               change_certificate{params.hasGiven() ? certificate_verb::patch : certificate_verb::update, c->at.head,
                                  fingerprint_of(c), text(params.getEtag()),
                                  copy_of<schema::CertificatePut>(params.getBody()), to_vector(params.getGiven())});
}

kj::Promise<void> delete_certificate_(const call_ptr& c) {
  return begin(c, std::nullopt, role::certificates,
               change_certificate{certificate_verb::remove, c->at.head, fingerprint_of(c), {}, {}, {}});
}

} // namespace troupe::on_bus
