#pragma once

#include "cli/takeover/old_server.hpp"

namespace troupe {

/// A kind of resource that is copied through the REST API as it is.
struct copied_kind {
  const char* section; // of the inventory
  const char* noun;
  const char* path;      // of its collection; below its parent, if it has one
  const char* extension; // without it, a server has none
  const char* feature = "";
  const char* parent = "";
};
/// nullptr: the section is not of such a kind.
const copied_kind* find_copied_kind(std::string_view section);

/// Reads all of the server's resources. Each entry has its "project", and those of a `copied_kind` their "collection".
/// See docs/internals/takeover.md.
outcome<nlohmann::json> read_inventory(const old_server& from);

/// "PATH?project=…" for an entry that has a project.
std::string in_project_of(const nlohmann::json& entry, const std::string& path);
std::string instance_path(const nlohmann::json& instance, const char* below = "");
/// A list with recursion. The answer may be null instead of empty.
outcome<nlohmann::json> list_at(const server& on, const std::string& target);

} // namespace troupe
