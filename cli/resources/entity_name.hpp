#pragma once

#include "messages/error.hpp"

#include <string>
#include <vector>

namespace troupe {

class server;

struct entity_kind {
  std::string kind, collection; // "storage-pool", "/1.0/storage-pools"
  bool in_project;              // operations name it with its project
  bool by_fingerprint = false;
  bool may_be_unknown = false; // events also name untrusted clients, which are in no collection
};
const std::vector<entity_kind>& entity_kinds();

/// A resource that events and operations are about, as users name it: "c1" is an instance, "network/br0", or
/// "instance/default/c1" in full.
struct entity_name {
  std::string kind, project, name;
  std::string as_typed = {}; // of a kind that is not known here: the server may know it

  std::string of_events() const { return as_typed.empty() ? kind + "/" + project + "/" + name : as_typed; }
  std::string of_operations() const; // which name what belongs to the server without a project
};

/// `project`: where nothing else is said; empty: "default". Fingerprints may be typed by how they begin.
outcome<entity_name> find_entity(const server& daemon, const std::string& typed, const std::string& project);

/// For lists that are empty: an error if there is no such resource, so that a typing mistake does not look like peace.
/// Of kinds that are not known here nothing can be said.
outcome<void> check_entity(const server& daemon, const entity_name& of);

} // namespace troupe
