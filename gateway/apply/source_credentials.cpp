#include "gateway/apply/source_credentials.hpp"

namespace troupe {

std::string without_credentials(std::string url) {
  auto scheme = url.find("://");
  auto host = scheme == std::string::npos ? 0 : scheme + 3;
  auto end = url.rfind('@');
  // A password may have a slash that was not encoded, and a path may have an @.
  if (end != std::string::npos && end >= host && url.find_first_of(":@", host) < url.find('/', host))
    url.erase(host, end + 1 - host);
  return url;
}

std::string take_credentials(nlohmann::json& entry) {
  if (!entry.contains("source") || !entry["source"].contains("server")) return "";
  auto& server = entry["source"]["server"];
  if (!server.is_string()) return "";
  auto whole = server.get<std::string>();
  server = without_credentials(whole);
  return server == whole ? "" : whole;
}

local_request with_credentials(local_request request, const std::string& url) {
  if (!url.empty() && request.body.contains("source")) request.body["source"]["server"] = url;
  return request;
}

} // namespace troupe
