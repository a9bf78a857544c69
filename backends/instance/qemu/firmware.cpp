#include "backends/instance/qemu/firmware.hpp"

#include "backends/host/replace_file.hpp"
#include "backends/instance/qemu/direct_boot.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/uefi_firmware.hpp"

#include <cerrno>
#include <fcntl.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

namespace troupe::qemu {
namespace {

// On `nvram`: the kind of template that it was made from. One of the user's goes along when the volume is copied to
// another host.
constexpr const char* choice_name = "user.troupe.firmware";
constexpr const char* other_choice_name = "trusted.troupe.firmware"; // where the file system has none of the user's

std::string read_choice(int fd) {
  char value[64];
  for (const char* name : {choice_name, other_choice_name})
    if (auto size = ::fgetxattr(fd, name, value, sizeof value); size >= 0) return {value, static_cast<size_t>(size)};
  return {};
}

bool write_choice(int fd, const std::string& choice) {
  return ::fsetxattr(fd, choice_name, choice.data(), choice.size(), 0) == 0 ||
         ::fsetxattr(fd, other_choice_name, choice.data(), choice.size(), 0) == 0;
}

/// Complete before it has its name.
outcome<void> write_variables(std::string_view content, const std::string& target, const std::string& choice) {
  auto fresh = target + ".new";
  ::unlink(fresh.c_str());
  auto to = TRY(open_path(fresh, O_WRONLY | O_CREAT | O_EXCL));
  TRY(write_all(to.get(), content, fresh));
  if (!write_choice(to.get(), choice)) return fail_errno(errno, "Cannot mark " + fresh);
  if (::fsync(to.get()) < 0 || ::rename(fresh.c_str(), target.c_str()) < 0)
    return fail_errno(errno, "Cannot write " + target);
  return sync_folder_of(target);
}

// On the first byte, which QEMU does not lock.
bool lock_variables(const unique_fd& file, short type, int command) {
  struct flock lock {};
  lock.l_type = type;
  lock.l_whence = SEEK_SET;
  lock.l_len = 1;
  return ::fcntl(file.get(), command, &lock) == 0;
}

/// Waits for a change from outside, which replaces the file. Sets errno if it fails.
unique_fd open_variables(const std::string& path) {
  for (struct stat facts{};;) {
    unique_fd file{::open(path.c_str(), O_RDWR | O_CLOEXEC | O_NOFOLLOW)};
    if (!file || !lock_variables(file, F_RDLCK, F_OFD_SETLKW) || ::fstat(file.get(), &facts) != 0 || facts.st_nlink > 0)
      return file;
  }
}

outcome<std::string> content_of_variables(const unique_fd& file) {
  constexpr off_t bytes_max = 64 << 20; // AAVMF's
  if (struct stat facts{}; ::fstat(file.get(), &facts) != 0 || !S_ISREG(facts.st_mode) || facts.st_size > bytes_max)
    return fail(fault::corrupt, "The VM's file nvram has no UEFI variable store");
  return read_all(file.get(), "the UEFI variables");
}

/// Variables that came from elsewhere may be of another build, whose size does not fit.
bool fits(const unique_fd& variables, const std::string& source) {
  struct stat own {
  }, made{};
  return ::fstat(variables.get(), &own) == 0 && ::stat(source.c_str(), &made) == 0 && own.st_size == made.st_size;
}

} // namespace

outcome<boot_mode> boot_mode_of(const config_map& config, const architecture& arch) {
  if (arch.uefi_mark == nullptr) return boot_mode::bios; // its own, which is neither
  const bool legacy = is_true(get(config, "security.csm")), x86 = arch.name == "x86_64";
  const bool secure = is_true(get(config, "security.secureboot", "true"));
  auto mode = get(config, "boot.mode");
  if (mode.empty() && legacy && secure)
    return fail(fault::invalid, "security.csm=true needs security.secureboot=false: a BIOS checks no signatures");
  if (mode.empty()) mode = legacy ? "bios" : secure ? "uefi-secureboot" : "uefi-nosecureboot";
  if (mode == "bios" && !x86)
    return fail(fault::unsupported, "VMs of the architecture " + std::string{arch.name} + " have no BIOS");
  return mode == "bios" ? boot_mode::bios : mode == "uefi-secureboot" ? boot_mode::secure : boot_mode::uefi;
}

outcome<machine_firmware> open_firmware(const architecture& arch, bool secure, const std::string& volume,
                                        const std::string& root) {
  std::string choice = secure ? arch.secure_uefi_mark : arch.uefi_mark;
  auto path = nvram_path(volume);
  machine_firmware out;
  out.variables = open_variables(path);
  if (!out.variables && errno != ENOENT) return fail_errno(errno, "Cannot open " + path);
  auto made_for = out.variables ? read_choice(out.variables.get()) : "";
  struct stat own {};
  if (made_for == choice) ::fstat(out.variables.get(), &own);
  auto files = TRY(find_uefi_firmware(arch.name, secure, static_cast<uint64_t>(own.st_size), root));
  out.code = TRY(open_path(files.code, O_RDONLY));
  bool is_usable = out.variables && fits(out.variables, files.variables);
  if (made_for == choice && !is_usable)
    return fail(fault::unsupported, "No installed firmware fits the VM's UEFI variables of " +
                                        std::to_string(own.st_size) +
                                        " bytes; install that build, or change security.secureboot to discard them");
  // One without a mark came with the volume from elsewhere: it is as good as ours, and is this choice's from now on.
  if (is_usable && (made_for == choice || (made_for.empty() && write_choice(out.variables.get(), choice)))) return out;
  TRY(write_variables(TRY(read_whole_file(files.variables)), path, choice));
  out.variables = open_variables(path);
  if (!out.variables) return fail_errno(errno, "Cannot open " + path);
  return out;
}

outcome<unique_fd> open_nvram(const std::string& volume) {
  if (auto file = open_variables(nvram_path(volume))) return file;
  return fail_errno(errno, "Cannot open " + nvram_path(volume));
}

namespace {

// A running VM keeps its variables when its boot mode is changed, so they are not created again under it.
outcome<unique_fd> open_current_variables(const std::string& architecture, const config_map& config,
                                          const std::string& volume) {
  auto* arch = find_architecture(architecture);
  auto mode = arch ? TRY(boot_mode_of(config, *arch)) : boot_mode::bios;
  if (mode == boot_mode::bios || is_micro(config)) return fail(fault::unsupported, "The VM does not boot by UEFI");
  if (auto file = open_variables(nvram_path(volume)); file && !lock_variables(file, F_WRLCK, F_OFD_SETLK)) return file;
  return std::move(TRY(open_firmware(*arch, mode == boot_mode::secure, volume)).variables);
}

} // namespace

outcome<std::string> read_nvram(const std::string& architecture, const config_map& config, const std::string& volume) {
  return open_current_variables(architecture, config, volume).and_then(content_of_variables);
}

outcome<void> change_nvram(const std::string& architecture, const config_map& config, const std::string& volume,
                           const std::function<outcome<std::string>(std::string)>& change) {
  auto file = TRY(open_current_variables(architecture, config, volume));
  if (!lock_variables(file, F_WRLCK, F_OFD_SETLK))
    return fail(fault::wrong_state, "The UEFI variables are in use; they can be changed only while the VM is stopped");
  return write_variables(TRY(change(TRY(content_of_variables(file)))), nvram_path(volume), read_choice(file.get()));
}

} // namespace troupe::qemu
