#include "runtime/base/host_programs.hpp"

#include "runtime/base/text.hpp"

#include <algorithm>
#include <unistd.h>

namespace troupe {
namespace {

// clang-format off
constexpr host_program program_rows[] = {
    {"apparmor_parser", "AppArmor profiles", "apparmor", "apparmor-parser", "apparmor", "--version"},
    {"bird", "BGP", "bird2", "bird", "bird", "--version", "2.0"},
    {"dnsmasq", "DHCP and DNS on bridges", "dnsmasq-base", "dnsmasq", "dnsmasq", "--version"},
    {"fusermount", "single files from the backups of disks", "fuse3", "fuse", "fuse2", "--version"},
    {"lego", "ACME", "lego", "golang-github-acme-lego", "lego", {}, {}, "/usr/local/bin/lego"},
    {"lvm", "lvm pools", "lvm2", "lvm2", "lvm2", "version", "2.03.11"},
    {"lxcfs", "a container's view of its limits", "lxcfs", "lxcfs", "lxcfs", "--version"},
    {"mkfs.btrfs", "btrfs pools", "btrfs-progs", "btrfs-progs", "btrfs-progs", "--version"},
    {"mkfs.ext4", "volumes on block devices", "e2fsprogs", "e2fsprogs", "e2fsprogs", "-V", "1.46"},
    {"qemu-img", "VM images", "qemu-utils", "qemu-img", "qemu-img", "--version", "6.2"},
    {"qemu-system-aarch64", "aarch64 VMs", "qemu-system-arm", "qemu-system-aarch64", "qemu-system-aarch64", "--version", "6.2"},
    {"qemu-system-x86_64", "x86_64 VMs", "qemu-system-x86", "qemu-system-x86", "qemu-desktop", "--version", "6.2"},
    {"restic", "backup jobs", "restic", "restic", "restic", "version", "0.14"},
    {"rsync", "transfers between servers", "rsync", "rsync", "rsync", "--version"},
    {"skopeo", "pulling OCI images", "skopeo", "skopeo", "skopeo", "--version", "1.6"},
    {"swtpm", "TPM devices", "swtpm", "swtpm", "swtpm", "--version"},
    {"virtiofsd", "directories in VMs", "virtiofsd", "virtiofsd", "virtiofsd", {}, {},
     "/usr/lib/qemu/virtiofsd /usr/libexec/virtiofsd /usr/lib/virtiofsd"},
    {"zpool", "zfs pools", "zfsutils-linux", "zfs", "zfs-utils"},
    {"zvol_id", {}, "zfsutils-linux", "zfs", "zfs-utils", {}, {}, "/lib/udev/zvol_id /usr/lib/udev/zvol_id"},
};
// clang-format on

std::vector<int> numbers_of_version(std::string_view version) {
  std::vector<int> out;
  for (auto part : split_nonempty(version, '.')) out.push_back(parse_number<int>(part).value_or(0));
  out.resize(std::max<size_t>(out.size(), 4));
  return out;
}

} // namespace

std::span<const host_program> host_programs() { return program_rows; }

const host_program* find_host_program(std::string_view name) {
  const auto* row = std::ranges::find(program_rows, name, &host_program::name);
  return row == std::end(program_rows) ? nullptr : row;
}

std::string find_program(std::string_view name) {
  if (name.starts_with('/')) return std::string{name};
  const auto* row = find_host_program(name);
  for (auto place : split_nonempty(row != nullptr ? row->places : "", ' '))
    if (std::string path{place}; access(path.c_str(), X_OK) == 0) return path;
  for (const char* directory : {"/usr/bin/", "/usr/sbin/", "/bin/", "/sbin/", "/usr/local/sbin/", "/usr/local/bin/"})
    if (auto path = directory + std::string{name}; access(path.c_str(), X_OK) == 0) return path;
  return {};
}

outcome<std::string> require_program(std::string_view name) {
  if (auto path = find_program(name); !path.empty()) return path;
  const auto* row = find_host_program(name);
  return fail(fault::unsupported, "The program " + std::string{name} + " is not installed" +
                                      (row != nullptr ? "; run: " + install_command(*row) : ""));
}

std::string install_command(const host_program& program) {
  if (!find_program("apt-get").empty()) return "apt install " + std::string{program.debian};
  if (!find_program("pacman").empty()) return "pacman -S " + std::string{program.arch};
  return "dnf install " + std::string{program.fedora};
}

std::string version_in(std::string_view output) {
  for (size_t at = 0; (at = output.find_first_of("0123456789", at)) != std::string_view::npos;) {
    auto word = output.substr(at, output.find_first_not_of("0123456789.", at) - at);
    at += word.size();
    if (word = trimmed(word, "."); word.find('.') != std::string_view::npos) return std::string{word};
  }
  return {};
}

bool is_older(std::string_view version, std::string_view than) {
  return !version.empty() && numbers_of_version(version) < numbers_of_version(than);
}

} // namespace troupe
