#include "gateway/browser_login.hpp"

#include "actors/access/certificates.hpp"
#include "gateway/oidc/login_pages.hpp"
#include "gateway/rest/browser.hpp"
#include "gateway/rest/request.hpp"
#include "gateway/trust/join_secret.hpp"
#include "gateway/trust/tls_listeners.hpp"

#include <nlohmann/json.hpp>

namespace troupe {
namespace {

constexpr std::string_view browser_cookie = "__Host-browser";
constexpr size_t login_bytes_max = 64 << 10;
const error foreign_page{fault::forbidden,
                         "Browser login and logout are allowed only from the server's own pages (Origin)"};

std::shared_ptr<const header> head_in_name_of(principal who) {
  auto head = std::make_shared<header>();
  head->who = std::move(who);
  head->project = "default";
  return head;
}

/// A browser that is told of a failure keeps what it had.
void set_on_success(const responder& answer, std::vector<std::string> cookies) {
  answer.before_sending([cookies = std::move(cookies)](http_response& response) {
    if (response.status != 200) return;
    for (auto& one : cookies) response.headers.emplace_back("Set-Cookie", one);
  });
}

outcome<std::string> secret_in_body(const rest_request& from) {
  if (from.http->body.size() > login_bytes_max) return fail(fault::too_large, "The request body is too large");
  auto body = json_body(from);
  if (!body) return tl::unexpected{body.error()};
  if (!body->contains("token") || !body->at("token").is_string())
    return fail(fault::invalid, "Field \"token\" must be a string");
  auto token = token_fields(body->at("token").get<std::string>());
  if (!token.contains("secret") || !token["secret"].is_string())
    return fail(fault::invalid, "The token is incomplete. `troupe config trust add --name NAME` prints one");
  return token["secret"].get<std::string>();
}

/// On a blocking thread.
void join_as_browser(const rest_request& from, const std::string& secret) {
  auto made = make_browser_credential();
  if (!made) return reply_error(from, made.error());
  set_on_success(from.answer, {strict_cookie(browser_cookie, made->cookie, browser_credential::seconds)});
  auto begun = [from](const outcome<operation_record>& record) {
    if (record || record.error().code != fault::forbidden) return reply_at_end(from, record, "");
    reply_error(from, {fault::forbidden, "The token is from another server, has been used, or has expired"});
  };
  if (is_token_of_identity(from.with().db.read(), secret))
    return ask<operation_record>(from, role::identities, begun, join_by_token{from.head, made->certificate, secret});
  // It asks for no type of trust, so that the trust password does not count.
  auto put = message<schema::CertificatePut>::make([&](auto p) { p.setCertificate(made->certificate); });
  ask<operation_record>(from, role::certificates, begun, join_by_secret{from.head, put, secret});
}

void remove_credential(rest_request from, const std::string& fingerprint, const snapshot& records) {
  auto who = from.head->who;
  who.username = fingerprint;
  from.head = head_in_name_of(std::move(who));
  if (records.get(table::certificates, fingerprint))
    return ask_sync(from, role::certificates, "",
                    change_certificate{change_certificate::verb::remove, from.head, fingerprint, {}, {}, {}});
  ask_sync(from, role::identities, "",
           change_identity{change_identity::verb::remove, from.head, identity_key("tls", fingerprint), {}, {}, {}, {}});
}

} // namespace

bool browser_login::serve(const std::shared_ptr<http_request>& request, const responder& answer) {
  bool in = request->path == "/browser/login";
  if (request->method != "POST" || (!in && request->path != "/browser/logout")) return false;
  answer.add_header("Cache-Control", "no-store");
  rest_request from{
      context_, request, answer, {}, head_in_name_of({"", "tls", request->peer.address, ~0u, trust::none})};
  in ? log_in(from) : log_out(from);
  return true;
}

bool browser_login::has_authority() const {
  auto own = context_.listeners.present().identity;
  return own && own->authority();
}

outcome<std::string> browser_login::secret_to_join_by(const rest_request& from) const {
  if (!is_from_own_page(*from.http)) return tl::unexpected{foreign_page};
  if (has_authority())
    return fail(fault::forbidden, "This server trusts only certificates signed by its CA (server.ca), so a token "
                                  "cannot be used: import such a certificate into the browser");
  if (caller_of(from.http->peer, context_.with.db.read()).who.level != trust::none)
    return fail(fault::already_exists,
                "This browser presents a trusted certificate, which takes precedence over a token");
  return secret_in_body(from);
}

void browser_login::log_in(const rest_request& from) const {
  auto secret = secret_to_join_by(from);
  if (!secret) return reply_error(from, secret.error());
  if (!context_.with.blocking.submit([from, secret = *secret] { join_as_browser(from, secret); }))
    reply_error(from, {fault::busy, "The server is overloaded; try again"});
}

void browser_login::log_out(const rest_request& from) {
  auto& request = *from.http;
  if (!request.header("Origin").empty() && !is_from_own_page(request)) return reply_error(from, foreign_page);
  oidc_.sessions().end(cookie_of(request, session_cookie));
  set_on_success(from.answer, {strict_cookie(browser_cookie, "", 0), strict_cookie(session_cookie, "", 0)});
  auto records = context_.with.db.read();
  auto proved = certificates_.proved_by(cookie_of(request, browser_cookie), records);
  proved ? remove_credential(from, proved->fingerprint, records) : reply_sync(from, "{}");
}

std::optional<caller> browser_login::caller_by_cookie(const http_request& request, const snapshot& records) {
  if (request.peer.address.empty() || request.peer.address == "@")
    return std::nullopt; // no browser is on a unix socket
  auto proved = certificates_.proved_by(cookie_of(request, browser_cookie), records);
  if (!proved || caller_of(request.peer, records).who.level != trust::none) return std::nullopt;
  http_peer as_if_shown;
  as_if_shown.address = request.peer.address;
  as_if_shown.shown = std::move(proved);
  as_if_shown.vouched = !has_authority();
  auto out = caller_of(as_if_shown, records);
  if (out.who.level == trust::none) return std::nullopt;
  connections_.note(out.who.username, request.peer.address);
  return out;
}

} // namespace troupe
