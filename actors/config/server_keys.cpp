#include "actors/config/server_keys.hpp"

#include "actors/config/config_keys.hpp"
#include "actors/records/names.hpp"
#include "messages/try.hpp"
#include "net/bgp/bgp.hpp"
#include "net/ovsdb/server_address.hpp"
#include "net/rates.hpp"
#include "runtime/base/certificate.hpp"
#include "runtime/base/text.hpp"
#include "runtime/listen_address.hpp"

#include <algorithm>
#include <charconv>
#include <ctime>

namespace troupe {
namespace {

bool is_ip_list(std::string_view value) {
  auto words = words_of(value);
  return std::all_of(words.begin(), words.end(), [](auto& word) { return is_ip(word); });
}

bool is_ascii(std::string_view value) { return check_header_value({}, value).has_value(); }

bool is_issuer(std::string_view value) {
  constexpr std::string_view scheme = "https://";
  auto rest = value.substr(std::min(scheme.size(), value.size()));
  return value.starts_with(scheme) && value.size() <= 1024 && is_ascii(value) && !rest.empty() && rest.front() != '/' &&
         rest.find_first_of(" ?#@\\\"") == rest.npos;
}

bool is_scope_list(std::string_view value) {
  return is_ascii(value) && has_word(value, "openid") && has_word(value, "email");
}

outcome<void> check_listeners(std::string_view value) {
  return parse_listen_addresses(value, default_https_port).map([](auto&&) {});
}

bool is_overcommit_ratio(std::string_view value) {
  double ratio = 0;
  auto [end, problem] = std::from_chars(value.begin(), value.end(), ratio, std::chars_format::fixed);
  return problem == std::errc{} && end == value.end() && ratio >= 0.01 && ratio <= 1000;
}

constexpr value_form overcommit_ratio{"string", "a number from 0.01 to 1000, like 1.5", is_overcommit_ratio};
constexpr value_form ascii{"string", "printable ASCII", is_ascii};
constexpr value_form ip_list{"string", "IP addresses, separated by commas", is_ip_list};
constexpr value_form issuer_url{"string", "an https URL without user, query and fragment", is_issuer};
constexpr value_form listeners{
    .json_type = "string", .words = "IP:PORT, separated by commas", .parse = check_listeners};
constexpr value_form one_listener{.json_type = "string",
                                  .words = "one IP:PORT",
                                  .accept = [](std::string_view v) { return v.find(',') == v.npos; },
                                  .parse = check_listeners};
constexpr value_form member_listener{"string", "one IP or IP:PORT of this host", [](std::string_view v) {
                                       auto all = parse_listen_addresses(v, default_https_port);
                                       return all && all->size() == 1 && !all->front().is_wildcard();
                                     }};
constexpr value_form migration_rate{"string", "a rate of at least 1Mbit, like 2Gbit",
                                    [](std::string_view v) { return parse_bits(v).value_or(0) >= 1'000'000; }};
constexpr value_form scope_list{"string", "space-separated scopes, including openid and email", is_scope_list};
constexpr value_form secret_text{"string", "at most 1024 bytes", [](std::string_view v) { return v.size() <= 1024; },
                                 true};
constexpr value_form session_span{"string", "a duration of at least 1H, like 15d or 1H 30M",
                                  [](std::string_view v) { return later_by(0, v).value_or(0) >= 3600; }};
constexpr value_form pool_and_volume{"string", "POOL/VOLUME", [](std::string_view v) {
                                       return std::ranges::count(v, '/') == 1 && v.front() != '/' && v.back() != '/';
                                     }};
constexpr value_form ovsdb_servers{
    .json_type = "string",
    .words = "unix:/PATH, tcp:HOST:PORT or ssl:HOST:PORT, separated by commas",
    .parse = [](std::string_view v) { return parse_ovsdb_addresses(v, 1).map([](auto&&) {}); }};
constexpr value_form pem_certificate{"string", "a certificate in PEM format",
                                     [](std::string_view v) {
                                       return v.find("-----BEGIN") != v.npos &&
                                              parse_certificate(v.substr(v.find("-----BEGIN"))).has_value();
                                     },
                                     true};
constexpr value_form pem_key{"string", "a private key in PEM format",
                             [](std::string_view v) { return v.find("PRIVATE KEY-----") != v.npos; }, true};
constexpr value_form domain_list{"string", "DNS names, separated by commas", [](std::string_view v) {
                                   return std::ranges::all_of(words_of(lower(v)), [](const std::string& name) {
                                     return !name.empty() && name.front() != '-' &&
                                            name.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789.-*") ==
                                                name.npos;
                                   });
                                 }};
constexpr value_form environment_lines{"string", "lines of NAME=VALUE",
                                       [](std::string_view v) {
                                         return v.find('\0') == v.npos &&
                                                std::ranges::all_of(split(v, '\n'), [](auto line) {
                                                  return trimmed(line).empty() || line.find('=') != line.npos;
                                                });
                                       },
                                       true};
constexpr value_form loki_types{
    "string", "lifecycle, logging or security, separated by commas", [](std::string_view v) {
      return std::ranges::all_of(words_of(v),
                                 [](const std::string& type) { return has_word("lifecycle logging security", type); });
    }};
constexpr value_form voter_count{
    "integer", "an odd number", [](std::string_view v) { return v.back() % 2 == 1; }, false, 3, 15};

// clang-format off
constexpr config_key server_rows[] = {
    {"acme.agree_tos", forms::boolean, "false", "Agree to the terms of the ACME service"},
    {"acme.ca_url", issuer_url, "https://acme-v02.api.letsencrypt.org/directory", "Directory URL of the ACME service"},
    {"acme.challenge", ascii, "HTTP-01", "How the server proves that it controls the domain", {.choices = "HTTP-01 DNS-01"}},
    {"acme.domain", domain_list, "", "Domains of the server's certificate; empty: it is self-signed"},
    {"acme.email", ascii, "", "E-mail address of the ACME account"},
    {"acme.http.port", ascii, ":80", "[ADDRESS]:PORT at which HTTP-01 challenges are answered"},
    {"acme.provider", ascii, "", "lego's name of the DNS provider, for DNS-01"},
    {"acme.provider.environment", environment_lines, "", "Environment variables for lego, such as the provider's credentials", {.secret = true}},
    {"acme.provider.resolvers", ascii, "", "Comma-separated DNS servers at which lego checks its records"},
    {"backups.compression_algorithm", forms::compression, "gzip",
     "Compression of backups: none, gzip, bzip2, lzma, xz or zstd, optionally with a level as in zstd-19"},
    {"cloud.osd_memory", forms::size, "", "Memory for each of the cloud's OSDs, which instances cannot reserve; empty: none"},
    {"cloud.replace_after", forms::range<1, 86400>, "600",
     "Seconds until the Ceph monitor and the OVN databases of an offline member move to another member"},
    {"cluster.evacuate_on_shutdown", forms::boolean, "false", "Evacuate a member when its host shuts down, and restore it at its next start"},
    {"cluster.failover_reserve", forms::boolean, "false",
     "Refuse instances and limits that would not fit after the loss of the largest member"},
    {"cluster.healing_threshold", forms::range<0, 86400>, "0",
     "Seconds until the instances of an offline member fail over, if they are on shared storage; 0: never"},
    {"cluster.https_address", listeners, "", "Address at which the other cluster members reach this one",
     {.per_member = true}},
    {"cluster.images_minimal_replica", forms::range<-1, 1000>, "3",
     "Minimum number of members that store each image; -1: all"},
    {"cluster.join_token_expiry", forms::span, "3H", "Lifetime of a cluster join token"},
    {"cluster.max_standby", forms::range<0, 5>, "2", "Number of members that are shown as standby voters"},
    {"cluster.max_voters", voter_count, "3", "Number of voters in the database's quorum"},
    {"cluster.migration_address", member_listener, "", "Address at which this member receives instances and volumes from the others; empty: cluster.https_address",
     {.per_member = true}},
    {"cluster.migration_bandwidth", migration_rate, "", "Limit of each live migration between members; empty: none"},
    {"cluster.offline_threshold", forms::range<2, 86400>, "20",
     "Seconds without a heartbeat until a member counts as offline"},
    {"cluster.overcommit.cpu", overcommit_ratio, "",
     "Largest sum of limits.cpu on a member, as a multiple of its CPUs; empty: no limit"},
    {"cluster.overcommit.disk", overcommit_ratio, "",
     "Largest sum of root disk sizes in a member's local pool, as a multiple of its size; empty: no limit"},
    {"cluster.overcommit.memory", overcommit_ratio, "",
     "Largest sum of limits.memory on a member, as a multiple of its memory; empty: no limit"},
    {"cluster.rebalance.batch", forms::range<1, 1000>, "1", "Maximum number of moves in one rebalancing"},
    {"cluster.rebalance.cooldown", forms::span, "6H", "Time after a move in which rebalancing leaves the instance alone"},
    {"cluster.rebalance.interval", forms::range<0, 525600>, "0", "Minutes between automatic rebalancings; 0: none"},
    {"cluster.rebalance.threshold", forms::range<1, 100>, "20",
     "Difference between the loads of two members, in percentage points, above which instances are moved"},
    {"cluster.watchdog", forms::path, "",
     "Watchdog device that resets the host if its instances could write after the end of the member lease",
     {.per_member = true}},
    {"core.bgp_address", one_listener, "", "Address at which the BGP server listens; empty: it does not run", {.per_member = true}},
    {"core.bgp_asn", forms::asn, "", "AS number of the BGP server"},
    {"core.bgp_routerid", forms::ipv4, "", "Router ID of the BGP server", {.per_member = true}},
    {"core.bus_address", listeners, "", "Addresses at which the message bus listens for TLS; empty: none",
     {.per_member = true}},
    {"core.dns_address", listeners, "", "Addresses at which secondary servers can transfer the network zones; empty: none", {.per_member = true}},
    {"core.https_address", listeners, "", "Addresses at which the REST API listens for HTTPS; empty: none",
     {.per_member = true}},
    {"core.https_allowed_credentials", forms::boolean, "", "Browsers may send credentials from other origins (CORS)"},
    {"core.https_allowed_headers", ascii, "", "Headers that other origins may send (CORS)"},
    {"core.https_allowed_methods", ascii, "", "Methods that other origins may use (CORS)"},
    {"core.https_allowed_origin", ascii, "", "An additional origin that browsers may use, or * (CORS)"},
    {"core.https_trusted_proxy", ip_list, "", "Proxies whose PROXY protocol header is trusted"},
    {"core.metrics_address", listeners, "", "Addresses that serve only metrics, by HTTPS; empty: none",
     {.per_member = true}},
    {"core.metrics_authentication", forms::boolean, "true", "Whether metrics require a trusted client"},
    {"core.proxy_http", ascii, "", "Proxy for outgoing HTTP; empty: the environment's"},
    {"core.proxy_https", ascii, "", "Proxy for outgoing HTTPS; empty: the environment's"},
    {"core.proxy_ignore_hosts", ascii, "", "Comma-separated hosts that are reached without a proxy"},
    {"core.remote_token_expiry", forms::span, "", "Lifetime of a trust token; empty: until it is used"},
    {"core.trust_ca_certificates", forms::boolean, "",
     "Trust all client certificates that are signed by the CA in server.ca"},
    {"core.trust_password", secret_text, "", "Password with which a client can add its certificate", {.secret = true}},
    {"events.retention.count", forms::range<1, 1'000'000'000>, "2000000", "Maximum number of events in the log"},
    {"events.retention.days", forms::range<1, 3650>, "7", "Maximum age of an event, in days"},
    {"images.auto_update_cached", forms::boolean, "true", "Whether cached remote images are updated automatically"},
    {"images.auto_update_interval", forms::range<0, 87600>, "6",
     "Hours between checks for image updates, and lifetime of an image server's answer; 0: no automatic updates, and "
     "each launch asks the image server"},
    {"images.compression_algorithm", forms::compression, "gzip",
     "Compression of published images, with the values of backups.compression_algorithm"},
    {"images.default_architecture", ascii, "", "Architecture of remote images whose alias has none; empty: the host's"},
    {"images.remote_cache_expiry", forms::range<0, 36500>, "10",
     "Days until an unused cached image is deleted; 0: never"},
    {"instances.migration.stateful", forms::boolean, "false", "New VMs get migration.stateful=true, unless they or their profiles set that key"},
    {"loki.api.ca_cert", pem_certificate, "", "CA of the Loki server, in PEM; empty: the host's"},
    {"loki.api.url", ascii, "", "URL of the Loki server, without /loki/api/v1/push; empty: no events are sent"},
    {"loki.auth.password", secret_text, "", "Password for Loki", {.secret = true}},
    {"loki.auth.username", ascii, "", "User name for Loki"},
    {"loki.instance", ascii, "", "Value of the label instance; empty: the name of the server or cluster member"},
    {"loki.labels", ascii, "", "Comma-separated fields that become labels, such as action or requester-username"},
    {"loki.loglevel", ascii, "info", "Lowest level of the log lines that are sent", {.choices = "trace debug info warn warning error fatal panic"}},
    {"loki.types", loki_types, "lifecycle,logging", "Event types that are sent to Loki"},
    {"metrics.history.interval", forms::range<0, 60>, "60", "Seconds between two samples of the usage history; 0: none are taken"},
    {"migration.compression_algorithm", ascii, "none", "Compression of the volumes that this server sends to or receives from another one", {.choices = "none zstd"}},
    {"migration.resume_expiry", forms::span, "1d", "How long the data of a cut transfer is kept for its repetition; 0d: it is not kept"},
    {"network.ovn.ca_cert", pem_certificate, "", "CA of OVN's databases, in PEM. If unset, /etc/ovn/ovn-central.crt"},
    {"network.ovn.client_cert", pem_certificate, "", "Client certificate for OVN, in PEM. If unset, /etc/ovn/cert_host"},
    {"network.ovn.client_key", pem_key, "", "Its private key, in PEM. If unset, /etc/ovn/key_host", {.secret = true}},
    {"network.ovn.integration_bridge", forms::interface_name, "br-int", "The Open vSwitch bridge of OVN's NICs"},
    {"network.ovn.northbound_connection", ovsdb_servers, "unix:/var/run/ovn/ovnnb_db.sock",
     "The servers of OVN's northbound database"},
    {"oidc.audience", ascii, "", "Required audience of access tokens; empty: the client ID"},
    {"oidc.client.id", ascii, "", "Client ID of this server at the identity provider"},
    {"oidc.client.secret", secret_text, "", "Client secret; empty for a public client", {.secret = true}},
    {"oidc.device.client.id", ascii, "", "Client ID for command-line logins; empty: oidc.client.id"},
    {"oidc.groups.claim", ascii, "", "The claim that lists a user's groups"},
    {"oidc.issuer", issuer_url, "", "The URL of the identity provider (OpenID Connect)"},
    {"oidc.scopes", scope_list, "openid email offline_access profile", "Scopes that clients request"},
    {"oidc.session.expiry", session_span, "1w", "Lifetime of a browser session"},
    {"operations.retention.days", forms::range<1, 3650>, "7", "Days for which a finished operation is kept"},
    {"storage.backups_volume", pool_and_volume, "", "Custom volume for the backup files; empty: the state directory",
     {.per_member = true}},
    {"storage.images_volume", pool_and_volume, "", "Custom volume for the image files; empty: the state directory",
     {.per_member = true}},
    {"users.template", forms::text, "", "Project whose config and default profile the new projects of the host's users get"},
};
// clang-format on

constexpr key_table server_table{
    .owner = "server",
    .keys = server_rows,
    .key_form = &forms::anything,
    .empty_is_unset = false,
    .unsupported = "acme. backups. candid. cluster. core. images. instances. loki. maas. network. rbac. storage."};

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

std::span<const config_key> server_keys() { return server_rows; }

table table_of_server_key(std::string_view key) {
  auto* row = find_server_key(key);
  return row && row->per_member ? table::member_config : table::config;
}

outcome<void> check_server_config(const config_map& config) {
  for (auto& [key, value] : config) {
    TRY(check_text(key, value));
    TRY(check_entry(server_table, key, value));
  }
  return {};
}

int64_t server_number(const snapshot& records, std::string_view key) {
  return std::strtoll(server_text(records, key).c_str(), nullptr, 10);
}

std::string server_text(const snapshot& records, std::string_view key) {
  if (auto set = records.get(table_of_server_key(key), key)) return std::string{*set};
  return std::string{find_server_key(key)->fallback};
}

bool server_flag(const snapshot& records, std::string_view key) { return is_true(server_text(records, key)); }

config_map shown_server_config(const snapshot& records) {
  auto out = server_config(records);
  for (auto& [key, value] : out)
    if (auto* row = find_server_key(key); row && row->secret) value = "true";
  return out;
}

outcome<int64_t> later_by(int64_t seconds, std::string_view span) {
  auto bad = [&] { return fail(fault::invalid, "\"" + std::string{span} + "\" is not a duration like 15d or 1H 30M"); };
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

outcome<int64_t> token_expiry(const snapshot& records, std::string_view asked) {
  int64_t out = 0;
  for (const auto& span : {server_text(records, "core.remote_token_expiry"), std::string{asked}})
    if (!span.empty()) out = std::min(TRY(later_by(now_seconds(), span)), out == 0 ? INT64_MAX : out);
  return out;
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
