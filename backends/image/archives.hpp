#pragma once

#include "backends/image/backup_layout.hpp"
#include "backends/image/image_store.hpp"
#include "backends/instance/root_mount.hpp"
#include "backends/storage/storage_driver.hpp"

#include <string>
#include <vector>

namespace troupe {

// Writing the archives of images and backups, and reading those of backups, by the confined helpers. All calls block.

/// How an archive is compressed: an algorithm and its level, never a command.
struct compression {
  std::string algorithm; // none, gzip, bzip2, lzma, xz, zstd
  int level = 0;         // 0: the algorithm's own choice
};
/// "none", "gzip", "zstd-19", or a command line as LXD takes it ("zstd -T0 -19", "pigz"), which is read and never run.
/// fault::invalid for anything else, fault::unsupported for what LXD knows besides.
outcome<compression> parse_compression(std::string_view text);

/// A file, or what a volume holds (metadata.yaml, templates/ and rootfs/, but no disk of a virtual machine); of two
/// files with one name the first counts.
struct archive_part {
  std::string name; // of the file; or what stands before the names of the tree: "backup/container"
  std::optional<std::string> content = {}; // a file with that in it
  unique_fd file = {};                     // a file
  std::optional<root_mount> volume = {};   // neither: a tree
  bool whole = false;                      // of the tree: all that is in its directory, whatever it is called
};

/// A volume as backups hold it: the tree NAME, of a virtual machine its firmware's variables, and what is a disk as
/// NAME.img.
outcome<std::vector<archive_part>> backup_parts(backup_kind kind, const std::string& name, root_mount volume);

/// The disk of a virtual machine as images hold it: packed as qcow2, into an unnamed file in `spool`.
/// fault::too_large: no image may have such a disk.
outcome<unique_fd> pack_disk(const root_mount& volume, const std::string& spool, const progress_sink& progress,
                             const cancel_token* stop);

class sha256_sum;

/// Packs into the empty file `into`, puts it on disk, and returns its size. `sum` gets the bytes on their way.
/// Progress: bytes read, of an unknown total.
outcome<uint64_t> pack_archive(std::vector<archive_part> parts, const compression& how, const unique_fd& into,
                               const progress_sink& progress, const cancel_token* stop, sha256_sum* sum = nullptr);

/// The same into a socket, which the packer writes to directly.
outcome<void> stream_archive(std::vector<archive_part> parts, const compression& how, int socket,
                             const progress_sink& progress, const cancel_token* stop);

/// index.yaml of a backup, as it is; the rest stays unread.
outcome<std::string> read_backup_index(const unique_fd& archive, const cancel_token* stop);

/// Where a tree of a backup goes: into an empty volume.
struct backup_target {
  std::string tree;
  new_volume* volume;
};
/// Unpacks all trees in one pass, and creates the disks; each must be there, and no other snapshot, which come last.
/// Returns the backup.yaml beside an instance; empty: there was none.
outcome<std::string> unpack_backup(backup_kind kind, const unique_fd& archive,
                                   const std::vector<backup_target>& targets, const progress_sink& progress,
                                   const cancel_token* stop, const skip_sink& skipped = nullptr);

/// The streams of an optimised backup, into an empty file for each tree; all must be there, and nothing else. Returns
/// its optimized_header.yaml, if it has one.
outcome<std::string> unpack_streams(backup_kind kind, const unique_fd& archive, const std::vector<std::string>& trees,
                                    const std::vector<unique_fd>& files, const progress_sink& progress,
                                    const cancel_token* stop);

} // namespace troupe
