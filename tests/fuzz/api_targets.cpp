#include "actors/config/schedule.hpp"
#include "actors/config/snapshot_pattern.hpp"
#include "gateway/oidc/jwt.hpp"
#include "gateway/views/filter.hpp"
#include "messages/json_read.hpp"
#include "messages/time.hpp"
#include "runtime/base/encoding.hpp"
#include "tests/fuzz/target.hpp"

namespace troupe::fuzz {
namespace {

constexpr int64_t fixed_now = 1'800'000'000;

std::string_view take_line(std::string_view& text) {
  auto line = text.substr(0, text.find('\n'));
  text.remove_prefix(std::min(line.size() + 1, text.size()));
  return line;
}

// The input has four parts: lines with the key set, the header and the claims, then the signature. The target encodes
// them, because mutations of base64 rarely give JSON.
bool jwt(std::string_view input) {
  static_cast<void>(parse_token(input));
  auto keys = read_key_set(take_line(input));
  auto text = to_base64url(take_line(input)) + '.';
  text += to_base64url(take_line(input)) + '.';
  auto token = parse_token(text + to_base64url(input));
  if (!token) return false;
  require(token->signature == input, "base64url decodes to what was encoded");
  if (keys) static_cast<void>(check_signature(*token, *keys));
  return check_claims(token->claims, {"https://issuer.test", "troupe", {"client"}, fixed_now}) && keys &&
         !keys->empty();
}

bool filter(std::string_view input) {
  auto parsed = list_filter::parse(input);
  return parsed && parsed->matches(R"({"name":"c1","ephemeral":false,"status_code":103,"profiles":["default"],
                                      "config":{"user.a":"b","image.os":"Debian"},"devices":{"eth0":{"type":"nic"}}})");
}

bool cron_schedule(std::string_view input) {
  auto parsed = schedule::parse(input);
  auto next = parsed ? parsed->next_after(fixed_now) : std::nullopt;
  require(!next || *next > fixed_now, "the next time is in the future");
  return next.has_value();
}

bool pattern(std::string_view input) { return next_snapshot_name({"snap0", "snap7"}, input, fixed_now).has_value(); }

bool json_text(std::string_view input) {
  auto parsed = parse_json_text(input);
  if (!parsed) return false;
  auto again = parse_json_text(nlohmann::json(*parsed).dump()); // copying, printing and comparing all recurse
  require(again && *again == *parsed, "printed JSON parses to the same value");
  return true;
}

bool timestamp(std::string_view input) {
  auto parsed = from_rfc3339(input);
  if (!parsed) return false;
  auto shown = to_rfc3339(*parsed);
  require(shown.starts_with("1677") || from_rfc3339(shown) == *parsed, "a shown time parses to the same value");
  return true;
}

const registration api_targets[] = {{"jwt", jwt},         {"filter", filter},  {"schedule", cron_schedule},
                                    {"pattern", pattern}, {"json", json_text}, {"time", timestamp}};

} // namespace
} // namespace troupe::fuzz
