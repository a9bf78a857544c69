#include "gateway/trust/join_secret.hpp"

#include "messages/json_text.hpp"
#include "runtime/base/encoding.hpp"

#include <nlohmann/json.hpp>

namespace troupe {

nlohmann::json token_fields(std::string given) {
  std::erase_if(given, [](unsigned char c) { return std::isspace(c); }); // a terminal or a mail may have wrapped it
  return try_parse_json(from_base64(given).value_or(""));
}

std::string join_secret(std::string given) {
  auto token = token_fields(given);
  auto secret = token.is_object() ? token.find("secret") : token.end();
  return secret != token.end() && secret->is_string() ? secret->get<std::string>() : given;
}

} // namespace troupe
