#pragma once

#include "backends/instance/agent/streams.hpp"
#include "backends/instance/instance_driver.hpp"

namespace troupe::guest {

/// Returns the first line of the reply.
kj::Promise<outcome<std::string>> run_probe(kj::UnixEventPort& port, const network_probe& probe);

/// Follows the kernel's notifications of addresses, and its log for OOM kills. A source that this kernel lacks is
/// silent.
class change_watch {
public:
  explicit change_watch(kj::UnixEventPort& port);
  /// Ready when something has changed since the last one was. A second call fails the first.
  kj::Promise<void> next();

private:
  kj::Promise<void> follow(loop_fd& from, std::string_view wanted);

  loop_fd addresses_, log_;
  bool has_changed_ = true;
  kj::Own<kj::PromiseFulfiller<void>> waiter_;
  kj::Promise<void> address_task_, log_task_;
};

} // namespace troupe::guest
