#include "backends/storage/btrfs/btrfs_config.hpp"

#include "runtime/base/size.hpp"

namespace troupe {
namespace {

// The pool is the whole file system on its one device, and writable: options that say otherwise are refused.
bool are_btrfs_options(std::string_view value) {
  for (std::string_view rest = value; !rest.empty();) {
    auto word = rest.substr(0, rest.find(','));
    if (word.empty() || has_word("subvol subvolid device ro remount bind loop", word.substr(0, word.find('='))))
      return false;
    rest.remove_prefix(std::min(word.size() + 1, rest.size()));
  }
  return !has_control_characters(value);
}

bool is_btrfs_uuid(std::string_view value) {
  static constexpr std::string_view shape = "xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx";
  auto fits = [](char c, char want) {
    return want == '-' ? c == '-' : (c >= '0' && c <= '9') || (c >= 'a' && c <= 'f');
  };
  return value.size() == shape.size() && std::equal(value.begin(), value.end(), shape.begin(), fits);
}

// Below this size mkfs.btrfs creates file systems that are full from the start.
bool is_btrfs_size(std::string_view value) {
  return !has_control_characters(value) && parse_size(value).value_or(0) >= 128ull << 20;
}

} // namespace

constexpr value_form btrfs_size{"string", "a size of at least 128MiB", is_btrfs_size};
constexpr value_form btrfs_uuid{"string", "a lower-case UUID", is_btrfs_uuid};
constexpr value_form btrfs_options{
    "string", "comma-separated options other than subvol, subvolid, device, ro, remount, bind and loop",
    are_btrfs_options};

} // namespace troupe
