#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

namespace troupe {

inline constexpr const char *access_acl_name = "system.posix_acl_access",
                            *default_acl_name = "system.posix_acl_default", *capability_name = "security.capability";

/// One line of a uid_map or gid_map.
struct id_extent {
  uint32_t inside = 0, host = 0, count = 0;
};
std::vector<id_extent> parse_id_extents(const std::string& map);

using id_function = std::function<uint32_t(uint32_t)>;

/// Converts an ID that is stored with the map `from` to the map `to`. An empty map stands for the guest's own IDs.
/// An ID that one of the maps does not cover is unchanged.
id_function id_converter(const std::string& from, const std::string& to);

/// A change of user and group IDs, wherever a file system stores them.
struct id_translation {
  id_function user, group;

  /// The new value of an extended attribute. Only POSIX ACLs and file capabilities hold IDs.
  std::string attribute(std::string_view name, std::string value) const;
};

} // namespace troupe
