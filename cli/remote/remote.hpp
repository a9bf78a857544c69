#pragma once

#include "cli/base/command.hpp"
#include "cli/http/server.hpp"

namespace troupe {

/// Where a command works: a server, and a project there.
struct remote {
  server at;
  std::string project;
  std::string name = {};   // what the user calls the server; empty: he has named a folder of this host
  std::string member = {}; // of a cluster, or @GROUP; empty: the server chooses

  /// A path of this project: url("/1.0/instances/" + percent_encoded(name), "recursion=1").
  std::string url(const std::string& path, const std::string& query = "") const;
  /// What to type before a resource there, for hints: "office:", or nothing on this host.
  std::string prefix() const { return name.empty() || name == "local" ? "" : name + ":"; }
  /// The same server, whose calls end when a signal comes.
  remote until(const interrupt& stop) const { return {at.until(stop), project, name, member}; }
  /// The same cluster, whose URLs name the member of the option --target.
  remote targeted(const invocation& call) const { return {at, project, name, call.text("--target")}; }
};

/// What the user named: "web", or "office:web" on a remote of the stock client's configuration. "office:" has no name.
struct remote_name {
  remote on;
  std::string name;
};

/// `typed` may be empty: the default remote. The project is that of --project, or the remote's.
outcome<remote_name> find_remote(const invocation& call, std::string_view typed);

class client_configuration;
struct remote_entry;

/// The host and port of a URL that begins with https://.
endpoint https_endpoint(std::string_view url);

/// How to reach a remote; `dir` is the state folder of the daemon here.
outcome<endpoint> endpoint_of(const client_configuration& known, const remote_entry& entry, const std::string& dir);

} // namespace troupe
