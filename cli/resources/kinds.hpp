#pragma once

#include "cli/list/list.hpp"
#include "cli/resources/resource.hpp"

#include <nlohmann/json.hpp>

namespace troupe {

/// A kind of resource that has a name and a collection, as data.
struct client_kind {
  const char* noun;       // "profile"
  const char* argument;   // "PROFILE", of commands that are about one
  const char* collection; // "/1.0/profiles"
  std::span<const yaml_field> writable;
  std::span<const column> columns;
};

extern const client_kind instance_kind, profile_kind, network_kind, pool_kind, project_kind;

resource make_resource(const client_kind& of, remote on, const std::string& name);

/// What is typed: "web", "office:web".
outcome<resource> find_typed(const client_kind& of, const invocation& call, const std::string& typed);

/// The resource that the command line names.
outcome<resource> find_named(const client_kind& of, const invocation& call);

template <const client_kind& Kind>
outcome<resource> named(const invocation& call) {
  return find_named(Kind, call);
}

/// Lists a collection on the server that the argument REMOTE names; `query` besides recursion=1.
outcome<nlohmann::json> read_collection(const invocation& call, const std::string& path, const std::string& query = "");

template <const client_kind& Kind>
outcome<void> list_resources(const invocation& call) {
  return read_collection(call, Kind.collection).and_then([&](auto all) { return print_list(call, Kind.columns, all); });
}

/// Makes the resource that is named, with the KEY=VALUEs that were typed, --description, and `more` fields.
outcome<void> create_named(const client_kind& of, const invocation& call, nlohmann::json more);

std::string users_of(const nlohmann::json& object); // the length of its used_by

} // namespace troupe
