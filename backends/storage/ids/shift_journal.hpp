#pragma once

#include "messages/error.hpp"

#include <array>
#include <map>
#include <string>
#include <vector>

namespace troupe {

/// All that is needed to carry out a shift, or to resume it at any point.
struct shift_journal {
  static constexpr size_t bytes_max = 64 << 20;

  /// Old ID to new ID. No new ID is an old one of the same table, so a phase can be repeated.
  using id_table = std::map<uint32_t, uint32_t>;
  struct phase {
    id_table users, groups;
    bool empty() const { return users.empty() && groups.empty(); }
  };

  /// What a change of owner drops from a file, or what must be lifted to allow the change.
  struct saved_file {
    std::string path;         // below the top directory; empty: that directory
    std::string capability;   // the value after the shift; empty: none
    uint32_t set_id_bits = 0; // S_ISUID, S_ISGID
    uint32_t lock_flags = 0;  // FS_IMMUTABLE_FL, FS_APPEND_FL
    bool read_only = false;   // a btrfs subvolume
  };

  std::array<phase, 2> phases; // the second replaces temporary IDs, and is usually empty
  std::vector<saved_file> files;
};

std::string encode_journal(const shift_journal& journal);
/// fault::corrupt unless the bytes are a complete journal.
outcome<shift_journal> decode_journal(std::string_view bytes);

} // namespace troupe
