#include "cli/migrate/block_source.hpp"

#include "cli/migrate/write_trace.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/sync_protocol.hpp"

#include <linux/fs.h>
#include <sys/ioctl.h>

namespace troupe {
namespace {

class file_range_source final : public block_source {
public:
  file_range_source(unique_fd file, std::string name, uint64_t offset, uint64_t size)
      : file_{std::move(file)}, name_{std::move(name)}, offset_{offset}, size_{size}, changed_at_{change_time()} {}

  uint64_t size() const override { return size_; }

  outcome<std::string_view> read(uint64_t offset, size_t bytes) override {
    buffer_.resize(files::sync::is_hole(file_.get(), offset_ + offset, bytes) ? 0 : bytes);
    if (int number = files::sync::read_padded(file_.get(), offset_ + offset, buffer_.data(), buffer_.size()))
      return fail_errno(number, "Cannot read " + name_);
    return buffer_;
  }

  bool mark_changes(std::vector<bool>& blocks) override {
    auto now = change_time();
    if (std::exchange(changed_at_, now) == now) return true;
    blocks.assign(blocks.size(), true);
    return false;
  }

private:
  std::pair<time_t, long> change_time() const {
    struct stat facts {};
    fstat(file_.get(), &facts);
    return {facts.st_ctim.tv_sec, facts.st_ctim.tv_nsec};
  }

  unique_fd file_;
  std::string name_, buffer_;
  uint64_t offset_, size_;
  std::pair<time_t, long> changed_at_;
};

// The page cache of a disk does not see what is written through its partitions and file systems.
class device_source final : public block_source {
public:
  device_source(unique_fd device, const std::string& name, uint64_t size)
      : device_{std::move(device)}, name_{name}, size_{size}, trace_{name, size} {}

  uint64_t size() const override { return size_; }

  outcome<std::string_view> read(uint64_t offset, size_t bytes) override {
    if (int number = files::sync::read_padded(device_.get(), offset, buffer_, bytes))
      return fail_errno(number, "Cannot read /dev/" + name_);
    return std::string_view{buffer_, bytes};
  }

  bool mark_changes(std::vector<bool>& blocks) override { return trace_.mark_writes(blocks); }

private:
  unique_fd device_;
  std::string name_;
  uint64_t size_;
  write_trace trace_;
  alignas(4096) char buffer_[files::sync::block_bytes];
};

} // namespace

block_source_ptr file_blocks(unique_fd file, std::string name, uint64_t offset, uint64_t size) {
  return std::make_unique<file_range_source>(std::move(file), std::move(name), offset, size);
}

outcome<block_source_ptr> device_blocks(const std::string& name) {
  auto path = "/dev/" + name;
  auto device = TRY(open_path(path, O_RDONLY | O_DIRECT));
  uint64_t size = 0;
  int sector = 0;
  if (ioctl(device.get(), BLKGETSIZE64, &size) != 0 || ioctl(device.get(), BLKSSZGET, &sector) != 0)
    return fail_errno(errno, "Cannot get the size of " + path);
  if (sector != 512)
    return fail(fault::unsupported,
                path + " has sectors of " + std::to_string(sector) + " bytes, and the disks of a VM have 512");
  return std::make_unique<device_source>(std::move(device), name, size);
}

} // namespace troupe
