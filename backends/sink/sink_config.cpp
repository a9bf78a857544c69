#include "backends/sink/sink_config.hpp"

#include "backends/sink/writers.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>
#include <strings.h>

namespace troupe {
namespace {

constexpr size_t value_bytes_max = 64UL * 1024;

// They are the request's own, or would change where it ends.
constexpr std::string_view reserved_headers[] = {"connection", "content-length",    "content-type", "expect",
                                                 "host",       "transfer-encoding", "upgrade"};

outcome<void> check_header(std::string_view name) {
  bool reserved = std::any_of(std::begin(reserved_headers), std::end(reserved_headers), [&](std::string_view word) {
    return word.size() == name.size() && strncasecmp(word.data(), name.data(), word.size()) == 0;
  });
  if (reserved || name.size() < 2 || !is_sink_word(name, "-_"))
    return fail(fault::invalid, "A webhook cannot set the header \"" + std::string{name} + '"');
  return {};
}

} // namespace

outcome<void> check_sink_config(std::string_view type, const config_map& config) {
  auto keys = sink_keys(type);
  if (keys.empty())
    return fail(fault::invalid, "Unknown sink type \"" + std::string{type.substr(0, 100)} +
                                    "\": it must be file, webhook, nats, loki, syslog, mail, chat or otlp");
  if (type != "file") TRY(check_network_sinks());
  auto owner = std::string{type} + " sink";
  TRY(check_config(
      {.owner = owner, .keys = keys, .key_form = &forms::anything, .user_form = nullptr, .empty_is_unset = false},
      config));
  for (auto& [key, value] : config) {
    if (key.starts_with("header.")) TRY(check_header(std::string_view{key}.substr(key.find('.') + 1)));
    if (value.size() > value_bytes_max)
      return fail(fault::invalid, "Invalid value for \"" + key + "\": it must be at most 64KiB");
  }
  std::string url{get(config, "url")};
  if (has_word("webhook loki chat otlp", type) && !is_sink_url(url, {"http", "https"}, true))
    return fail(fault::invalid, "Invalid value for \"url\": it must be an http or https URL without credentials");
  if (type == "nats" && !is_sink_url(url, {"nats", "tls"}, false))
    return fail(fault::invalid, "Invalid value for \"url\": it must be nats://HOST[:PORT] or tls://HOST[:PORT]");
  if (type == "syslog" && !url.empty() && !is_sink_url(url, {"udp", "tcp", "tls"}, false))
    return fail(fault::invalid, "Invalid value for \"url\": it must be udp://, tcp:// or tls:// with HOST[:PORT]");
  if (type == "mail" && !is_sink_url(url, {"smtp", "smtps"}, true))
    return fail(fault::invalid, "Invalid value for \"url\": it must be smtp://HOST[:PORT] or smtps://HOST[:PORT]");
  if (config.contains("client.cert") != config.contains("client.key"))
    return fail(fault::invalid, "A client certificate needs both client.cert and client.key");
  if (config.contains("client.cert") && (url.empty() || has_word("http tcp udp", lower(url.substr(0, url.find(':'))))))
    return fail(fault::invalid, "A client certificate needs a URL with TLS");
  if (config.count("token") && (config.count("user") || config.count("password")))
    return fail(fault::invalid, "\"token\" excludes \"user\" and \"password\"");
  return {};
}

std::unique_ptr<sink_writer> make_sink_writer(std::string_view type, const std::string& name,
                                              const std::string& directory, const config_map& config) {
  if (type == "file") return make_file_sink(directory, sink_file_name(name, config));
  if (type == "webhook") return make_webhook_sink(config);
  if (type == "nats") return make_nats_sink(name, config);
  if (type == "loki") return make_loki_sink(config);
  if (type == "syslog") return make_syslog_sink(config);
  if (type == "mail") return make_mail_sink(config);
  if (type == "chat") return make_chat_sink(config);
  if (type == "otlp") return make_otlp_sink(config);
  return nullptr;
}

} // namespace troupe
