#include "cli/base/child.hpp"
#include "cli/doctor/doctor.hpp"
#include "cli/image/recipe.hpp"
#include "messages/config_key.hpp"
#include "runtime/base/host_programs.hpp"
#include "runtime/base/text.hpp"
#include "runtime/base/uefi_firmware.hpp"

#include <dlfcn.h>

namespace troupe {
namespace {

void examine_program(diagnosis& found, const host_program& program, const interrupt& stop) {
  auto path = find_program(program.name), purpose = "; needed for " + std::string{program.needed_for};
  if (path.empty())
    return found.add(has_word("dnsmasq rsync", program.name) ? "error" : "note", program.name,
                     "not installed" + purpose, {install_command(program)});
  if (program.version_option.empty()) return found.add("ok", program.name, path);
  auto ran = run_child(
      {.arguments = {"timeout", "30", path, std::string{program.version_option}}, .environment = {"LC_ALL=C"}}, stop);
  auto printed = ran ? ran->output + ran->last_errors : ran.error().message;
  constexpr int did_not_run = 124; // and above: a timeout, a missing library or a signal
  auto version = ran && ran->exit_code < did_not_run ? version_in(printed) : "";
  if (version.empty())
    found.add("warning", program.name, path + " does not report its version: " + printed.substr(0, printed.find('\n')),
              {install_command(program)});
  else if (is_older(version, program.oldest))
    found.add("warning", program.name, version + " is older than " + std::string{program.oldest} + purpose,
              {"# install a newer version as " + path});
  else
    found.add("ok", program.name, version + ", " + path);
}

void examine_firmware(diagnosis& found) {
  auto architecture = machine_architecture();
  auto fix =
      install_command(architecture == "aarch64"
                          ? host_program{.debian = "qemu-efi-aarch64", .fedora = "edk2-aarch64", .arch = "edk2-aarch64"}
                          : host_program{.debian = "ovmf", .fedora = "edk2-ovmf", .arch = "edk2-ovmf"});
  if (auto secure = find_uefi_firmware(architecture, true))
    found.add("ok", "UEFI", secure->code);
  else if (auto plain = find_uefi_firmware(architecture, false))
    found.add("warning", "UEFI", plain->code + " has no keys for Secure Boot",
              {"troupe profile set default security.secureboot=false"});
  else
    found.add(find_program("qemu-system-" + architecture).empty() ? "note" : "warning", "UEFI",
              "not installed; needed for VMs", {fix});
}

} // namespace

void examine_programs(diagnosis& found, const interrupt& stop) {
  found.subject = "programs";
  for (const auto& program : host_programs()) {
    bool is_emulator = program.name.starts_with("qemu-system-") && !program.name.ends_with(machine_architecture());
    if (!program.needed_for.empty() && !is_emulator) examine_program(found, program, stop);
  }
  examine_firmware(found);
  if (dlopen("libnftables.so.1", RTLD_LAZY | RTLD_LOCAL) == nullptr)
    found.add("error", "libnftables", "not installed; needed for networks",
              {install_command({.debian = "libnftables1", .fedora = "nftables", .arch = "nftables"})});
}

} // namespace troupe
