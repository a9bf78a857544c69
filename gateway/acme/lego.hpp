#pragma once

#include "actors/records/records.hpp"
#include "runtime/base/certificate.hpp"
#include "runtime/child.hpp"

namespace troupe {

/// The keys acme.* and the proxies, with their defaults.
config_map acme_settings(const snapshot& records);
/// Whether the settings ask for a certificate.
bool wants_acme(const config_map& settings);
/// Whether it covers the domains, and has more than a third of its lifetime left.
bool is_current_certificate(const std::string& pem, const config_map& settings);

/// The run of lego that obtains a certificate. Its account stays in `directory`.
outcome<child_spec> lego_command(const config_map& settings, const std::string& directory);
/// What that run has left. Blocks.
outcome<key_pair> read_lego_result(const std::string& directory);

} // namespace troupe
