#pragma once

#include "backends/image/helper/compressor.hpp"
#include "backends/image/helper/tree_sink.hpp"

#include <memory>
#include <sys/stat.h>

struct archive;
struct archive_entry;

namespace troupe::unpack {

/// What an archive holds of a file or directory besides its content.
struct packed_entry {
  std::string path;
  struct stat facts {};
  std::string link = {};     // target of a symlink
  std::string hardlink = {}; // path of an earlier entry that is the same file
  std::vector<std::pair<std::string, std::string>> xattrs = {};
};

/// Writes a tarball to a descriptor: restricted pax, sparse files with their holes, which are not read.
class tar_writer {
public:
  struct extent { // of a file, in bytes
    off_t begin, end;
  };
  /// `format` and `level`: see `open_compressor`.
  static outcome<tar_writer> open(int fd, const std::string& format, int level);
  /// `content`: an open regular file, -1 for what has none.
  outcome<void> add(const packed_entry& entry, int content);
  outcome<void> finish();

private:
  struct closer {
    void operator()(archive* to) const;
  };
  outcome<void> write_content(int from, extent part, const std::string& path);
  outcome<void> write_zeros(extent part, const std::string& path);
  tl::unexpected<error> failed(const std::string& path) const;

  outcome<void> write_header(archive_entry* header, const packed_entry& entry);
  outcome<void> write_data(const char* data, size_t size, const std::string& path);
  outcome<void> pass_on_full_block();

  std::unique_ptr<compressor> output_;
  std::unique_ptr<std::string> written_; // by libarchive, and not passed on yet
  std::unique_ptr<archive, closer> to_;
  std::vector<char> block_;
};

} // namespace troupe::unpack
