#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace troupe {

/// Which entitlements grant access to the resources of a kind.
enum class permissions : uint8_t {
  own,            // can_view, can_edit and can_delete on the resource, and can_create_… on its project or the server
  of_parent,      // can_view and can_edit on the parent
  administrators, // none
};

/// Which spellings of a name mean the same resource.
enum class name_form : uint8_t { exact, ip_address, dns_name };

/// One kind of resource. Its table, routes, bus methods, permissions, commands and UI page are derived from this row
/// and from its hooks (actors/resources/hooks.hpp).
struct resource_kind {
  std::string_view type;        // "network_forward"; also the entity type and the name of the hooks
  std::string_view title;       // "Network forward"
  std::string_view url;         // "/1.0/networks/{name}/forwards/{forward}": one placeholder per ancestor, then its own
  std::string_view table;       // never changes
  std::string_view parent = {}; // the type that contains it
  std::string_view feature = {}; // it is in a project, which inherits it unless this key is true, or is "always"
  permissions access = permissions::own;
  std::string_view manager = {}; // the entitlement that includes all of them; empty: TYPE_manager, and viewer can view
  bool tenants_may_change = false; // clients that are restricted to the project
  bool renamable = false;
  uint32_t since_format = 0;     // of cluster.mdb, if this row adds the table
  std::string_view command = {}; // "network forward": the client has the standard commands under this name
  std::string_view name_field = "name";
  name_form names = name_form::exact;
  std::string_view fields = "config description"; // that an update can change
  std::string_view columns = "name description";  // of the default list
  std::string_view event = {};                    // the prefix of its events; empty: the type, with dashes
  std::string_view saga = {};                     // one saga kind for all changes; empty: TYPE.create and so on

  bool in_project() const { return !feature.empty(); }
  /// It is in a project, and has no parent that is. A bucket's parent belongs to the server.
  bool is_outermost_in_project() const;
  /// "/1.0/networks/{name}/forwards"
  std::string_view collection() const { return url.substr(0, url.rfind('/')); }
  /// The title within a sentence: "network forward".
  std::string noun() const;
  std::string event_prefix() const;
  /// The spelling in which a name is stored.
  std::string canonical_name(std::string_view name) const;
  /// Its ancestors, the outermost first, and then the kind itself.
  std::vector<const resource_kind*> lineage() const;
  /// The URL with these names in place of the placeholders. Without the last name, it is the collection's URL.
  std::string url_for(std::span<const std::string> names) const;
};

/// Parents come before their children.
std::span<const resource_kind> resource_kinds();
/// nullptr if there is no such kind. It also knows "storage_pool", which can be a parent, but whose routes and changes
/// are written by hand.
const resource_kind* find_resource_kind(std::string_view type);

} // namespace troupe
