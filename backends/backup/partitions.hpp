#pragma once

#include <cstdint>
#include <cstring>
#include <functional>
#include <map>
#include <span>
#include <string_view>

namespace troupe {

/// Fills the buffer from that offset. False: the disk cannot be read there.
using disk_bytes_reader = std::function<bool(uint64_t offset, std::span<char> into)>;

/// The offsets of the partitions of an untrusted disk by their numbers: of a GPT, or the primary ones of an MBR. A disk
/// without any has the partition 0.
inline std::map<uint32_t, uint64_t> partition_offsets(const disk_bytes_reader& read) {
  constexpr uint64_t sector = 512, gpt_signature = 0x5452415020494645, mbr_signature = 0xaa55, mbr_table = 446,
                     entries_max = 256;
  auto number = [&](uint64_t offset, size_t bytes) {
    uint64_t out = 0;
    return read(offset, {reinterpret_cast<char*>(&out), bytes}) ? out : 0;
  };
  std::map<uint32_t, uint64_t> out;
  if (number(sector, 8) == gpt_signature) {
    auto table = number(sector + 72, 8) * sector, entries = std::min(number(sector + 80, 4), entries_max),
         step = number(sector + 84, 4);
    for (uint32_t i = 0; i < entries; ++i)
      if (number(table + i * step, 8) != 0) out[i + 1] = number(table + i * step + 32, 8) * sector;
  } else if (number(sector - 2, 2) == mbr_signature) {
    for (uint32_t i = 0; i < 4; ++i)
      if (auto entry = mbr_table + uint64_t{16} * i; number(entry + 4, 1) != 0)
        out[i + 1] = number(entry + 8, 4) * sector;
  }
  if (out.empty()) out[0] = 0;
  return out;
}

} // namespace troupe
