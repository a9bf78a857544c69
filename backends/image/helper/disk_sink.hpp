#pragma once

#include "backends/image/helper/tree_sink.hpp"
#include "messages/unique_fd.hpp"

#include <functional>
#include <map>

namespace troupe::unpack {

/// Writes below one directory. The rules have judged the names already; the kernel judges them again: every parent is
/// opened beneath the root without following any link, every file is created, never opened.
class disk_sink final : public tree_sink {
public:
  /// An image that has whiteouts or overlayfs's attributes gets the file `no_layer_name` (overlay_marks.hpp).
  disk_sink(unique_fd root, bool is_image) : root_{std::move(root)}, is_image_{is_image} {}
  /// The disk is written as records of that tree (disk_records.hpp), and not as a file.
  void pass_on_disk(uint64_t tree) { tree_ = tree; }
  bool wants_data(std::string_view) const noexcept override { return true; }
  outcome<void> directory(const placement& at, const attributes& attrs) override;
  outcome<void> symlink(const placement& at, const attributes& attrs) override;
  outcome<void> hardlink(const placement& at) override;
  outcome<void> node(const placement& at, const attributes& attrs) override;
  outcome<void> begin_file(const placement& at, uint64_t size) override;
  outcome<void> write(uint64_t offset, const char* data, size_t size) override;
  outcome<void> end_file(const attributes& attrs) override;
  outcome<void> remove(const std::string& path, entry_kind kind) override;
  outcome<void> finish() override;
  const omissions& skipped_devices() const noexcept { return skipped_devices_; }
  const omissions& skipped_attributes() const noexcept { return skipped_attributes_; }

private:
  outcome<unique_fd> open_beneath(const std::string& path);
  outcome<int> parent_of(const std::string& path);
  outcome<void> write_at(uint64_t offset, const char* data, size_t size);
  bool passes_on() const { return sparse_ && tree_; }
  outcome<int> make_way(const placement& at); // the parent, with an earlier entry of that name removed
  outcome<void> mark_no_layer();
  using xattr_setter = std::function<int(const std::string& name, const std::string& value)>;
  outcome<void> set_xattrs(const std::string& path, const attributes& attrs, const xattr_setter& set);
  outcome<void> set_xattrs_in(int parent, const std::string& path, const attributes& attrs);
  outcome<void> settle(int fd, const std::string& path, const attributes& attrs);

  unique_fd root_;
  const bool is_image_;
  omissions skipped_devices_, skipped_attributes_;
  std::optional<uint64_t> tree_;
  unique_fd parent_; // of the last entry: entries come in runs
  std::string parent_path_;
  std::map<std::string, timespec> times_;           // of directories: set at the end, filling them changes them
  std::map<std::string, std::string> default_acls_; // the same: new entries would inherit them
  unique_fd file_;
  std::string file_path_;
  uint64_t file_size_ = 0;
  uint64_t file_end_ = 0;
  bool sparse_ = false; // blocks of zeros become holes
};

} // namespace troupe::unpack
