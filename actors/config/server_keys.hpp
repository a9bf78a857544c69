#pragma once

#include "actors/records/records.hpp"
#include "messages/config_key.hpp"

namespace troupe {

/// The server's keys. Those that are `per_member` are stored in a table of their own (persist/migrations.cpp).
std::span<const config_key> server_keys();
inline const config_key* find_server_key(std::string_view key) { return find_key(server_keys(), key); }
/// Where its value is recorded.
table table_of_server_key(std::string_view key);

/// The number in force: the one that is set, else the default. `key` must be a number of the table.
int64_t server_number(const snapshot& records, std::string_view key);
/// The value in force; empty: none.
std::string server_text(const snapshot& records, std::string_view key);
/// Whether a boolean is in force.
bool server_flag(const snapshot& records, std::string_view key);

/// The server's config as GET /1.0 shows it.
config_map server_config(const snapshot& records);
/// What GET /1.0 shows: what is set, without secrets.
config_map shown_server_config(const snapshot& records);

/// That span later ("15d": S, M, H, d, w, m(onths), y), in seconds; fault::invalid. Empty or "0d" and the like: the
/// same moment.
outcome<int64_t> later_by(int64_t seconds, std::string_view span);

/// When a trust token ends that is issued now, in seconds; 0: never. `asked` can only shorten core.remote_token_expiry.
outcome<int64_t> token_expiry(const snapshot& records, std::string_view asked);

} // namespace troupe
