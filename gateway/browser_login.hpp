#pragma once

#include "gateway/trust/browser_credential.hpp"
#include "gateway/trust/cookie_connections.hpp"
#include "gateway/trust/door_context.hpp"
#include "gateway/trust/trust.hpp"

#include <optional>

namespace troupe {

class oidc_gate;
struct rest_request;

/// Browsers that bring a token in place of a certificate: POST /browser/login and /browser/logout, which are no part of
/// the API, and who a cookie says that they are. On the io loop's thread, except where said.
class browser_login {
public:
  browser_login(door_context& context, oidc_gate& oidc)
      : context_{context}, oidc_{oidc}, connections_{context.with, context.listeners} {}

  /// True: it is one of the two, and is answered, or will be.
  bool serve(const std::shared_ptr<http_request>& request, const responder& answer);

  /// Nothing: it has no such cookie that counts, or shows a trusted certificate, which goes first.
  std::optional<caller> caller_by_cookie(const http_request& request, const snapshot& records);

  /// Ends the connections that his cookie came by. Not on the loop's thread.
  void cut(const std::string& user) { connections_.cut(user); }

private:
  bool has_authority() const;
  outcome<std::string> secret_to_join_by(const rest_request& from) const;
  void log_in(const rest_request& from) const;
  void log_out(const rest_request& from);

  door_context& context_;
  oidc_gate& oidc_;
  browser_certificates certificates_;
  cookie_connections connections_;
};

} // namespace troupe
