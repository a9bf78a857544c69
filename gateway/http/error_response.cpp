#include "gateway/http/error_response.hpp"

#include "messages/json.hpp"

namespace troupe {

http_response json_response(int status, std::string body) {
  http_response out;
  out.status = status;
  out.headers.emplace_back("Content-Type", "application/json");
  out.body.emplace_back(std::move(body));
  return out;
}

http_response error_response(const error& why) {
  auto status = to_http(why.code);
  std::string out = R"({"type":"error","status":"","status_code":0,"operation":"","error_code":)" +
                    std::to_string(status) + R"(,"error":)";
  write_json_string(out, why.message);
  out += ",\"metadata\":null}\n";
  auto response = json_response(status, std::move(out));
  response.headers.emplace_back("X-Troupe-Error", to_string(why.code));
  response.headers.emplace_back("X-Content-Type-Options", "nosniff");
  return response;
}

} // namespace troupe
