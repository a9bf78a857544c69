#include "backends/storage/zfs/zfs_names.hpp"

#include "backends/storage/managed/part_store.hpp"

#include <algorithm>
#include <cctype>

namespace troupe {

bool is_zfs_component(std::string_view name) {
  auto is_allowed = [](unsigned char c) {
    return std::isalnum(c) != 0 || c == '_' || c == '-' || c == '.' || c == ':';
  };
  return !name.empty() && name != "." && name != ".." && std::ranges::all_of(name, is_allowed);
}

bool is_handle(std::string_view name) {
  if (name.ends_with(disk_suffix)) name.remove_suffix(disk_suffix.size());
  return name.size() == 36 && name[8] == '-' && name.find_first_not_of("0123456789abcdef-") == name.npos;
}

std::string handle_of_part(std::string_view name, std::string_view label, bool is_of_disk) {
  auto own_name = last_component(name);
  if (!is_handle(label)) return is_handle(own_name) ? own_name : "";
  if (is_snapshot_name(name) && is_of_disk) return key_of_handle(label) + std::string{disk_suffix};
  return std::string{label};
}

} // namespace troupe
