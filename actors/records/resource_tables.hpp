#pragma once

#include "actors/records/project_homes.hpp"
#include "actors/records/records.hpp"

namespace troupe {

// The tables whose records are resources, and the URLs of those.

struct resource_table {
  table where;
  std::string type; // "storage_volume_snapshot"
  std::string url;  // each {…} takes one part of the key after the project, and the last takes the rest
  std::optional<feature> home = {}; // unset: it is in no project
  std::optional<table> parent = {}; // its keys begin with the parent's
};
std::span<const resource_table> resource_tables();
/// nullptr: its records are no resources.
const resource_table* resource_table_of(table where);

/// Whether a resource of that type has files.
bool holds_data(std::string_view type);

struct resource_address {
  std::string type;
  std::string project; // empty for a resource of the server
  std::string path;    // not percent-encoded

  std::string name() const { return path.substr(path.rfind('/') + 1); }
  std::string url() const;
};
resource_address address_of_record(const record_key& of, std::string_view bytes);

struct path_match {
  record_key record; // it need not exist
  bool is_exact;     // the path is not one below the resource's
};
/// The innermost resource on that path, as a request in `project` means it.
std::optional<path_match> record_on_path(const snapshot& records, std::string_view project, std::string_view path);

/// The resource, and then those below it, such as its snapshots.
std::vector<record_key> with_parts(const snapshot& records, const record_key& of);

} // namespace troupe
