#include "cli/remote/oidc_provider.hpp"

#include "cli/base/fields.hpp"
#include "cli/base/interrupt.hpp"
#include "cli/list/text.hpp"
#include "cli/remote/remote.hpp"
#include "messages/json_read.hpp"
#include "messages/try.hpp"

#include <chrono>
#include <iostream>
#include <poll.h>

namespace troupe {

using nlohmann::json;

namespace {

constexpr int provider_timeout_ms = 30'000;
constexpr long usual_poll_seconds = 5, usual_code_seconds = 600;

using form_fields = std::vector<std::pair<std::string, std::string>>;

/// A GET, or a POST of `form`. OAuth's errors are objects too, with the member "error".
outcome<json> ask_provider(const std::string& url, const form_fields& form, const interrupt* stop) {
  constexpr std::string_view scheme = "https://";
  if (!url.starts_with(scheme) || std::ranges::any_of(url, [](unsigned char c) { return c <= ' '; }))
    return fail(fault::unsupported, "The identity provider has no valid https:// URL for this step: \"" + url + '"');
  auto path = url.find('/', scheme.size());
  http_call call{.target = path == url.npos ? "/" : url.substr(path), .timeout_ms = provider_timeout_ms};
  call.headers.emplace_back("Accept", "application/json");
  std::string body;
  for (auto& [name, value] : form)
    if (!value.empty()) body += (body.empty() ? "" : "&") + name + '=' + percent_encoded(value);
  if (!form.empty()) {
    call.method = "POST";
    call.headers.emplace_back("Content-Type", "application/x-www-form-urlencoded");
    call.body.emplace_back(body);
  }
  http_client provider{https_endpoint(url), stop};
  auto reply = TRY(provider.send(call));
  auto object = parse_json_text(reply.body).value_or(json{});
  if (!object.is_object() || (reply.status != 200 && !object.contains("error")))
    return fail(fault::backend_failed,
                "The identity provider answered " + url + " with status " + std::to_string(reply.status));
  return object;
}

outcome<json> discover_provider(const std::string& issuer, const interrupt* stop) {
  auto base = issuer.ends_with('/') ? issuer : issuer + '/';
  auto found = TRY(ask_provider(base + ".well-known/openid-configuration", {}, stop));
  if (text_of(found, "issuer") != issuer)
    return fail(fault::forbidden, "The identity provider at " + issuer + " names another issuer");
  return found;
}

outcome<json> unless_refused(json answer, const char* wanted) {
  if (!text_of(answer, wanted).empty()) return answer;
  auto why = text_of(answer, "error_description");
  return fail(fault::forbidden,
              "The identity provider refused the login: " + text_of(answer, "error") + (why.empty() ? "" : ": " + why));
}

long seconds_in(const json& object, const char* key, long fallback) {
  auto at = object.find(key);
  return at != object.end() && at->is_number() ? std::clamp(at->get<long>(), 1L, 3600L) : fallback;
}

} // namespace

login_hints login_hints_of(const http_reply& refusal) {
  auto header = [&](const char* name) {
    auto at = refusal.headers.find(name);
    return at == refusal.headers.end() ? std::string{} : at->second;
  };
  auto scopes = listed({{"all", parse_json_text(header("x-lxd-oidc-scopes")).value_or(json{})}}, "all", " ");
  if (scopes.empty()) scopes = trimmed("openid email offline_access profile " + header("x-lxd-oidc-groups-claim"));
  return {header("x-lxd-oidc-issuer"), header("x-lxd-oidc-clientid"), header("x-lxd-oidc-audience"), scopes};
}

outcome<json> log_in_by_device_flow(const login_hints& at, const interrupt* stop) {
  auto provider = TRY(discover_provider(at.issuer, stop));
  auto start = text_of(provider, "device_authorization_endpoint");
  if (start.empty()) return fail(fault::unsupported, "The identity provider " + at.issuer + " has no device flow");
  form_fields request{{"client_id", at.client}, {"scope", at.scopes}, {"audience", at.audience}};
  auto code = TRY(unless_refused(TRY(ask_provider(start, request, stop)), "device_code"));
  auto url =
      text_of(code, code.contains("verification_uri_complete") ? "verification_uri_complete" : "verification_uri");
  std::cerr << "To log in, open this URL in a browser and confirm the code.\nURL: " << printable(url)
            << "\nCode: " << printable(text_of(code, "user_code")) << std::endl;
  form_fields question{{"grant_type", "urn:ietf:params:oauth:grant-type:device_code"},
                       {"device_code", text_of(code, "device_code")},
                       {"client_id", at.client}};
  auto interval = seconds_in(code, "interval", usual_poll_seconds);
  for (auto left = seconds_in(code, "expires_in", usual_code_seconds); left > 0; left -= interval) {
    TRY(wait_for(-1, POLLIN, static_cast<int>(interval * 1000), stop)); // the RFC prescribes polling
    auto answer = TRY(ask_provider(text_of(provider, "token_endpoint"), question, stop));
    auto state = text_of(answer, "error");
    if (state == "slow_down") interval += usual_poll_seconds;
    if (state != "slow_down" && state != "authorization_pending") return unless_refused(answer, "access_token");
  }
  return fail(fault::timed_out, "The login code has expired");
}

outcome<json> refresh_tokens(const login_hints& at, const std::string& refresh_token, const interrupt* stop) {
  auto provider = TRY(discover_provider(at.issuer, stop));
  form_fields request{{"grant_type", "refresh_token"}, {"refresh_token", refresh_token}, {"client_id", at.client}};
  return unless_refused(TRY(ask_provider(text_of(provider, "token_endpoint"), request, stop)), "access_token");
}

} // namespace troupe
