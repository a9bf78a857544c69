#pragma once

#include "cli/http/http_client.hpp"

#include <nlohmann/json_fwd.hpp>
#include <string>

namespace troupe {

/// LXD's REST conventions over the http_client: envelopes, errors, operations. One thread at a time.
class server {
public:
  /// `dir`: the daemon's state folder. `stop` may be null and must outlive the server.
  explicit server(const std::string& dir, const interrupt* stop = nullptr) : http_{dir + "/unix.socket", stop} {}
  explicit server(endpoint where, const interrupt* stop = nullptr) : http_{std::move(where), stop} {}

  /// The same server; its calls end when a signal comes.
  server until(const interrupt& stop) const { return server{http_.where(), &stop}; }

  const http_client& http() const noexcept { return http_; }

  /// The whole envelope. An error envelope becomes an error with the server's own sentence.
  outcome<nlohmann::json> request(const http_call& call) const;
  /// The metadata of a GET.
  outcome<nlohmann::json> get(const std::string& target) const;
  /// Sends `body` (null: none) and returns the metadata; waits for the operation when one was started, and fails if it
  /// fails.
  outcome<nlohmann::json> change(const std::string& method, const std::string& target,
                                 const nlohmann::json& body) const;
  /// For answers that are files: the call's taker gets them.
  outcome<void> download(const http_call& call) const;
  /// Waits for the end of the operation that `envelope` names; its final object. Failed operations are errors.
  outcome<nlohmann::json> finish(const nlohmann::json& envelope) const;

private:
  /// A refusal by a remote that does not know us says how to change that.
  error explain(error refused) const;

  http_client http_;
};

/// An error the server answered, with the meaning its HTTP status has.
fault fault_of_status(int status) noexcept;

} // namespace troupe
