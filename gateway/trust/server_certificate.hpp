#pragma once

#include "runtime/base/certificate.hpp"

#include <optional>
#include <string>

namespace troupe {

/// The server's own certificate and key, DIRECTORY/server.crt and DIRECTORY/server.key; made (EC P-384, ten years, with
/// the host's name and addresses) if neither is there. One without the other is fault::wrong_state: to make a new
/// identity would lock out every client. Blocks on files.
outcome<key_pair> load_or_make_server_certificate(const std::string& directory, const std::string& host_name);

/// The certificate of an ACME service. It is one file with its key, so that no crash separates the two. Block.
outcome<void> store_acme_certificate(const std::string& directory, const key_pair& pair);
std::optional<key_pair> load_acme_certificate(const std::string& directory);

/// The same as for the server's, for DIRECTORY/replication.crt and .key, with which replication jobs are clients of
/// their sources.
outcome<key_pair> load_or_make_replication_certificate(const std::string& directory, const std::string& host_name);

/// A new one that a member of a cluster shows to the others. EC P-256: a new leader shakes hands with all of them.
outcome<key_pair> make_member_certificate();

/// A client's certificate (PEM) with that DNS name, whose key is forgotten: nobody can show it in a handshake.
outcome<std::string> make_browser_certificate(const std::string& dns_name, long seconds);

} // namespace troupe
