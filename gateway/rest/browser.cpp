#include "gateway/rest/browser.hpp"

#include "actors/config/server_keys.hpp"
#include "gateway/http/http_parser.hpp"
#include "gateway/trust/tls_listeners.hpp"
#include "runtime/listen_address.hpp"

#include <algorithm>

namespace troupe {
namespace {

constexpr std::pair<std::string_view, std::string_view> cors_headers[] = {
    {"core.https_allowed_methods", "Access-Control-Allow-Methods"},
    {"core.https_allowed_headers", "Access-Control-Allow-Headers"},
};

bool is_own_name(std::string_view authority, const tls_identity* own) {
  auto name = host_of(authority);
  if (is_ip(name) || same_text(name, "localhost")) return true;
  return own && std::any_of(own->own().dns_names.begin(), own->own().dns_names.end(),
                            [&](auto& each) { return same_text(each, name); });
}

} // namespace

bool is_from_own_page(const http_request& request) {
  auto origin = request.header("Origin");
  for (std::string_view scheme : {"https://", "wss://"}) // some websocket clients name the latter
    if (origin.starts_with(scheme) && same_text(origin.substr(scheme.size()), request.header("Host"))) return true;
  return false;
}

outcome<void> judge_origin(const http_request& request, const snapshot& records, const tls_listeners& listeners,
                           bool any_name) {
  auto origin = request.header("Origin");
  // A page's own GET has no Origin, but a browser marks all its requests with Sec-Fetch-Site.
  bool is_own_get = origin.empty() && !request.header("Sec-Fetch-Site").empty();
  if ((origin.empty() && !is_own_get) || request.peer.address.empty()) return {};
  auto own_origin = "https://" + std::string{request.header("Host")};
  if (is_own_get) origin = own_origin;
  auto allowed = server_text(records, "core.https_allowed_origin");
  if (allowed == "*" || (!allowed.empty() && origin == allowed)) return {};
  if (!is_own_get && !is_from_own_page(request))
    return fail(fault::forbidden, "Requests from this origin are not allowed; core.https_allowed_origin can name it. A "
                                  "reverse proxy must pass on the browser's Host header");
  if (any_name || is_own_name(request.header("Host"), listeners.present().identity.get())) return {};
  return fail(fault::forbidden, "Requests from this origin are not allowed, as its name is not in the server's "
                                "certificate: use the server's IP address, or set core.https_allowed_origin to it");
}

void keep_from_running(const http_request& request, const responder& answer) {
  // No browser reaches the unix socket but through a relay; its other clients pay nothing.
  bool may_be_browser = !request.peer.address.empty() || request.header("User-Agent").starts_with("Mozilla/") ||
                        !request.header("Via").empty();
  if (!may_be_browser) return;
  answer.before_sending([](http_response& response) {
    constexpr std::string_view no_guessing = "X-Content-Type-Options";
    if (std::ranges::none_of(response.headers, [&](auto& each) { return same_text(each.first, no_guessing); }))
      response.headers.emplace_back(no_guessing, "nosniff");
    response.headers.emplace_back("Content-Security-Policy", "sandbox; frame-ancestors 'none'");
  });
}

void allow_origin(const http_request& request, const snapshot& records, const responder& answer) {
  if (request.header("Origin").empty()) return;
  auto allowed = server_text(records, "core.https_allowed_origin");
  if (allowed.empty()) return;
  answer.add_header("Access-Control-Allow-Origin", allowed);
  for (auto& [key, name] : cors_headers)
    if (auto value = server_text(records, key); !value.empty()) answer.add_header(std::string{name}, value);
  if (server_flag(records, "core.https_allowed_credentials"))
    answer.add_header("Access-Control-Allow-Credentials", "true"); // the header knows no other word
}

} // namespace troupe
