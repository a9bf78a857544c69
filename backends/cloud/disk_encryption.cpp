#include "backends/cloud/disk_encryption.hpp"

#include "backends/cloud/service_files.hpp"
#include "backends/storage/run_program.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/sha256.hpp"

#include <sys/mman.h>

namespace troupe::cloud {
namespace {

std::string mapping_of(const assigned_disk& disk) { return std::string{encrypted_osd_label} + '-' + disk.uuid; }

outcome<void> run_with_key(const share& of, const assigned_disk& disk, names command, int lock = -1) {
  unique_fd key{::memfd_create("key", MFD_CLOEXEC)};
  if (!key) return fail_errno(errno, "Cannot pass the key of a disk");
  TRY(write_all(key.get(), sha256_sum{}.add(disk.uuid).add(of.secrets.monitor_key).hex(), "the key of a disk"));
  command.insert(command.begin(),
                 {"cryptsetup", "--batch-mode",
                  "--key-file=/proc/" + std::to_string(::getpid()) + "/fd/" + std::to_string(key.get())});
  return run_program(command, {lock}).map([](auto&&) {});
}

} // namespace

// The key is random, and so needs no slow derivation.
outcome<void> encrypt_disk(const share& of, const assigned_disk& disk, const std::string& device, int lock) {
  return run_with_key(of, disk,
                      {"luksFormat", "--type=luks2", "--pbkdf=pbkdf2", "--pbkdf-force-iterations=1000", "--uuid",
                       disk.uuid, "--label", encrypted_osd_label, device},
                      lock);
}

// A mapping that exists may lead to a disk that was unplugged, and has returned under another name.
outcome<std::string> unlock_disk(const share& of, const assigned_disk& disk, const std::string& device) {
  if (!disk.encrypt) return device;
  auto mapped = "/dev/mapper/" + mapping_of(disk);
  if (path_exists(mapped) && !open_path(device, O_RDONLY | O_EXCL)) return mapped;
  TRY(lock_disk(disk));
  TRY(run_with_key(of, disk, {"open", device, mapping_of(disk)}));
  return mapped;
}

outcome<void> lock_disk(const assigned_disk& disk) {
  if (!disk.encrypt || !path_exists("/dev/mapper/" + mapping_of(disk))) return {};
  return run_program({"cryptsetup", "close", mapping_of(disk)}).map([](auto&&) {});
}

} // namespace troupe::cloud
