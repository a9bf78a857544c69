#pragma once

#include "backends/image/helper/report.hpp"
#include "backends/image/helper/tar_writer.hpp"
#include "backends/image/unpack_rules.hpp"
#include "backends/storage/ids/id_translation.hpp"
#include "messages/unique_fd.hpp"

#include <map>
#include <set>

namespace troupe::unpack {

/// Packs what a volume holds: metadata.yaml, templates/, boot/ and rootfs/. What the rules would not let be unpacked
/// again is refused here already. Links are never followed, mounts never entered; sockets are left out, of extended
/// attributes all but the container's own. The tree must be a snapshot or a private copy: an entry that vanishes, or a
/// directory that changes while it is read, is an error.
class tree_reader {
public:
  /// `prefix`: before each name, "" or "backup/container". `taken`: names that are in the archive already.
  /// `to_guest`: turns the IDs on disk into the guest's own.
  tree_reader(unique_fd root, std::string prefix, unpack_limits limits, const std::set<std::string>& taken,
              id_translation to_guest, tar_writer& to, report& told)
      : root_{std::move(root)}, prefix_{std::move(prefix)}, rules_{limits, "volume"}, taken_{taken},
        to_guest_{std::move(to_guest)}, to_{to}, told_{told} {}
  outcome<void> run();
  /// All that the directory holds instead, and its own owner and mode: of a custom volume.
  outcome<void> run_whole();

private:
  struct node {
    int parent;
    const char* name;
    std::string path; // in the tree: "rootfs/etc"
  };
  /// Adds one entry to the archive. Returns a directory's descriptor if its contents are to follow.
  outcome<unique_fd> take(const node& n);
  outcome<unique_fd> directory(const node& n, packed_entry entry);
  outcome<void> children(unique_fd of, std::string path);
  outcome<void> leaf(const node& n, packed_entry entry);
  outcome<void> file(const node& n, packed_entry entry);
  outcome<void> symlink(const node& n, packed_entry entry);
  outcome<void> add(packed_entry entry, int content = -1);
  outcome<bool> admits(const node& n, const packed_entry& entry);
  std::string in_archive(const std::string& path) const { return prefix_.empty() ? path : prefix_ + '/' + path; }

  unique_fd root_;
  std::string prefix_;
  unpack_rules rules_;
  const std::set<std::string>& taken_;
  id_translation to_guest_;
  bool in_guest_tree_ = false;                // the files beside rootfs are never shifted
  archive_form form_ = archive_form::unified; // rootfs: paths are below the root
  tar_writer& to_;
  report& told_;
  std::map<std::pair<dev_t, ino_t>, std::string> linked_; // several names, one file -> the first name
};

} // namespace troupe::unpack
