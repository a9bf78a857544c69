#include "backends/storage/btrfs/btrfs_config.hpp"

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

} // namespace

constexpr value_form btrfs_options{
    "string", "comma-separated options other than subvol, subvolid, device, ro, remount, bind and loop",
    are_btrfs_options};

} // namespace troupe
