#pragma once

#include "cli/list/list.hpp"
#include "cli/resources/resource.hpp"

#include <nlohmann/json.hpp>

namespace troupe {

/// A kind of thing that has a name and a collection, as data.
struct thing_kind {
  const char* noun;       // "profile"
  const char* argument;   // "PROFILE", of commands that are about one
  const char* collection; // "/1.0/profiles"
  std::span<const yaml_field> writable;
  std::span<const column> columns;
};

extern const thing_kind instance_kind, profile_kind, network_kind, pool_kind, project_kind;

thing make_thing(const thing_kind& of, remote on, const std::string& name);

/// What is typed: "web", "office:web".
outcome<thing> find_typed(const thing_kind& of, const invocation& call, const std::string& typed);

/// The thing that the command line names.
outcome<thing> find_named(const thing_kind& of, const invocation& call);

template <const thing_kind& Kind>
outcome<thing> named(const invocation& call) {
  return find_named(Kind, call);
}

/// Lists a collection on the server that the argument REMOTE names; `query` besides recursion=1.
outcome<nlohmann::json> read_collection(const invocation& call, const std::string& path, const std::string& query = "");

template <const thing_kind& Kind>
outcome<void> list_things(const invocation& call) {
  return read_collection(call, Kind.collection).and_then([&](auto all) { return print_list(call, Kind.columns, all); });
}

/// Makes the thing that is named, with the KEY=VALUEs that were typed, --description, and `more` fields.
outcome<void> create_named(const thing_kind& of, const invocation& call, nlohmann::json more);

std::string users_of(const nlohmann::json& object); // the length of its used_by

} // namespace troupe
