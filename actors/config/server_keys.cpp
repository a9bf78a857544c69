#include "actors/config/server_keys.hpp"

#include "actors/records/names.hpp"
#include "backends/image/archives.hpp"
#include "messages/boolean.hpp"
#include "runtime/listen_address.hpp"

#include <algorithm>
#include <array>
#include <charconv>
#include <ctime>

namespace troupe {
namespace {

using kind = server_value;

constexpr server_key_row server_rows[] = {
    {"backups.compression_algorithm", kind::compression, "gzip", 0, 0,
     "Compression of backups: none, gzip, bzip2, lzma, xz or zstd, optionally with a level as in zstd-19"},
    {"cluster.healing_threshold", kind::number, "0", 0, 86400,
     "Seconds until the instances of an offline member fail over, if they are on shared storage; 0: never"},
    {"cluster.https_address", kind::listeners, "", 0, 0, "Address at which the other cluster members reach this one",
     true},
    {"cluster.images_minimal_replica", kind::number, "3", -1, 1000,
     "Minimum number of members that store each image; -1: all"},
    {"cluster.join_token_expiry", kind::span, "3H", 0, 0, "Lifetime of a cluster join token"},
    {"cluster.max_standby", kind::number, "2", 0, 5, "Number of members that are shown as standby voters"},
    {"cluster.max_voters", kind::odd_number, "3", 3, 15, "Number of voters in the database's quorum"},
    {"cluster.offline_threshold", kind::number, "20", 2, 86400,
     "Seconds without a heartbeat until a member counts as offline"},
    {"core.bus_address", kind::listeners, "", 0, 0, "Addresses at which the message bus listens for TLS; empty: none",
     true},
    {"core.https_address", kind::listeners, "", 0, 0, "Addresses at which the REST API listens for HTTPS; empty: none",
     true},
    {"core.https_allowed_credentials", kind::boolean, "", 0, 0,
     "Browsers may send credentials from other origins (CORS)"},
    {"core.https_allowed_headers", kind::text, "", 0, 0, "Headers that other origins may send (CORS)"},
    {"core.https_allowed_methods", kind::text, "", 0, 0, "Methods that other origins may use (CORS)"},
    {"core.https_allowed_origin", kind::text, "", 0, 0, "An additional origin that browsers may use, or * (CORS)"},
    {"core.https_trusted_proxy", kind::ips, "", 0, 0, "Proxies whose PROXY protocol header is trusted"},
    {"core.metrics_address", kind::listeners, "", 0, 0, "Addresses that serve only metrics, by HTTPS; empty: none",
     true},
    {"core.metrics_authentication", kind::boolean, "true", 0, 0, "Whether metrics require a trusted client"},
    {"core.proxy_http", kind::text, "", 0, 0, "Proxy for outgoing HTTP; empty: the environment's"},
    {"core.proxy_https", kind::text, "", 0, 0, "Proxy for outgoing HTTPS; empty: the environment's"},
    {"core.proxy_ignore_hosts", kind::text, "", 0, 0, "Comma-separated hosts that are reached without a proxy"},
    {"core.remote_token_expiry", kind::span, "", 0, 0, "Lifetime of a trust token; empty: until it is used"},
    {"core.trust_ca_certificates", kind::boolean, "", 0, 0,
     "Trust all client certificates that are signed by the CA in server.ca"},
    {"core.trust_password", kind::secret, "", 0, 0, "Password with which a client can add its certificate"},
    {"events.retention.count", kind::number, "2000000", 1, 1'000'000'000, "Maximum number of events in the log"},
    {"events.retention.days", kind::number, "7", 1, 3650, "Maximum age of an event, in days"},
    {"images.auto_update_cached", kind::boolean, "true", 0, 0,
     "Whether cached remote images are updated automatically"},
    {"images.auto_update_interval", kind::number, "6", 0, 87600,
     "Hours between checks for image updates, and lifetime of an image server's answer; 0: no automatic "
     "updates, and each launch asks the image server"},
    {"images.compression_algorithm", kind::compression, "gzip", 0, 0,
     "Compression of published images, with the values of backups.compression_algorithm"},
    {"images.default_architecture", kind::text, "", 0, 0,
     "Architecture of remote images whose alias has none; empty: the host's"},
    {"images.remote_cache_expiry", kind::number, "10", 0, 36500,
     "Days until an unused cached image is deleted; 0: never"},
    {"oidc.audience", kind::text, "", 0, 0, "Required audience of access tokens; empty: the client ID"},
    {"oidc.client.id", kind::text, "", 0, 0, "Client ID of this server at the identity provider"},
    {"oidc.client.secret", kind::secret, "", 0, 0, "Client secret; empty for a public client"},
    {"oidc.device.client.id", kind::text, "", 0, 0, "Client ID for command-line logins; empty: oidc.client.id"},
    {"oidc.groups.claim", kind::text, "", 0, 0, "The claim that lists a user's groups"},
    {"oidc.issuer", kind::issuer, "", 0, 0, "The URL of the identity provider (OpenID Connect)"},
    {"oidc.scopes", kind::scopes, "openid email offline_access profile", 0, 0, "Scopes that clients request"},
    {"oidc.session.expiry", kind::span, "1w", 3600, 0, "Lifetime of a browser session"},
    {"operations.retention.days", kind::number, "7", 1, 3650, "Days for which a finished operation is kept"},
};

std::optional<int64_t> number_of(std::string_view value) {
  int64_t out = 0;
  auto [end, problem] = std::from_chars(value.data(), value.data() + value.size(), out);
  if (problem != std::errc{} || end != value.data() + value.size()) return std::nullopt;
  return out;
}

outcome<void> must(bool good, const server_key_row& key, const std::string& what) {
  if (good) return {};
  return fail(fault::invalid, "Server config key \"" + std::string{key.key} + "\" must be " + what);
}

outcome<void> check_number(const server_key_row& key, std::string_view value) {
  auto number = number_of(value);
  return must(number && *number >= key.least && *number <= key.most, key,
              "a whole number from " + std::to_string(key.least) + " to " + std::to_string(key.most));
}

outcome<void> check_ips(const server_key_row& key, std::string_view value) {
  for (auto& one : words_of(value))
    if (!is_ip(one)) return must(false, key, "IP addresses with commas between them");
  return {};
}

outcome<void> check_issuer(const server_key_row& key, std::string_view value) {
  constexpr std::string_view scheme = "https://";
  constexpr size_t bytes_max = 1024;
  auto rest = value.substr(std::min(scheme.size(), value.size()));
  bool plain = std::all_of(value.begin(), value.end(), [](char c) { return c > ' ' && c < 0x7f; });
  bool fits = value.starts_with(scheme) && !rest.empty() && rest.front() != '/' && plain && value.size() <= bytes_max &&
              rest.find_first_of("?#@\\\"") == rest.npos;
  return must(fits, key, "an https URL without user, query and fragment");
}

outcome<void> check_scopes(const server_key_row& key, std::string_view value) {
  auto has = [padded = ' ' + std::string{value} + ' '](const char* word) { return padded.find(word) != padded.npos; };
  if (auto good = check_header_value(key.key, value); !good) return good;
  return must(has(" openid ") && has(" email "), key, "words with spaces between them, openid and email among them");
}

outcome<void> check_span(const server_key_row& key, std::string_view value) {
  auto later = later_by(0, value);
  if (auto good = must(later.has_value(), key, "a span like \"15d\" or \"1H 30M\""); !good) return good;
  return must(*later >= key.least, key, "at least " + std::to_string(key.least) + " seconds");
}

constexpr size_t secret_bytes_max = 1024;

struct unit_row {
  char letter;
  int std::tm::*field;
  int times;
};
constexpr unit_row units[] = {{'S', &std::tm::tm_sec, 1},  {'M', &std::tm::tm_min, 1},  {'H', &std::tm::tm_hour, 1},
                              {'d', &std::tm::tm_mday, 1}, {'w', &std::tm::tm_mday, 7}, {'m', &std::tm::tm_mon, 1},
                              {'y', &std::tm::tm_year, 1}};
constexpr int span_number_max = 10'000'000;

} // namespace

std::span<const server_key_row> server_keys() { return server_rows; }

const server_key_row* find_server_key(std::string_view key) {
  auto at = std::find_if(std::begin(server_rows), std::end(server_rows),
                         [&](const server_key_row& row) { return row.key == key; });
  return at == std::end(server_rows) ? nullptr : at;
}

table table_of_server_key(std::string_view key) {
  auto* row = find_server_key(key);
  return row && row->of_member ? table::member_config : table::config;
}

outcome<void> check_server_value(const server_key_row& key, std::string_view value) {
  switch (key.type) {
    case kind::number:
      return check_number(key, value);
    case kind::odd_number:
      return check_number(key, value).and_then([&] { return must(*number_of(value) % 2 == 1, key, "an odd number"); });
    case kind::boolean:
      return must(is_boolean(value), key, "true or false");
    case kind::text:
      return check_header_value(key.key, value);
    case kind::ips:
      return check_ips(key, value);
    case kind::secret:
      return must(value.size() <= secret_bytes_max, key, "at most 1024 bytes");
    case kind::listeners:
      if (auto parsed = parse_listen_addresses(value, default_https_port); !parsed)
        return tl::unexpected{parsed.error()};
      return {};
    case kind::compression:
      if (auto parsed = parse_compression(value); !parsed) return tl::unexpected{parsed.error()};
      return {};
    case kind::span:
      return check_span(key, value);
    case kind::issuer:
      return check_issuer(key, value);
    case kind::scopes:
      return check_scopes(key, value);
  }
  return {};
}

int64_t server_number(const snapshot& records, std::string_view key) {
  return number_of(server_text(records, key)).value_or(0);
}

std::string server_text(const snapshot& records, std::string_view key) {
  if (auto set = records.get(table_of_server_key(key), key)) return std::string{*set};
  return std::string{find_server_key(key)->fallback};
}

bool server_flag(const snapshot& records, std::string_view key) { return is_true(server_text(records, key)); }

config_map shown_server_config(const snapshot& records) {
  auto out = server_config(records);
  for (auto& [key, value] : out)
    if (auto* row = find_server_key(key); row && row->type == kind::secret) value = "true";
  return out;
}

outcome<int64_t> later_by(int64_t seconds, std::string_view span) {
  auto bad = [&] { return fail(fault::invalid, "\"" + std::string{span} + "\" is no span of time"); };
  std::tm parts{};
  time_t now = seconds;
  gmtime_r(&now, &parts);
  auto rest = span;
  while (!rest.empty()) {
    if (rest.front() == ' ') {
      rest.remove_prefix(1);
      continue;
    }
    int count = 0;
    auto [end, problem] = std::from_chars(rest.data(), rest.data() + rest.size(), count);
    if (problem != std::errc{} || end == rest.data() + rest.size() || count < 0 || count > span_number_max)
      return bad();
    auto unit =
        std::find_if(std::begin(units), std::end(units), [&, at = end](auto& row) { return row.letter == *at; });
    if (unit == std::end(units)) return bad();
    // Repeated units must not overflow.
    parts.*(unit->field) = std::min(parts.*(unit->field) + count * unit->times, 1'000'000'000);
    rest.remove_prefix(static_cast<size_t>(end - rest.data()) + 1);
  }
  return timegm(&parts);
}

config_map server_config(const snapshot& records) {
  config_map out;
  for (auto where : {table::config, table::member_config})
    records.scan(where, "", [&](std::string_view key, std::string_view value) {
      out.emplace(key, value);
      return true;
    });
  return out;
}

} // namespace troupe
