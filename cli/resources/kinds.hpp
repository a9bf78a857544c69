#pragma once

#include "cli/base/fields.hpp"
#include "cli/list/list.hpp"
#include "cli/remote/chosen_server.hpp"
#include "cli/resources/resource.hpp"
#include "messages/resource_kinds.hpp"
#include "messages/try.hpp"

#include <deque>

namespace troupe {

/// What commands need to know of a kind of resource.
struct client_kind {
  std::string noun;       // "profile"
  std::string argument;   // "PROFILE": the positional that names one
  std::string collection; // "/1.0/profiles"
  std::span<const yaml_field> writable;
  std::span<const column> columns;
};

/// Stores a value until the program ends, for tables that are built at run time and hold only pointers.
template <class T>
const T& retained(T value) {
  static std::deque<T> all;
  return all.emplace_back(std::move(value));
}

/// The rows of resource_kinds() that have a command, and one for storage pools.
std::vector<const resource_kind*> command_kinds();
/// The last word of the title, in capitals: "POOL".
std::string argument_of(const resource_kind& row);
/// Derived from the row; `columns` replace the row's.
client_kind client_kind_of(const resource_kind& row, std::span<const column> columns = {});

extern const client_kind instance_kind, profile_kind, network_kind, pool_kind, project_kind;

resource make_resource(const client_kind& of, remote on, const std::string& name);

/// The resource of a typed name: "web", "office:web".
outcome<resource> find_typed(const client_kind& of, const invocation& call, const std::string& typed);

/// The resource that the command line names.
outcome<resource> find_named(const client_kind& of, const invocation& call);

template <const client_kind& Kind>
outcome<resource> named(const invocation& call) {
  return find_named(Kind, call);
}

/// For kinds whose names may contain a colon, and so cannot start with a remote.
template <const client_kind& Kind>
outcome<resource> named_without_remote(const invocation& call) {
  auto on = TRY(chosen_server(call));
  on.project = "default"; // these kinds belong to no project, so the chosen one need not exist
  return make_resource(Kind, std::move(on), call.text(Kind.argument));
}

/// Lists a collection on the server that the argument REMOTE names; `query` is sent besides recursion=1.
outcome<nlohmann::json> read_collection(const invocation& call, const std::string& path, const std::string& query = "");

template <const client_kind& Kind>
outcome<void> list_resources(const invocation& call) {
  return print_list(call, Kind.columns, TRY(read_collection(call, Kind.collection)));
}

/// The request that creates a resource: `body`, the typed KEY=VALUE pairs and --description, laid over the definition
/// on the standard input.
outcome<nlohmann::json> creation_request(const resource& one, const invocation& call, nlohmann::json body);
/// Sends that request to the resource's collection.
outcome<void> create_typed(const resource& one, const invocation& call, nlohmann::json body);

} // namespace troupe
