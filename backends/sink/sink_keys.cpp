#include "backends/sink/sink_config.hpp"
#include "runtime/base/encoding.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

bool is_certificates(std::string_view value) {
  auto is_odd = [](unsigned char c) { return (c < 0x20 && c != '\n' && c != '\r') || c == 0x7f; };
  return std::none_of(value.begin(), value.end(), is_odd) && value.find("-----BEGIN CERTIFICATE-----") != value.npos;
}

bool is_private_key(std::string_view value) {
  return value.find("PRIVATE KEY-----") != std::string_view::npos && value.find("ENCRYPTED") == std::string_view::npos;
}

bool is_mail_address(std::string_view value) {
  auto parts = split(value, '@');
  return parts.size() == 2 && is_sink_word(parts[0], "!#$%&'*+-/=?^_`{|}~.") && is_sink_word(parts[1], ".-");
}

bool is_sink_text(std::string_view value) { return !has_control_characters(value); }
bool is_file_name(std::string_view value) { return is_sink_word(value, "._-:") && value.front() != '.'; }

bool is_subject(std::string_view value) {
  return is_sink_word(value, "._-") && value.front() != '.' && value.back() != '.' && value.find("..") == value.npos;
}

constexpr value_form sink_text{"string", "text without control characters", is_sink_text};
constexpr value_form url_form{"string", "a URL without credentials", is_sink_text}; // parsed by check_sink_config
constexpr value_form file_name_form{"string", "a file name of letters, digits and ._-:", is_file_name};
constexpr value_form subject_form{"string", "words of letters, digits, _ and -, joined by dots", is_subject};
constexpr value_form certificates_form{"string", "PEM certificates", is_certificates, true};
constexpr value_form private_key_form{"string", "a PEM private key without a password", is_private_key, true};
constexpr value_form mail_address_form{"string", "a mail address such as ops@example.org", is_mail_address};
constexpr value_form mail_addresses_form{"string", "mail addresses, separated by commas", [](std::string_view value) {
                                           return !value.empty() &&
                                                  std::ranges::all_of(words_of(value), is_mail_address);
                                         }};
constexpr value_form signing_secret_form{
    "string", "at least 16 characters, or whsec_ and Base64",
    [](std::string_view value) { return is_sink_text(value) && signing_key_of(value).size() >= 16; }};

// clang-format off
constexpr config_key changes_key{"changes", forms::boolean, "false", "Include the old and new values of each change"};
constexpr config_key ca_key{"ca", certificates_form, "", "Certificates (PEM) to trust instead of the system's"};
constexpr config_key client_cert_key{"client.cert", certificates_form, "", "Client certificate (PEM), and its chain"};
constexpr config_key client_key_key{"client.key", private_key_form, "", "Key (PEM) of the client certificate", {.secret = true}};
constexpr config_key group_wait_key{"group.wait", forms::range<0, 3600>, "30", "Seconds to wait for more events before a message"};
constexpr config_key group_interval_key{"group.interval", forms::range<0, 86400>, "300", "Least seconds between two messages"};
constexpr config_key level_key{"level", sink_text, "info", "Lowest level of the log lines that are sent", {.choices = "debug info warning error"}};
constexpr config_key file_keys[] = {
    {"path", file_name_form, "", "Name of the file below DIR/sinks (default: NAME.jsonl)"},
    changes_key,
};
constexpr config_key webhook_keys[] = {
    {"url", url_form, "", "HTTP or HTTPS URL that events are posted to", {.required = true}},
    {"header.*", sink_text, "", "A header of every request, e.g. header.Authorization", {.secret = true}},
    ca_key, client_cert_key, client_key_key,
    {"secret", signing_secret_form, "", "Signs each request as Standard Webhooks specifies", {.secret = true}},
    {"batch", forms::boolean, "false", "Up to 100 events in one request"},
    {"timeout", forms::range<1, 300>, "10", "Seconds for one request"},
    changes_key,
};
constexpr config_key nats_keys[] = {
    {"url", url_form, "", "nats://HOST[:PORT], or tls://HOST[:PORT]", {.required = true}},
    {"prefix", subject_form, "troupe", "Prefix of the subjects"},
    {"user", sink_text, "", "User name"},
    {"password", sink_text, "", "Password of the user", {.secret = true}},
    {"token", sink_text, "", "Token, instead of user and password", {.secret = true}},
    {"ca", certificates_form, "", "Certificates (PEM) to trust besides the system's. Only tls:// insists on TLS"},
    client_cert_key, client_key_key,
    {"jetstream", forms::boolean, "false", "Wait for the acknowledgement of a stream, not of the server"},
    {"timeout", forms::range<1, 300>, "5", "Seconds for connecting and for each acknowledgement"},
    changes_key,
};
constexpr config_key loki_keys[] = {
    {"url", url_form, "", "HTTP or HTTPS URL of Loki, without /loki/api/v1/push", {.required = true}},
    {"user", sink_text, "", "User name"},
    {"password", sink_text, "", "Password of the user", {.secret = true}},
    {"header.*", sink_text, "", "A header of every request, e.g. header.X-Scope-OrgID", {.secret = true}},
    ca_key, client_cert_key, client_key_key,
    {"instance", sink_text, "", "Value of the label instance; empty: the name of the server or cluster member"},
    {"labels", sink_text, "", "Comma-separated fields that become labels, such as action or requester-username"},
    level_key,
    {"timeout", forms::range<1, 300>, "10", "Seconds for one request"},
    changes_key,
};
constexpr config_key syslog_keys[] = {
    {"url", url_form, "", "udp://HOST[:PORT], tcp://HOST[:PORT] or tls://HOST[:PORT]; empty: the host's /dev/log"},
    {"facility", sink_text, "daemon", "Facility of the messages",
     {.choices = "user daemon auth authpriv local0 local1 local2 local3 local4 local5 local6 local7"}},
    ca_key, client_cert_key, client_key_key,
    level_key,
    {"timeout", forms::range<1, 300>, "10", "Seconds for connecting and for sending"},
    changes_key,
};
constexpr config_key mail_keys[] = {
    {"url", url_form, "", "smtp://HOST[:PORT], or smtps://HOST[:PORT]", {.required = true}},
    {"from", mail_address_form, "", "Address of the sender", {.required = true}},
    {"to", mail_addresses_form, "", "Addresses of the recipients", {.required = true}},
    {"starttls", forms::boolean, "true", "Require STARTTLS with smtp://; false: send in plain text"},
    {"user", sink_text, "", "User name"},
    {"password", sink_text, "", "Password of the user", {.secret = true}},
    ca_key, client_cert_key, client_key_key, group_wait_key, group_interval_key,
    {"timeout", forms::range<1, 300>, "30", "Seconds for one message"},
};
constexpr config_key chat_keys[] = {
    {"url", url_form, "", "URL of the incoming webhook", {.required = true, .secret = true}},
    {"format", sink_text, "slack", "slack also fits Mattermost, Rocket.Chat and Google Chat; text fits ntfy",
     {.choices = "slack discord teams text"}},
    {"header.*", sink_text, "", "A header of every request, e.g. header.Authorization", {.secret = true}},
    ca_key, client_cert_key, client_key_key, group_wait_key, group_interval_key,
    {"timeout", forms::range<1, 300>, "10", "Seconds for one request"},
};
constexpr config_key otlp_keys[] = {
    {"url", url_form, "", "URL of an OTLP/HTTP receiver, such as http://HOST:4318", {.required = true}},
    {"service", sink_text, "troupe", "Value of the attribute service.name"},
    {"header.*", sink_text, "", "A header of every request, e.g. header.Authorization", {.secret = true}},
    ca_key, client_cert_key, client_key_key,
    {"timeout", forms::range<1, 300>, "10", "Seconds for one request"},
};
// clang-format on

constexpr sink_type types[] = {{"file", file_keys}, {"webhook", webhook_keys}, {"nats", nats_keys},
                               {"loki", loki_keys}, {"syslog", syslog_keys},   {"mail", mail_keys},
                               {"chat", chat_keys}, {"otlp", otlp_keys}};

} // namespace

bool is_sink_word(std::string_view value, std::string_view marks) {
  return !value.empty() && value.size() <= 255 && std::all_of(value.begin(), value.end(), [&](char c) {
    return (std::isalnum(static_cast<unsigned char>(c)) && static_cast<unsigned char>(c) < 128) ||
           marks.find(c) != std::string_view::npos;
  });
}

std::span<const sink_type> sink_types() { return types; }

std::span<const config_key> sink_keys(std::string_view type) {
  auto at = std::find_if(std::begin(types), std::end(types), [type](auto& row) { return row.name == type; });
  return at == std::end(types) ? std::span<const config_key>{} : at->keys;
}

std::string sink_setting(std::string_view type, const config_map& config, std::string_view key) {
  auto row = find_sink_key(type, key);
  return std::string{get(config, key, row ? row->fallback : std::string_view{})};
}

std::chrono::milliseconds sink_timeout(std::string_view type, const config_map& config) {
  return std::chrono::seconds{std::stoi(sink_setting(type, config, "timeout"))};
}

std::string sink_file_name(const std::string& sink, const config_map& config) {
  auto named = get(config, "path");
  return named.empty() ? sink + ".jsonl" : std::string{named};
}

std::string signing_key_of(std::string_view secret) {
  constexpr std::string_view mark = "whsec_";
  return secret.starts_with(mark) ? from_base64(secret.substr(mark.size())).value_or("") : std::string{secret};
}

} // namespace troupe
