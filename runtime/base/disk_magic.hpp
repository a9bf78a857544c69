#pragma once

#include <string_view>

namespace troupe {

struct image_magic {
  size_t offset;
  std::string_view bytes;
  const char* format; // of QEMU; empty: it is compressed
};
inline constexpr image_magic image_magics[] = {
    {0, "QFI\xfb", "qcow2"}, {0, "KDMV", "vmdk"},    {0, "# Disk DescriptorFile", "vmdk"},
    {0, "vhdxfile", "vhdx"}, {0, "conectix", "vpc"}, {64, "\x7f\x10\xda\xbe", "vdi"},
    {0, "\x1f\x8b\x08", ""}, {0, "\xfd\x37zXZ", ""}, {0, "\x28\xb5\x2f\xfd", ""},
    {0, "PK\x03\x04", ""},   {0, "BZh", ""},
};

inline constexpr size_t disk_magic_bytes = 512;

/// By that many of its first bytes. Empty: it is compressed.
constexpr std::string_view disk_format_of(std::string_view head) {
  for (const auto& magic : image_magics)
    if (head.size() > magic.offset && head.substr(magic.offset).starts_with(magic.bytes)) return magic.format;
  return "raw";
}

} // namespace troupe
