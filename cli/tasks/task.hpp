#pragma once

#include "cli/remote/remote.hpp"

#include <nlohmann/json.hpp>
#include <optional>

namespace troupe {

class interrupt;

/// Something that the server does for us. On a terminal its progress is shown once it takes over a second. A signal
/// cancels what can be cancelled, and says so.
class task {
public:
  /// Sends the request; fails if it is refused. `subject` is what the user reads: "Creating web".
  /// `plan`: the digest of a confirmed plan; the server refuses the request if its consequences are others by now.
  static outcome<task> begin(const remote& on, const interrupt& stop, std::string subject, const std::string& method,
                             const std::string& target, const nlohmann::json& body, const std::string& plan = "");

  /// Waits for the end: the operation, or the metadata of a request that was done at once.
  outcome<nlohmann::json> finish();
  /// The same for an operation that restarts its daemon, and that the next daemon resumes.
  outcome<nlohmann::json> finish_across_restarts();
  /// The operation as it was last seen, also if it has failed.
  const nlohmann::json& operation() const { return answer_; }

private:
  task(const remote& on, const interrupt& stop, std::string subject, nlohmann::json envelope);
  outcome<nlohmann::json> wait(std::optional<int> timeout_ms);
  outcome<void> watch();
  outcome<nlohmann::json> await_end();
  outcome<nlohmann::json> await_restart();
  outcome<nlohmann::json> result_of(outcome<nlohmann::json> operation);
  std::string follow_command() const;
  tl::unexpected<error> give_up();

  remote on_; // whose calls no signal ends: they say what became of it
  const interrupt* stop_;
  std::string subject_, path_;
  nlohmann::json answer_;
};

/// Prints what the server says that a finished operation has left out or changed on its own.
void print_notices(const nlohmann::json& operation);

/// Begins and finishes.
outcome<nlohmann::json> do_task(const remote& on, const interrupt& stop, const std::string& subject,
                                const std::string& method, const std::string& target, const nlohmann::json& body,
                                const std::string& plan = "");

/// The server's sentence about one of the things that a user may have named: with its name, if it has none.
error about(const std::string& name, error why);

/// Where the server puts what it made: the last part of the first URL of `kind` among an operation's resources.
std::string made_name(const nlohmann::json& operation, const std::string& kind);

} // namespace troupe
