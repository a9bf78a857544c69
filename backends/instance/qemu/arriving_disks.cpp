#include "backends/instance/qemu/arriving_disks.hpp"

#include "backends/instance/beneath.hpp"
#include "backends/instance/qemu/machine_devices.hpp"
#include "backends/storage/root_disk.hpp"
#include "messages/try.hpp"
#include "runtime/base/size.hpp"

#include <cerrno>
#include <fcntl.h>
#include <unistd.h>

namespace troupe::qemu {
namespace {

bool holds_nothing(const unique_fd& file) { return ::lseek(file.get(), 0, SEEK_DATA) < 0 && errno == ENXIO; }

outcome<void> sort_disk(const drive_plan& drive, const machine_layout& source, bool is_received, arriving_disks& into) {
  auto file = open_beneath(drive.file, drive.beneath, O_RDONLY | O_CLOEXEC | O_NONBLOCK, drive.user);
  if (!file) return fail_errno(errno, "cannot open " + drive.file + " on the target");
  auto there = source.disks.find(device_id(drive.device));
  auto size = TRY(disk_size(file));
  constexpr uint64_t sector = 512; // QEMU rounds up
  if (there == source.disks.end()) return fail(fault::invalid, "the running VM has no such disk");
  if (there->second.size != (size + sector - 1) / sector * sector)
    return fail(fault::invalid, "the disk has " + size_text(there->second.size) + " on the source, and " +
                                    size_text(size) + " on the target");
  if (there->second.readonly != drive.readonly)
    return fail(fault::invalid, "\"readonly\" differs between the source and the target");
  if (drive.readonly) return {};
  if (!is_received && has_disk_mark(file, source.guest.disk_mark))
    into.shared.insert(drive.device);
  else if (is_received || holds_nothing(file))
    into.copied.push_back(drive.device);
  else
    return fail(fault::invalid, drive.file + " on the target is not the source's file, and is not overwritten; "
                                             "replace it with an empty sparse file of the same size");
  return {};
}

} // namespace

outcome<arriving_disks> sort_arriving_disks(const boot_plan& plan, const machine_layout& source,
                                            const std::set<std::string>& received,
                                            const std::set<std::string>& shared) {
  arriving_disks out{{"root"}, {}};
  for (auto& drive : plan.drives) {
    if (plan.root.disk.empty() ? drive.device == "root" : drive.file == plan.root.disk)
      out.copied.front() = drive.device;
    else if (shared.contains(drive.device))
      out.shared.insert(drive.device);
    else if (auto sorted = sort_disk(drive, source, received.contains(drive.device), out); !sorted)
      return fail(sorted.error().code, "Device \"" + drive.device + "\": " + sorted.error().message);
  }
  if (!shared.contains("")) return out;
  out.shared.insert(out.copied.front());
  out.copied.erase(out.copied.begin());
  return out;
}

} // namespace troupe::qemu
