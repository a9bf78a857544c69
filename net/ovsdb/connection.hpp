#pragma once

#include "messages/unique_fd.hpp"
#include "net/ovsdb/json_splitter.hpp"
#include "net/ovsdb/server_address.hpp"

#include <chrono>
#include <memory>
#include <nlohmann/json.hpp>

struct ssl_st;

namespace troupe {

/// One JSON-RPC connection to an OVSDB server, for one thread. It answers the server's `echo` by itself. An error ends
/// it; its message is the bare reason, such as "Connection refused".
class ovsdb_connection {
public:
  using clock = std::chrono::steady_clock;

  /// A readable `interrupt` descriptor cancels the attempt; -1: none.
  static outcome<ovsdb_connection> open(const ovsdb_endpoint& endpoint, const ovsdb_address& server,
                                        clock::time_point deadline, int interrupt);

  /// Queues a request, which `receive` sends. `params` is the text of a JSON array. Returns its ID.
  uint64_t request(std::string_view method, std::string_view params);
  /// The next reply or notification. Null: the deadline has passed, or `interrupt` is readable.
  outcome<nlohmann::json> receive(clock::time_point deadline, int interrupt);
  /// When the server has last sent a byte.
  clock::time_point last_heard() const { return last_heard_; }

private:
  outcome<void> start_tls(const ovsdb_endpoint& endpoint, clock::time_point deadline, int interrupt);
  /// The bytes that were moved; 0: the socket must become ready for `awaited_` first.
  outcome<size_t> transfer(bool writes, char* bytes, size_t size);
  outcome<bool> exchange_bytes();
  outcome<nlohmann::json> next_message();

  unique_fd socket_;
  std::shared_ptr<ssl_st> tls_;
  std::string output_;
  size_t sent_ = 0;
  json_splitter input_;
  short awaited_ = 0;
  uint64_t requests_ = 0;
  clock::time_point last_heard_ = clock::now();
};

/// Whether the certificates and the key can be used for ssl:.
outcome<void> check_ovsdb_tls(const ovsdb_endpoint& endpoint);

/// The result of a reply. An error of the request, or of an operation of its transaction, is fault::backend_failed.
outcome<nlohmann::json> ovsdb_result(nlohmann::json reply);

} // namespace troupe
