#include "runtime/base/truncation.hpp"

#include "messages/try.hpp"
#include "runtime/base/byte_order.hpp"
#include "runtime/base/disk_magic.hpp"

#include <algorithm>
#include <bit>

namespace troupe {
namespace {

constexpr uint64_t image_sector = 512, image_table_max = 128 << 20;

/// Fails for every range that ends after the source.
struct bounded_reader {
  byte_source& source;
  const std::string& name;
  mutable uint64_t bytes_read = 0;

  outcome<void> require(uint64_t offset, uint64_t bytes) const {
    if (offset <= source.size() && bytes <= source.size() - offset) return {};
    return truncation_error(name, source.size(), offset + bytes);
  }

  outcome<std::string> read(uint64_t offset, uint64_t bytes) const {
    TRY(require(offset, bytes));
    if (bytes > image_table_max) return fail(fault::corrupt, name + " is damaged: it has a table of more than 128 MiB");
    if ((bytes_read += bytes) > source.size() + image_table_max)
      return fail(fault::corrupt, name + " is damaged: its tables overlap");
    std::string out;
    if (bytes > 0) out = TRY(source.read(offset, bytes));
    out.resize(bytes);
    return out;
  }
};

outcome<void> check_qcow2_tables(const bounded_reader& file, std::string_view header) {
  constexpr uint64_t offset_mask = 0x00ff'ffff'ffff'fe00, compressed = uint64_t{1} << 62, extended_entries = 1 << 4;
  auto cluster_bits = std::clamp<uint64_t>(big_endian(header, 20, 4), 9, 21), offset_bits = 70 - cluster_bits;
  constexpr uint64_t reads_as_zeros = 1;
  auto disk_bytes = big_endian(header, 24, 8);
  size_t entry_bytes = big_endian(header, 4, 4) >= 3 && (big_endian(header, 72, 8) & extended_entries) ? 16 : 8;
  auto directory = TRY(file.read(big_endian(header, 40, 8), big_endian(header, 36, 4) * 8));
  for (size_t i = 0; i < directory.size(); i += 8) {
    auto start = big_endian(directory, i, 8) & offset_mask;
    if (start == 0) continue;
    auto entries = TRY(file.read(start, uint64_t{1} << cluster_bits));
    for (size_t at = 0; at < entries.size(); at += entry_bytes) {
      auto entry = big_endian(entries, at, 8);
      auto position = (i / 8 * (entries.size() / entry_bytes) + at / entry_bytes) << cluster_bits;
      if (auto data = entry & offset_mask;
          data != 0 && !(entry & (compressed | reads_as_zeros)) && position < disk_bytes) {
        auto used =
            entry_bytes == 8 ? entries.size() : std::bit_width(big_endian(entries, at + 12, 4)) * (entries.size() / 32);
        if (used > 0) TRY(file.require(data, std::min<uint64_t>(used, disk_bytes - position)));
      }
      if (!(entry & compressed)) continue;
      auto first = entry % (uint64_t{1} << offset_bits) / image_sector, further = (entry % compressed) >> offset_bits;
      TRY(file.require((first + further) * image_sector, 1)); // the last sector need not be full
    }
  }
  return {};
}

outcome<void> check_vmdk_tables(const bounded_reader& file, std::string_view header) {
  constexpr uint64_t in_footer = UINT64_MAX, has_markers = 1 << 17, marker_bytes = 12;
  auto start = little_endian(header, 56, 8), entry_count = little_endian(header, 44, 4);
  auto table_sectors = entry_count * little_endian(header, 20, 8);
  if (start == in_footer || table_sectors == 0) return {}; // QEMU refuses a file that lacks its footer
  auto table_count = (little_endian(header, 12, 8) + table_sectors - 1) / table_sectors;
  auto directory = TRY(file.read(start * image_sector, table_count * 4));
  uint64_t last_grain = 0;
  for (size_t i = 0; i < directory.size(); i += 4) {
    auto sector = little_endian(directory, i, 4);
    if (sector <= 1) continue; // 0: not allocated; 1: zeros
    auto entries = TRY(file.read(sector * image_sector, entry_count * 4));
    for (size_t at = 0; at < entries.size(); at += 4) last_grain = std::max(last_grain, little_endian(entries, at, 4));
  }
  if (last_grain <= 1) return {};
  if (!(little_endian(header, 8, 4) & has_markers))
    return file.require(last_grain * image_sector, little_endian(header, 20, 8) * image_sector);
  auto marker = TRY(file.read(last_grain * image_sector, marker_bytes));
  return file.require(last_grain * image_sector, marker_bytes + little_endian(marker, 8, 4));
}

// QEMU checks the blocks that the regions refer to.
outcome<void> check_vhdx_regions(const bounded_reader& file) {
  auto regions = TRY(file.read(192 << 10, 64 << 10));
  for (size_t i = 0, at = 16; i < little_endian(regions, 8, 4) && at < regions.size(); ++i, at += 32)
    TRY(file.require(little_endian(regions, at + 16, 8), little_endian(regions, at + 24, 4)));
  return {};
}

// An image may have been shrunk to its partitions, so the backup table is not required.
outcome<void> check_gpt_partitions(const bounded_reader& disk, std::string_view header) {
  auto entry_bytes = little_endian(header, 84, 4);
  auto entries =
      TRY(disk.read(little_endian(header, 72, 8) * image_sector, little_endian(header, 80, 4) * entry_bytes));
  for (size_t at = 0; at < entries.size(); at += entry_bytes)
    if (little_endian(entries, at, 8) != 0)
      TRY(disk.require(little_endian(entries, at + 40, 8) * image_sector, image_sector));
  return {};
}

outcome<void> check_mbr_partitions(const bounded_reader& disk, std::string_view start) {
  uint64_t end = 0;
  for (size_t at = 446; at < 510; at += 16) {
    if (start[at] != 0 && start[at] != '\x80') return {}; // a boot sector without a partition table
    if (start[at + 4] == '\xee' && start.substr(image_sector).starts_with("EFI PART"))
      return check_gpt_partitions(disk, start.substr(image_sector));
    if (start[at + 4] != 0 && start[at + 4] != '\xee')
      end = std::max(end, little_endian(start, at + 8, 4) + little_endian(start, at + 12, 4));
  }
  return disk.require(0, end * image_sector);
}

} // namespace

tl::unexpected<error> truncation_error(const std::string& name, uint64_t size, uint64_t needed) {
  return fail(fault::corrupt, name + " is truncated: it has " + std::to_string(size) + " bytes, but needs at least " +
                                  std::to_string(needed));
}

outcome<void> check_image_tables(byte_source& file, const std::string& name) {
  bounded_reader reader{file, name};
  auto header = TRY(reader.read(0, image_sector));
  if (header.starts_with("QFI\xfb")) return check_qcow2_tables(reader, header);
  if (header.starts_with("KDMV")) return check_vmdk_tables(reader, header);
  constexpr size_t vdi_data_start = 0x158, vdi_block_bytes = 0x178, vdi_blocks = 0x184;
  if (disk_format_of(header) == "vdi")
    return reader.require(little_endian(header, vdi_data_start, 4),
                          little_endian(header, vdi_block_bytes, 4) * little_endian(header, vdi_blocks, 4));
  return header.starts_with("vhdxfile") ? check_vhdx_regions(reader) : outcome<void>{};
}

// QEMU itself refuses a VDI or VHDX with a parent.
outcome<void> check_image_is_whole(byte_source& file, const std::string& name) {
  constexpr uint64_t qcow2_data_file = 1 << 2, vhd_differencing = 4;
  bounded_reader reader{file, name};
  auto header = TRY(reader.read(0, image_sector));
  auto format = disk_format_of(header);
  bool is_whole = format != "vmdk" && (format != "vpc" || big_endian(header, 60, 4) != vhd_differencing);
  if (format == "qcow2")
    is_whole = big_endian(header, 8, 8) == 0 &&
               (big_endian(header, 4, 4) < 3 || (big_endian(header, 72, 8) & qcow2_data_file) == 0);
  if (header.starts_with("KDMV")) {
    auto descriptor =
        TRY(reader.read(little_endian(header, 28, 8) * image_sector, little_endian(header, 36, 8) * image_sector));
    is_whole = descriptor.find("createType") != std::string::npos &&
               descriptor.find("parentFileNameHint") == std::string::npos;
  }
  if (is_whole) return {};
  return fail(fault::invalid, name + " refers to other files; convert it with qemu-img first");
}

outcome<void> check_disk_layout(byte_source& disk, const std::string& name) {
  constexpr uint64_t superblock = 1024, ext4_magic = 0xef53;
  bounded_reader reader{disk, name};
  auto start = TRY(reader.read(0, std::clamp(disk.size(), image_sector, 2 * superblock)));
  if (start.substr(510, 2) == "\x55\xaa") return check_mbr_partitions(reader, start);
  if (start.starts_with("XFSB")) return reader.require(0, big_endian(start, 4, 4) * big_endian(start, 8, 8));
  constexpr uint64_t btrfs_superblock = 0x10000, btrfs_magic = 0x40, btrfs_device_bytes = 0xd1;
  if (disk.size() >= btrfs_superblock + image_sector)
    if (auto btrfs = TRY(reader.read(btrfs_superblock, image_sector)); btrfs.substr(btrfs_magic, 8) == "_BHRfS_M")
      return reader.require(0, little_endian(btrfs, btrfs_device_bytes, 8));
  auto block_bits = 10 + little_endian(start, superblock + 24, 4);
  if (little_endian(start, superblock + 56, 2) != ext4_magic || block_bits > 16) return {};
  return reader.require(0, little_endian(start, superblock + 4, 4) << block_bits);
}

} // namespace troupe
