#include "backends/storage/pool_config.hpp"

#include "backends/storage/storage_drivers.hpp"
#include "messages/try.hpp"

#include <algorithm>
#include <climits>
#include <cstdint>
#include <cstdlib>
#include <iterator>

namespace troupe {
namespace {

bool is_pool_text(std::string_view value) { return !has_control_characters(value); }

bool is_pool_source(std::string_view value) {
  auto whole = std::string{value} + '/';
  return whole.starts_with('/') && value.size() < PATH_MAX && is_pool_text(value) && whole.find("/../") == whole.npos &&
         whole.find("/./") == whole.npos;
}

constexpr value_form pool_text{"string", "text", is_pool_text};
constexpr value_form pool_source{"string", "an absolute path without . and ..", is_pool_source};
constexpr value_form pool_key_name{"string", "at most 255 characters without control characters",
                                   [](std::string_view v) { return v.size() <= 255 && is_pool_text(v); }};

// clang-format off
constexpr config_key common_keys[] = {
    {"source", pool_source, "",
     "Location of the pool; cannot be changed. If unset, it is in the server's state directory", {.per_member = true}},
    {"user.*", forms::anything, "", "Free-form user data"},
    {"volume.*", pool_text, "", "Default of that key for new volumes. volume.size also applies to root disks"},
    {"volatile.initial_source", pool_text, "", "The source that the pool was created with (set by the server)",
     {.per_member = true}},
};
// clang-format on

bool is_fixed(std::string_view key) {
  return matches_key("source volatile.* zfs.pool_name lvm.vg_name lvm.use_thinpool lvm.thinpool_* ceph.cluster_name "
                     "ceph.osd.pg_num ceph.osd.pool_name ceph.osd.pool_size cephfs.cluster_name cephfs.path "
                     "cephobject.cluster_name",
                     key);
}

} // namespace

std::vector<config_key> pool_keys(const storage_driver_row& driver) {
  std::vector<config_key> out;
  std::ranges::copy_if(common_keys, std::back_inserter(out),
                       [&](auto& row) { return !find_key(driver.keys, row.key); });
  std::copy(driver.keys.begin(), driver.keys.end(), std::back_inserter(out));
  return out;
}

outcome<void> check_pool_config(std::string_view driver, const config_map& config) {
  auto known = find_storage_driver(driver);
  if (!known) return fail(fault::invalid, "Unknown storage driver " + std::string{driver});
  return check_config({.owner = std::string{driver} + " storage pool",
                       .keys = pool_keys(*known),
                       .key_form = &pool_key_name,
                       .empty_is_unset = false,
                       .unsupported = "rsync.bwlimit rsync.compression",
                       .off_values = "rsync.bwlimit=0 rsync.compression=false"},
                      config);
}

outcome<config_map> check_pool_change(std::string_view driver, const config_map& now, config_map wanted) {
  for (auto& [key, value] : now)
    if (is_fixed(key)) wanted.try_emplace(key, value);
  for (auto& [key, value] : wanted)
    if (is_fixed(key) && get(now, key) != value)
      return fail(fault::invalid, "The config key " + key + " of a storage pool cannot be changed");
  TRY(check_pool_config(driver, wanted));
  return wanted;
}

} // namespace troupe
