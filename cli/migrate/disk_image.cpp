#include "cli/base/child.hpp"
#include "cli/base/fields.hpp"
#include "cli/base/interrupt.hpp"
#include "cli/base/scratch_dir.hpp"
#include "cli/migrate/block_source.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"
#include "runtime/base/disk_magic.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/sync_protocol.hpp"
#include "runtime/base/text.hpp"
#include "runtime/base/truncation.hpp"

#include <filesystem>
#include <sys/un.h>

namespace troupe {
namespace {

/// The few requests of the NBD protocol that read one export.
class nbd_source final : public block_source {
public:
  static outcome<block_source_ptr> connect_to_socket(const std::string& path, const std::string& name) {
    constexpr uint64_t option_magic = 0x49484156454f5054;
    constexpr uint32_t fixed_without_zeroes = 3, export_name = 1;
    auto out = std::make_unique<nbd_source>();
    out->name_ = name;
    out->socket_.reset(socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0));
    sockaddr_un address{.sun_family = AF_UNIX};
    path.copy(address.sun_path, sizeof address.sun_path - 1);
    if (connect(out->socket_.get(), reinterpret_cast<sockaddr*>(&address), sizeof address) != 0)
      return fail_errno(errno, "Cannot connect to qemu-nbd");
    TRY(out->receive(18));
    TRY(out->send(packet().u32(fixed_without_zeroes).u64(option_magic).u32(export_name).u32(0)));
    out->size_ = files::sftp::reader{TRY(out->receive(10))}.u64();
    return out;
  }

  uint64_t size() const override { return size_; }

  outcome<std::string_view> read(uint64_t offset, size_t bytes) override {
    constexpr uint32_t request_magic = 0x25609513, read_command = 0;
    TRY(send(packet().u32(request_magic).u32(read_command).u64(0).u64(offset).u32(bytes)));
    if (files::sftp::reader{TRY(receive(16)).substr(4)}.u32() != 0)
      return fail(fault::corrupt, name_ + " is damaged at byte " + std::to_string(offset) + " of its disk");
    return receive(bytes);
  }

private:
  // NBD has the byte order of SFTP, but not its head.
  static files::sftp::writer packet() { return files::sftp::writer{files::sftp::kind::data}; }
  outcome<void> send(files::sftp::writer what) {
    return write_all(socket_.get(), std::move(what).take().substr(5), "to qemu-nbd");
  }

  outcome<std::string_view> receive(size_t bytes) {
    buffer_.resize(bytes);
    if (recv(socket_.get(), buffer_.data(), bytes, MSG_WAITALL) == static_cast<ssize_t>(bytes)) return buffer_;
    return fail(fault::backend_failed, "qemu-nbd has ended while it read " + name_);
  }

  unique_fd socket_;
  std::string name_, buffer_;
  uint64_t size_ = 0;
};

outcome<std::string> run_qemu_tool(const std::vector<std::string>& words, const std::string& path) {
  interrupt stop;
  auto done = run_child({words}, stop);
  if (!done && done.error().code == fault::not_found)
    return fail(fault::unsupported,
                "Reading " + path + " needs " + words[0] + "; install qemu-utils, or use a raw image");
  if (done && done->exit_code != 0)
    return fail(fault::invalid, "Cannot read " + path + ": " + std::string{trimmed(done->last_errors)});
  return done.map([](auto& result) { return result.output; });
}

// Other files could be any of this host, whose content the VM would get.
outcome<void> check_self_contained(const std::string& path, const nlohmann::json& info, bool is_in_archive) {
  auto details = info.value("/format-specific/data"_json_pointer, nlohmann::json::object());
  auto refusal = fail(fault::invalid, path + " refers to other files; convert it with qemu-img if you trust it");
  if (info.contains("backing-filename") || details.contains("data-file")) return refusal;
  for (auto& extent : details.value("extents", nlohmann::json::array())) {
    auto name = text_of(extent, "filename");
    std::error_code missing;
    bool is_own = is_in_archive ? name.starts_with("json:")
                                : std::filesystem::canonical(name, missing).parent_path() ==
                                      std::filesystem::path{path}.parent_path();
    if (!is_own) return refusal;
  }
  return {};
}

/// A range of a file that stores a part of the disk.
struct image_extent {
  std::string path;
  uint64_t offset, size;
  bool has_tables = true;
};
using image_extents = std::map<uint64_t, image_extent>; // by where they end on the disk

image_extents extents_of_image(const nlohmann::json& info, const image_extent& whole) {
  image_extents out;
  uint64_t end = 0;
  for (auto& extent : info.value("/format-specific/data/extents"_json_pointer, nlohmann::json::array())) {
    if (whole.offset > 0) break; // an image in an archive has no other files
    auto name = text_of(extent, "filename");
    end += extent.value("virtual-size", uint64_t{0});
    out[end] = {name, 0, std::filesystem::file_size(name), extent.contains("cluster-size")};
  }
  if (out.empty()) out[UINT64_MAX] = whole;
  return out;
}

// The map has a line for each range, and can have millions.
outcome<void> check_not_truncated(const std::string& path, const std::string& options, const image_extents& extents) {
  for (auto& [end, extent] : extents) {
    auto file = file_blocks(TRY(open_path(extent.path, O_RDONLY)), extent.path, extent.offset, extent.size);
    if (extent.has_tables) TRY(check_image_tables(*file, extent.path));
  }
  auto ranges = TRY(run_qemu_tool({"qemu-img", "map", "--output=json", options}, path));
  for (auto line : split_nonempty(trimmed(ranges, "[]\n"), '\n')) {
    auto range = parse_json(trimmed(line, ","));
    auto extent = extents.upper_bound(range.value("start", uint64_t{0}));
    if (!range.value("data", false) || !range.contains("offset") || extent == extents.end()) continue;
    auto needed = range.value("offset", uint64_t{0}) + range.value("length", uint64_t{0});
    if (needed > extent->second.size) return truncation_error(extent->second.path, extent->second.size, needed);
  }
  return {};
}

// A fixed VHD is a raw disk with a footer.
outcome<block_source_ptr> with_footer_if_vhd(block_source_ptr disk, const std::string& path) {
  if (!lower(path).ends_with(".vhd") || disk->size() < 512) return disk;
  if (TRY(disk->read(disk->size() - 512, 512)).find("conectix") != std::string_view::npos) return disk;
  return fail(fault::corrupt, path + " is truncated: it has no VHD footer. If it is a raw image, rename it");
}

outcome<block_source_ptr> open_disk_image(const std::string& given, uint64_t offset, uint64_t size) {
  auto file = TRY(open_path(given, O_RDONLY));
  auto path = std::filesystem::canonical(given).string();
  bool is_in_archive = offset > 0;
  if (!is_in_archive) size = std::filesystem::file_size(path);
  std::string head(512, 0);
  if (int number = files::sync::read_padded(file.get(), offset, head.data(), head.size()))
    return fail_errno(number, "Cannot read " + path);
  std::string format{disk_format_of(head)};
  bool is_text = std::ranges::all_of(head.substr(0, size),
                                     [](unsigned char c) { return std::isprint(c) != 0 || std::isspace(c) != 0; });
  if (format == "raw" &&
      ((is_text && size < 1 << 20) || head.substr(257, 5) == "ustar" || head.starts_with(std::string_view{"QED\0", 4})))
    return fail(fault::invalid, path + " is truncated, or not a disk image in a supported format");
  if (format == "raw") return with_footer_if_vhd(file_blocks(std::move(file), path, offset, size), path);
  if (format.empty()) return fail(fault::invalid, "The disk in " + path + " is compressed; unpack it first");
  // A VMDK without a capacity of its own is a list of other files.
  if (is_in_archive && format == "vmdk" && (head[0] == '#' || files::sync::is_zeros(head.substr(12, 8))))
    return fail(fault::invalid, "A disk in " + path + " refers to other files");
  nlohmann::json below{{"driver", "file"}, {"filename", path}};
  if (is_in_archive)
    below = {{"driver", "raw"}, {"offset", offset}, {"size", (size + 511) / 512 * 512}, {"file", below}};
  auto options = "json:" + dump_json(nlohmann::json{{"driver", format}, {"file", below}});
  auto info = parse_json(TRY(run_qemu_tool({"qemu-img", "info", "--output=json", options}, path)));
  TRY(check_self_contained(path, info, is_in_archive));
  TRY(check_not_truncated(path, options, extents_of_image(info, {path, offset, size})));
  auto scratch = TRY(scratch_dir::make("nbd"));
  auto socket = scratch.path() + "/socket";
  TRY(run_qemu_tool({"qemu-nbd", "--read-only", "--fork", "--socket", socket, options},
                    path)); // it ends with its client
  return nbd_source::connect_to_socket(socket, path);
}

} // namespace

outcome<block_source_ptr> image_blocks(const std::string& path, uint64_t offset, uint64_t size) {
  auto disk = TRY(open_disk_image(path, offset, size));
  TRY(check_disk_layout(*disk, "The disk in " + path));
  return disk;
}

} // namespace troupe
