#pragma once

#include <random>
#include <string>

namespace guest {

/// The data that a guest keeps in the directory `store` of one mount.
///
/// Each record is appended to `a-log` and synced, and then written to `z-table` and synced. At any instant, the table
/// therefore has the last record of the log or the one before. `m-tree` is between them, so that a copy in the order of
/// the names reads them far apart. A record is a line with its segment, its number, and `e` if an edit of the tree
/// follows it. A segment is what one guest writes from opening a store until it closes it.
class store {
public:
  /// `mount` is a descriptor of the mount point, and belongs to the store. A path would lead elsewhere once the disk is
  /// detached.
  store(std::string mount_point, int mount);
  store(const store&) = delete;
  store& operator=(const store&) = delete;
  ~store();

  /// Writes the record with this number. Waits for a later call while the store is locked by another guest, or cannot
  /// be written.
  void write_record(unsigned number, const std::string& run, std::minstd_rand& random);

private:
  bool open_files(const std::string& segment);
  bool lock();
  void close_files();
  bool append(unsigned number, bool precedes_edit);

  std::string mount_point_;
  int mount_;
  std::string directory_;
  std::string segment_; // empty while the store is closed
  int log_ = -1;
  int table_ = -1;
  unsigned records_ = 0;       // of this segment
  unsigned refused_locks_ = 0; // in a row
};

} // namespace guest
