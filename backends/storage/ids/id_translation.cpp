#include "backends/storage/ids/id_translation.hpp"

#include <cstring>
#include <endian.h>
#include <linux/capability.h>
#include <linux/posix_acl.h>
#include <linux/posix_acl_xattr.h>
#include <optional>
#include <sstream>

namespace troupe {
namespace {

std::optional<uint32_t> look_up(const std::vector<id_extent>& map, uint32_t id, uint32_t id_extent::*from,
                                uint32_t id_extent::*to) {
  if (map.empty()) return id;
  for (auto& extent : map)
    if (id >= extent.*from && id - extent.*from < extent.count) return extent.*to + (id - extent.*from);
  return std::nullopt;
}

void translate_acl(std::string& value, const id_translation& ids) {
  posix_acl_xattr_entry entry{};
  for (size_t at = sizeof(posix_acl_xattr_header); at + sizeof entry <= value.size(); at += sizeof entry) {
    std::memcpy(&entry, &value[at], sizeof entry);
    auto tag = le16toh(entry.e_tag);
    if (tag != ACL_USER && tag != ACL_GROUP) continue;
    entry.e_id = htole32((tag == ACL_USER ? ids.user : ids.group)(le32toh(entry.e_id)));
    std::memcpy(&value[at], &entry, sizeof entry);
  }
}

// Revision 3 names the root user for whose namespace the capabilities count. Revision 2 is the same for ID 0.
void translate_capability(std::string& value, const id_translation& ids) {
  if (value.size() != XATTR_CAPS_SZ_2 && value.size() != XATTR_CAPS_SZ_3) return;
  vfs_ns_cap_data data{};
  std::memcpy(&data, value.data(), value.size());
  auto root = ids.user(le32toh(data.rootid));
  uint32_t flags = le32toh(data.magic_etc) & ~uint32_t{VFS_CAP_REVISION_MASK};
  data.magic_etc = htole32(flags | (root == 0 ? VFS_CAP_REVISION_2 : VFS_CAP_REVISION_3));
  data.rootid = htole32(root);
  value.assign(reinterpret_cast<const char*>(&data), root == 0 ? XATTR_CAPS_SZ_2 : XATTR_CAPS_SZ_3);
}

} // namespace

std::vector<id_extent> parse_id_extents(const std::string& map) {
  std::vector<id_extent> out;
  std::istringstream lines{map};
  for (id_extent extent; lines >> extent.inside >> extent.host >> extent.count;) out.push_back(extent);
  return out;
}

id_function id_converter(const std::string& from, const std::string& to) {
  return [from = parse_id_extents(from), to = parse_id_extents(to)](uint32_t id) {
    auto inside = look_up(from, id, &id_extent::host, &id_extent::inside);
    return inside ? look_up(to, *inside, &id_extent::inside, &id_extent::host).value_or(id) : id;
  };
}

std::string id_translation::attribute(std::string_view name, std::string value) const {
  if (name == access_acl_name || name == default_acl_name) translate_acl(value, *this);
  if (name == capability_name) translate_capability(value, *this);
  return value;
}

} // namespace troupe
