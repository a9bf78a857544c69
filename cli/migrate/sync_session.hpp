#pragma once

#include "cli/remote/remote.hpp"
#include "runtime/base/sync_protocol.hpp"

#include <deque>

namespace troupe {

namespace sftp = files::sftp;
namespace syncing = files::sync;

/// A connection on which requests of runtime/base/sync_protocol.hpp are sent without waiting for their replies. A call
/// returns the first error of an earlier request. fault::unavailable: the connection is lost.
class sync_session {
public:
  /// `disk`: the name of a VM's device; empty: the files of a container.
  static outcome<sync_session> open(const remote& on, const std::string& instance, const std::string& disk);

  using arguments = std::function<void(sftp::writer&)>;
  outcome<void> tell(syncing::request what, const std::string& path, const arguments& add = {});
  /// Returns the ticket for `result`.
  outcome<uint32_t> ask(syncing::request what, const std::string& path, const arguments& add = {});
  outcome<std::string> result(uint32_t ticket);
  /// Returns when all that was sent is on the server's disk.
  outcome<void> flush();

private:
  struct open_request {
    uint32_t id;
    std::string path;
    bool is_awaited;
  };
  sync_session(http_client::upgraded link, std::string subject, const interrupt* stop)
      : link_{std::move(link.stream)}, inbox_{std::move(link.first_bytes)}, subject_{std::move(subject)}, stop_{stop} {}

  outcome<uint32_t> send(syncing::request what, const std::string& path, const arguments& add, bool is_awaited);
  outcome<void> take_replies();
  outcome<void> exchange_until(const std::function<bool()>& is_done);

  std::unique_ptr<connection> link_;
  std::string inbox_, outbox_, subject_;
  const interrupt* stop_;
  uint32_t last_id_ = 0;
  std::deque<open_request> open_;
  std::map<uint32_t, std::string> results_;
};

} // namespace troupe
