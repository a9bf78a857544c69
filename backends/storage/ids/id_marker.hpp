#pragma once

#include "backends/instance/id_maps.hpp"
#include "backends/storage/ids/tree_shift.hpp"

namespace troupe {

enum class shift_stage : uint8_t {
  none,
  scan,  // no file has changed, and the journal may be partial
  first, // the journal's phases, on the way to the marker's maps
  second,
  done, // the journal may still exist
};

/// A volume without a marker has the default value.
struct id_marker {
  id_maps maps;
  shift_stage stage = shift_stage::none;
  std::string journal = {}; // its name in the volume's directory, unless the stage is `none`
};

/// The marker and the journal of one volume. Both are untrusted input.
class marked_volume {
public:
  static outcome<marked_volume> open(const std::string& directory, bool is_custom);

  /// fault::corrupt if something else is in the marker's place.
  outcome<id_marker> read() const;
  /// Records a stage of a shift, atomically and durably.
  outcome<void> write(const id_marker& marker) const;
  /// Records that the tree has these maps, and removes the journal.
  outcome<void> finish(const id_maps& maps, const std::string& journal) const;

  /// In a custom volume the name is random, so that no guest's file has it.
  std::string new_journal_name() const;
  outcome<void> write_journal(const std::string& name, const shift_journal& journal) const;
  outcome<shift_journal> read_journal(const std::string& name) const;
  outcome<void> remove_journal(const std::string& name) const;

  /// The guest's files.
  outcome<shifted_tree> guest_tree(const std::string& journal) const;
  /// Makes all changes to the tree durable. The marker must name `journal`.
  outcome<void> sync_tree(const std::string& journal) const;

private:
  marked_volume(unique_fd directory, bool is_custom) : directory_{std::move(directory)}, is_custom_{is_custom} {}

  outcome<std::string> read_text() const;
  outcome<void> write_text(const std::string& text) const;
  outcome<std::string> read_file(const std::string& name, size_t bytes_max) const;
  outcome<void> create_file(const std::string& name, std::string_view content) const;
  outcome<void> remove(const std::string& name) const;
  outcome<void> commit_zfs_attributes(const std::string& journal) const;

  unique_fd directory_;
  bool is_custom_;
};

} // namespace troupe
