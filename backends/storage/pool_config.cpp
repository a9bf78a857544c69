#include "backends/storage/pool_config.hpp"

#include "backends/storage/size.hpp"
#include "backends/storage/storage_drivers.hpp"

#include <algorithm>
#include <climits>
#include <cstdint>
#include <cstdlib>
#include <iterator>
#include <sys/random.h>

namespace troupe {
namespace {

using problem = std::string;

problem check_source(std::string_view value) {
  if (value.empty()) return {};
  if (value.front() != '/') return "must be an absolute path";
  if (value.size() >= PATH_MAX) return "is too long";
  auto whole = std::string{value} + '/';
  if (whole.find("/../") != whole.npos || whole.find("/./") != whole.npos) return "must not contain . or ..";
  return {};
}

problem anything(std::string_view) { return {}; }

constexpr pool_key common_keys[] = {
    {"source", check_source, "Location of the pool; cannot be changed. If unset, it is in the server's state directory",
     "an absolute path"},
    {"rsync.bwlimit", nullptr},
    {"rsync.compression", nullptr},
    {"user.", anything, "Free-form user data", "text"},
    {"volatile.initial_source", anything, "The source that the pool was created with (set by the server)", "text"},
    {"volume.", nullptr},
};

const pool_key* find_key(std::span<const pool_key> keys, std::string_view key) {
  for (auto& row : keys) {
    bool is_family = row.key.ends_with('.');
    if (is_family ? key.starts_with(row.key) && key.size() > row.key.size() : key == row.key) return &row;
  }
  return nullptr;
}

bool has_control(std::string_view text) {
  return std::any_of(text.begin(), text.end(), [](unsigned char c) { return c < 0x20 || c == 0x7f; });
}

outcome<void> check_entry(const storage_driver_row& driver, const std::string& key, const std::string& value) {
  if (key.size() > 255 || has_control(key))
    return fail(fault::invalid, "A storage pool's config has a key that is too long or not text");
  auto row = find_key(common_keys, key);
  if (!row) row = find_key(driver.keys, key);
  if (!row)
    return fail(fault::invalid, "The storage driver " + std::string{driver.traits.name} + " has no config key " + key);
  if (!row->check) return fail(fault::unsupported, "The storage pool config key " + key + " is not supported yet");
  problem why = row->key != "user." && has_control(value) ? "must not contain control characters" : row->check(value);
  if (!why.empty()) return fail(fault::invalid, "The value of the storage pool config key " + key + " " + why);
  return {};
}

bool is_fixed(std::string_view key) { return key == "source" || key.starts_with("volatile."); }

} // namespace

std::span<const pool_key> common_pool_keys() { return common_keys; }

std::string check_pool_size(std::string_view value) {
  constexpr uint64_t size_min = 128ull << 20; // below this mkfs.btrfs makes file systems that are full from the start
  auto size = parse_size(value);
  if (!size) return "is not a size such as 10GiB";
  return *size < size_min ? "must be at least 128MiB" : "";
}

outcome<void> check_pool_config(std::string_view driver, const config_map& config) {
  auto known = find_storage_driver(driver);
  if (!known) return fail(fault::invalid, "There is no storage driver " + std::string{driver});
  for (auto& [key, value] : config)
    if (auto checked = check_entry(*known, key, value); !checked) return checked;
  return {};
}

outcome<config_map> check_pool_change(std::string_view driver, const config_map& now, config_map wanted) {
  for (auto& [key, value] : now)
    if (is_fixed(key)) wanted.try_emplace(key, value);
  for (auto& [key, value] : wanted)
    if (is_fixed(key) && get(now, key) != value)
      return fail(fault::invalid, "The config key " + key + " of a storage pool cannot be changed");
  auto checked = check_pool_config(driver, wanted);
  return checked ? outcome<config_map>{std::move(wanted)} : tl::unexpected{checked.error()};
}

std::string random_uuid() {
  unsigned char bytes[16];
  for (size_t have = 0; have < sizeof bytes;)
    if (auto got = getrandom(bytes + have, sizeof bytes - have, 0); got > 0) have += static_cast<size_t>(got);
  bytes[6] = static_cast<unsigned char>((bytes[6] & 0x0f) | 0x40);
  bytes[8] = static_cast<unsigned char>((bytes[8] & 0x3f) | 0x80);
  static constexpr char digits[] = "0123456789abcdef";
  std::string out;
  for (size_t i = 0; i < sizeof bytes; ++i) {
    if (i == 4 || i == 6 || i == 8 || i == 10) out += '-';
    out += digits[bytes[i] >> 4];
    out += digits[bytes[i] & 15];
  }
  return out;
}

} // namespace troupe
