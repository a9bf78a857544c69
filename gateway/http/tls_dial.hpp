#pragma once

#include "gateway/http/http_stream.hpp"
#include "gateway/http/tls_identity.hpp"

#include <future>

namespace troupe {

/// Where the connections live that this server makes itself.
class dial_context {
public:
  explicit dial_context(loop& on, std::string spool_dir = {});
  ~dial_context(); // ends all connections; off the loop's thread

  const std::shared_ptr<http_context>& get() const { return context_; }

private:
  std::shared_ptr<http_context> context_;
  std::promise<void> all_closed_;
};

/// Small writes leave at once, and a peer that vanishes without a word is noticed.
void tune_dialed(const unique_fd& socket);

/// TLS on a socket that is connected or on its way there, with the server that shows the certificate of that
/// fingerprint. `done` gets null if that did not come about in time, maybe within this call. Loop's thread only.
void dial_tls(const std::shared_ptr<http_context>& context, unique_fd socket, std::shared_ptr<const tls_identity> as,
              std::string fingerprint, std::chrono::seconds patience,
              std::function<void(std::unique_ptr<http_stream>)> done, std::function<void()> on_other_certificate = {});

} // namespace troupe
