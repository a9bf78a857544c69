#include "backends/backup/helper/ext_files.hpp"

#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"

#include <archive.h>
#include <archive_entry.h>
#include <climits>
#include <ext2fs/ext2fs.h>
#include <memory>
#include <set>

namespace troupe {
namespace {

// libext2fs opens its device by a name, and passes no context.
const disk_bytes_reader* opened_disk = nullptr;

struct partition_channel : struct_io_channel {
  uint64_t start = 0;
};

/// The name of a device is the offset of its partition.
io_manager partition_manager() {
  static struct_io_manager manager{.magic = EXT2_ET_MAGIC_IO_MANAGER};
  manager.open = [](const char* name, int, io_channel* out) -> errcode_t {
    *out = new partition_channel{
        {.magic = EXT2_ET_MAGIC_IO_CHANNEL, .manager = &manager, .block_size = 1024, .refcount = 1},
        parse_number<uint64_t>(name).value_or(0)};
    return 0;
  };
  manager.close = [](io_channel channel) -> errcode_t {
    delete static_cast<partition_channel*>(channel);
    return 0;
  };
  manager.set_blksize = [](io_channel channel, int size) -> errcode_t {
    channel->block_size = size;
    return 0;
  };
  manager.read_blk64 = [](io_channel channel, unsigned long long block, int count, void* into) -> errcode_t {
    auto unit = static_cast<size_t>(channel->block_size);
    std::span buffer{static_cast<char*>(into), static_cast<size_t>(std::abs(count)) * (count < 0 ? 1 : unit)};
    return (*opened_disk)(static_cast<partition_channel*>(channel)->start + block * unit, buffer) ? 0 : EIO;
  };
  manager.read_blk = [](io_channel channel, unsigned long block, int count, void* into) {
    return manager.read_blk64(channel, block, count, into);
  };
  manager.flush = [](io_channel) -> errcode_t { return 0; };
  return &manager;
}

outcome<void> ext_result(errcode_t code) {
  if (code == 0) return {};
  return fail(fault::unsupported, error_message(code));
}

struct ext_entry {
  std::string name;
  ext2_ino_t number = 0;
  ext2_inode inode = {};

  unsigned type() const { return inode.i_mode & S_IFMT; }
};

class ext_reader {
public:
  explicit ext_reader(ext2_filsys opened) : fs_{opened, ext2fs_free} {}

  bool needs_recovery() const { return ext2fs_has_feature_journal_needs_recovery(fs_->super) != 0; }

  outcome<ext_entry> find(const std::string& path) const {
    ext_entry out{path.substr(path.rfind('/') + 1)};
    auto code = ext2fs_namei_follow(fs_.get(), EXT2_ROOT_INO, EXT2_ROOT_INO, path.c_str(), &out.number);
    if (code == EXT2_ET_FILE_NOT_FOUND || code == EXT2_ET_NO_DIRECTORY) return fail(fault::not_found, path);
    TRY(ext_result(code));
    TRY(ext_result(ext2fs_read_inode(fs_.get(), out.number, &out.inode)));
    return out;
  }

  outcome<std::vector<ext_entry>> children(const ext_entry& of) const {
    std::vector<ext_entry> out;
    auto collect = [](ext2_dir_entry* entry, int, int, char*, void* into) {
      std::string name{entry->name, static_cast<size_t>(ext2fs_dirent_name_len(entry))};
      if (name != "." && name != "..") static_cast<decltype(&out)>(into)->push_back({name, entry->inode});
      return 0;
    };
    TRY(check_plain(of));
    if (of.type() == S_IFDIR) TRY(ext_result(ext2fs_dir_iterate(fs_.get(), of.number, 0, nullptr, collect, &out)));
    for (auto& one : out) {
      if (one.name.empty() || one.name.find_first_of(std::string_view{"/\0", 2}) != std::string::npos)
        TRY(ext_result(EXT2_ET_DIR_CORRUPTED));
      TRY(ext_result(ext2fs_read_inode(fs_.get(), one.number, &one.inode)));
    }
    std::ranges::sort(out, {}, &ext_entry::name);
    return out;
  }

  outcome<void> read(ext_entry of, const std::function<outcome<void>(std::string_view)>& take) const {
    TRY(check_plain(of));
    uint64_t left = EXT2_I_SIZE(&of.inode);
    if (ext2fs_is_fast_symlink(&of.inode) != 0) return take({reinterpret_cast<const char*>(of.inode.i_block), left});
    ext2_file_t file = nullptr;
    TRY(ext_result(ext2fs_file_open(fs_.get(), of.number, 0, &file)));
    std::unique_ptr<ext2_file, decltype(&ext2fs_file_close)> owner{file, ext2fs_file_close};
    for (std::string block; left > 0; left -= block.size()) {
      block.resize(std::min<uint64_t>(left, 1 << 20));
      unsigned got = 0;
      TRY(ext_result(ext2fs_file_read(file, block.data(), static_cast<unsigned>(block.size()), &got)));
      TRY(got == block.size() ? take(block) : ext_result(EXT2_ET_SHORT_READ));
    }
    return {};
  }

private:
  static outcome<void> check_plain(const ext_entry& of) {
    return (of.inode.i_flags & EXT4_ENCRYPT_FL) == 0 ? outcome<void>{}
                                                     : fail(fault::unsupported, of.name + " is encrypted");
  }

  std::shared_ptr<struct_ext2_filsys> fs_;
};

outcome<void> print_entries(const ext_reader& files, const ext_entry& top) {
  std::map<unsigned, std::string> types{{S_IFREG, "file"},    {S_IFDIR, "dir"},  {S_IFLNK, "symlink"}, {S_IFBLK, "dev"},
                                        {S_IFCHR, "chardev"}, {S_IFIFO, "fifo"}, {S_IFSOCK, "socket"}};
  auto all = TRY(files.children(top));
  all.insert(all.begin(), top);
  std::string out;
  for (const auto& one : all)
    out += types[one.type()] + ' ' + std::to_string(one.type() == S_IFREG ? EXT2_I_SIZE(&one.inode) : 0) + ' ' +
           std::to_string(one.inode.i_mtime) + ' ' + one.name + '\0';
  return write_all(STDOUT_FILENO, out, "the list");
}

outcome<void> add_to_archive(archive* tar, const ext_reader& files, const ext_entry& one) {
  auto written = [](bool good) {
    return good ? outcome<void>{} : fail(fault::backend_failed, "Cannot write the archive");
  };
  std::string target;
  if (one.type() == S_IFLNK)
    TRY(files.read(one, [&](std::string_view bytes) { return written(target.append(bytes).size() <= PATH_MAX); }));
  std::unique_ptr<archive_entry, decltype(&archive_entry_free)> entry{archive_entry_new(), archive_entry_free};
  archive_entry_copy_pathname(entry.get(), one.name.c_str());
  archive_entry_set_mode(entry.get(), one.inode.i_mode);
  archive_entry_set_uid(entry.get(), inode_uid(one.inode));
  archive_entry_set_gid(entry.get(), inode_gid(one.inode));
  archive_entry_set_mtime(entry.get(), one.inode.i_mtime, 0);
  archive_entry_set_size(entry.get(), static_cast<int64_t>(EXT2_I_SIZE(&one.inode)));
  if (!target.empty()) archive_entry_copy_symlink(entry.get(), target.c_str());
  TRY(written(archive_write_header(tar, entry.get()) >= ARCHIVE_WARN));
  if (one.type() != S_IFREG) return {};
  return files.read(one, [&](std::string_view bytes) {
    return written(archive_write_data(tar, bytes.data(), bytes.size()) == std::ssize(bytes));
  });
}

// As restic's archives, it has only files, directories and symlinks.
outcome<void> print_archive(const ext_reader& files, const ext_entry& top) {
  std::unique_ptr<archive, decltype(&archive_write_free)> tar{archive_write_new(), archive_write_free};
  archive_write_set_format_gnutar(tar.get());
  archive_write_open_fd(tar.get(), STDOUT_FILENO);
  std::set<ext2_ino_t> directories;
  for (std::vector due{top}; !due.empty();) {
    auto one = std::move(due.back());
    due.pop_back();
    if (one.type() != S_IFREG && one.type() != S_IFDIR && one.type() != S_IFLNK) continue;
    if (one.type() == S_IFDIR && !directories.insert(one.number).second) return ext_result(EXT2_ET_DIR_CORRUPTED);
    TRY(add_to_archive(tar.get(), files, one));
    auto children = TRY(files.children(one));
    for (auto& child : children) due.push_back({one.name + '/' + child.name, child.number, child.inode});
  }
  return ext_result(archive_write_close(tar.get()) == ARCHIVE_OK ? 0 : EIO);
}

/// `others` gets the numbers of all partitions that can be read.
outcome<ext_reader> open_partition(const disk_bytes_reader& disk, std::optional<uint32_t> wanted,
                                   std::vector<std::string>& others) {
  initialize_ext2_error_table();
  opened_disk = &disk;
  auto offsets = partition_offsets(disk);
  std::vector<ext_reader> fitting;
  std::string problems;
  for (auto [number, offset] : offsets) {
    ext2_filsys opened = nullptr;
    auto code = ext2fs_open(std::to_string(offset).c_str(), EXT2_FLAG_64BITS, 0, 0, partition_manager(), &opened);
    if (code != 0 && code != EXT2_ET_BAD_MAGIC)
      problems += "Partition " + std::to_string(number) + ": " + error_message(code) + ". ";
    if (code != 0) continue;
    ext_reader files{opened};
    others.push_back(std::to_string(number));
    if (wanted ? number == *wanted : offsets.size() == 1 || files.find("/etc")) fitting.push_back(files);
  }
  if (others.empty())
    return fail(fault::unsupported,
                problems + "It has no readable ext2, ext3 or ext4 partition; restore it under another name");
  if (fitting.size() != 1)
    return fail(fault::unsupported, problems + "Choose one of its ext4 partitions (" + joined(others, ", ") +
                                        "), as in " + others.back() + ":/PATH");
  if (fitting.front().needs_recovery())
    return fail(fault::unsupported,
                "No agent had frozen its file system, so the journal must be replayed; restore it under another name");
  return fitting.front();
}

} // namespace

outcome<void> print_from_disk(const disk_bytes_reader& disk, const std::string& path, bool lists) {
  auto colon = path.starts_with('/') ? std::string::npos : path.find(':');
  auto inside = path.substr(colon + 1);
  std::vector<std::string> partitions;
  auto files = TRY(open_partition(disk, parse_number<uint32_t>(path.substr(0, colon)), partitions));
  auto found = files.find(inside);
  if (!found && found.error().code == fault::not_found)
    return fail(fault::not_found,
                "The disk's ext4 partitions are " + joined(partitions, ", ") + ", and NUMBER:/PATH chooses one");
  auto top = TRY(found);
  if (lists) return print_entries(files, top);
  top.name = inside.size() > 1 ? inside.substr(1) : ".";
  if (top.type() == S_IFDIR) return print_archive(files, top);
  return files.read(top, [](std::string_view bytes) { return write_all(STDOUT_FILENO, bytes, "the file"); });
}

} // namespace troupe
