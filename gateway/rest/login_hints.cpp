#include "gateway/rest/login_hints.hpp"

#include "gateway/views/json_lists.hpp"
#include "messages/json.hpp"

#include <sstream>

namespace troupe {

http_response not_authenticated(const std::string& why) {
  http_response out;
  out.status = 401;
  out.headers = {{"Content-Type", "application/json"}};
  std::string text = R"({"type":"error","status":"","status_code":0,"operation":"","error_code":401,"error":)";
  write_json_string(text, "not authenticated: " + why);
  out.body.emplace_back(text + ",\"metadata\":null}\n");
  return out;
}

void tell_how_to_log_in(const responder& answer, const oidc_settings& settings) {
  std::istringstream words{settings.scopes};
  json_list scopes;
  for (std::string word; words >> word;) write_json_string(scopes.next(), word);
  answer.add_header("X-LXD-OIDC-issuer", settings.issuer);
  answer.add_header("X-LXD-OIDC-clientid", settings.device_client);
  answer.add_header("X-LXD-OIDC-audience", settings.audience == settings.client ? "" : settings.audience);
  answer.add_header("X-LXD-OIDC-groups-claim", settings.groups_claim);
  answer.add_header("X-LXD-OIDC-scopes", std::move(scopes).take());
}

} // namespace troupe
