#pragma once

#include "backends/sink/sink_writer.hpp"

namespace troupe {

/// JSON lines, appended to DIRECTORY/FILE and synced before a batch counts as written.
std::unique_ptr<sink_writer> make_file_sink(const std::string& directory, const std::string& file);
/// CloudEvents 1.0 (structured JSON) by POST.
std::unique_ptr<sink_writer> make_webhook_sink(const config_map& config);
/// Published on PREFIX.SUBJECT, and acknowledged by the server or by a stream.
std::unique_ptr<sink_writer> make_nats_sink(const std::string& name, const config_map& config);

/// Entries with LXD's labels, by Loki's push API.
std::unique_ptr<sink_writer> make_loki_sink(const config_map& config);
/// Messages of RFC 5424.
std::unique_ptr<sink_writer> make_syslog_sink(const config_map& config);
/// One message by SMTP for all records of a write.
std::unique_ptr<sink_writer> make_mail_sink(const config_map& config);
/// The same, posted to the incoming webhook of a chat.
std::unique_ptr<sink_writer> make_chat_sink(const config_map& config);
/// Spans, by OTLP/HTTP in JSON.
std::unique_ptr<sink_writer> make_otlp_sink(const config_map& config);

/// A URL of one of these schemes with a host and without credentials; path and query only where they are allowed.
bool is_sink_url(const std::string& value, std::initializer_list<std::string_view> schemes, bool with_path);

/// unsupported, with what is missing: no sink but a file can be made here.
outcome<void> check_network_sinks();

} // namespace troupe
