#include "cli/remote/join_token.hpp"

#include "cli/base/fields.hpp"
#include "messages/json_text.hpp"
#include "runtime/base/encoding.hpp"

#include <nlohmann/json.hpp>

namespace troupe {

std::optional<join_token> read_join_token(std::string_view text) {
  auto content = try_parse_json(from_base64(text).value_or(""));
  if (!content.is_object()) return std::nullopt;
  join_token out{text_of(content, "client_name"), text_of(content, "fingerprint"), {}, text_of(content, "server_name")};
  if (auto at = content.find("addresses"); at != content.end() && at->is_array())
    for (auto& address : *at)
      if (address.is_string()) out.addresses.push_back(address);
  if (text_of(content, "secret").empty() || out.fingerprint.empty()) return std::nullopt;
  return out;
}

std::string token_text(const nlohmann::json& operation) {
  auto& metadata = operation["metadata"];
  nlohmann::json token{{"client_name", metadata["request"].value("name", "")},
                       {"fingerprint", metadata.value("fingerprint", "")},
                       {"addresses", metadata.value("addresses", nlohmann::json::array())},
                       {"secret", metadata.value("secret", "")},
                       {"expires_at", metadata.value("expiresAt", "0001-01-01T00:00:00Z")}};
  return to_base64(dump_json(token));
}

} // namespace troupe
