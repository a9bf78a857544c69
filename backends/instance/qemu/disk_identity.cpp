#include "backends/instance/qemu/disk_identity.hpp"

#include "backends/storage/root_disk.hpp"
#include "messages/try.hpp"
#include "runtime/base/encoding.hpp"
#include "runtime/base/sha256.hpp"

#include <cstring>
#include <endian.h>
#include <sys/ioctl.h>
#include <sys/mount.h>
#include <unistd.h>

namespace troupe::qemu {
namespace {

// An MBR does not state its sector size. The first partition starts at 1 MiB, and all end within the disk.
bool is_mbr_for_large_sectors(std::string_view head, uint64_t disk_bytes) {
  auto bytes_at = [&](size_t partition, size_t field) {
    uint32_t sectors = 0;
    std::memcpy(&sectors, head.data() + 446 + 16 * partition + field, sizeof sectors);
    return uint64_t{le32toh(sectors)} * large_sector_bytes;
  };
  constexpr size_t start = 8, length = 12;
  for (size_t partition = 0; partition < 4; ++partition)
    if (bytes_at(partition, start) + bytes_at(partition, length) > disk_bytes) return false;
  return head.substr(510, 2) == "\x55\xaa" && bytes_at(0, start) == 1 << 20;
}

} // namespace

disk_serials serials_of(const std::string& device, const guest_hardware& guest) {
  std::string name;
  for (char c : device) name.append(c == '-' && (guest.lxd_serials || guest.incus_serials) ? 2 : 1, c == '/' ? '-' : c);
  if (!guest.incus_serials)
    return {"lxd_" + name.substr(0, 32), "lxd_" + name.substr(0, 16), "lxd_" + name.substr(0, 16)};
  auto within = [&](size_t size) {
    return "incus_" + (name.size() <= size ? name : to_base64url(sha256_sum{}.add(name).digest()).substr(0, size));
  };
  return {within(30), within(14), within(25)};
}

outcome<bool> is_partitioned_for_large_sectors(const unique_fd& device) {
  if (int size = 0; ::ioctl(device.get(), BLKSSZGET, &size) != 0 || size != large_sector_bytes) return false;
  alignas(large_sector_bytes) char buffer[2 * large_sector_bytes] = {}; // for O_DIRECT
  if (::pread(device.get(), buffer, sizeof buffer, 0) < 0)
    return fail_errno(errno, "Cannot read the partition table of a disk");
  std::string_view head{buffer, sizeof buffer}, gpt = "EFI PART";
  constexpr size_t first_type = 450;
  if (head[first_type] != '\xee') return is_mbr_for_large_sectors(head, TRY(disk_size(device)));
  return head.substr(large_sector_bytes).starts_with(gpt) && !head.substr(512).starts_with(gpt);
}

} // namespace troupe::qemu
