#pragma once

#include "cli/http/connection.hpp"
#include "messages/unique_fd.hpp"

namespace troupe {

/// A socket that does not block, connected to the host and port of `where`.
outcome<unique_fd> connect_tcp(const endpoint& where, const interrupt* stop);

/// Connects by TCP and TLS, and judges the server's certificate as `where` says.
outcome<std::unique_ptr<connection>> connect_by_tls(const endpoint& where, const interrupt* stop);

/// What a server shows of itself.
struct shown_certificate {
  std::string pem, fingerprint; // SHA-256 in hexadecimal digits
  bool vouched_for = false;     // by an authority that this host knows
};
outcome<shown_certificate> look_at_certificate(endpoint where, const interrupt* stop);

/// The fingerprint of a PEM file's first certificate; empty if there is none.
std::string fingerprint_of_file(const std::string& path);

} // namespace troupe
