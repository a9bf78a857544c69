#pragma once

#include "cli/tasks/task.hpp"

namespace troupe {

/// One of several instances that a command is about, and what became of it.
struct target {
  std::string typed;
  remote on;
  std::string name;
  std::optional<error> problem = {};

  std::string path() const { return "/1.0/instances/" + percent_encoded(name); }
};

/// Those that were named; with --all, those of the named remotes (or the default one) whose status is among `from`.
outcome<std::vector<target>> find_targets(const invocation& call, std::initializer_list<std::string_view> from);

/// What to send for one of them; a null target asks for nothing.
struct step {
  std::string method, url;
  nlohmann::json body = nullptr;
};

/// Sends all requests, and waits for all: the server works on them at the same time. Those that failed before are left
/// out.
void do_all(std::vector<target>& targets, const interrupt& stop, const std::string& doing,
            const std::function<outcome<std::optional<step>>(const target&)>& plan);

/// One result is an error or nothing; of several each has a line: "web: stopped".
outcome<void> report(const invocation& call, const std::vector<target>& targets, const std::string& done);

} // namespace troupe
