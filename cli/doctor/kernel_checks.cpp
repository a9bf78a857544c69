#include "cli/doctor/doctor.hpp"
#include "cli/image/recipe.hpp"
#include "messages/config_key.hpp"
#include "runtime/base/host_programs.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"

#include <filesystem>
#include <sys/timex.h>

namespace troupe {
namespace {

std::string kernel_text(const std::string& path) {
  return std::string{trimmed(read_whole_file(path).value_or(""), "\n")};
}

bool is_present(const std::string& path) { return access(path.c_str(), F_OK) == 0; }

std::vector<std::string> boot_with(const std::string& options) {
  if (!find_program("grubby").empty()) return {"grubby --update-kernel=ALL --args='" + options + '\'', "reboot"};
  if (!is_present("/etc/default/grub")) return {"# add to the kernel's command line, and reboot: " + options};
  return {"echo 'GRUB_CMDLINE_LINUX=\"$GRUB_CMDLINE_LINUX " + options + "\"' >>/etc/default/grub",
          "grub-mkconfig -o /boot/grub/grub.cfg", "reboot"};
}

void examine_release(diagnosis& found) {
  auto release = kernel_text("/proc/sys/kernel/osrelease");
  if (!is_older(version_in(release), "6.1")) return found.add("ok", "version", release);
  bool is_ubuntu = kernel_text("/etc/os-release").find("VERSION_CODENAME=jammy") != std::string::npos;
  found.add(is_older(version_in(release), "5.12") ? "error" : "warning", "version",
            release + " is older than 6.1, the oldest that is tested",
            {is_ubuntu ? "apt install linux-generic-hwe-22.04" : "# install a newer kernel", "reboot"});
}

void examine_cgroups(diagnosis& found) {
  bool unified = is_present("/sys/fs/cgroup/cgroup.controllers");
  auto enabled = kernel_text("/sys/fs/cgroup/cgroup.controllers");
  std::vector<std::string> missing;
  for (std::string name : {"cpu", "cpuset", "memory", "pids", unified ? "io" : "blkio"})
    if (unified ? !has_word(enabled, name) : !is_present("/sys/fs/cgroup/" + name + "/tasks")) missing.push_back(name);
  if (!missing.empty())
    found.add("warning", "cgroups", "limits do not work without these controllers: " + joined(missing, ", "),
              boot_with("systemd.unified_cgroup_hierarchy=1 cgroup_enable=" + joined(missing, " cgroup_enable=")));
  else if (!unified)
    found.add("warning", "cgroups", "v1; guests with systemd 258 or newer, and liblxc 7, need v2",
              boot_with("systemd.unified_cgroup_hierarchy=1"));
  else
    found.add("ok", "cgroups", "v2");
}

void examine_confinement(diagnosis& found) {
  if (kernel_text("/proc/sys/user/max_user_namespaces") == "0")
    found.add("error", "user namespaces", "turned off, so unprivileged containers cannot start",
              {sysctl_command("user.max_user_namespaces", 65536)});
  auto enabled = kernel_text("/sys/module/apparmor/parameters/enabled");
  if (enabled.empty())
    found.add("note", "AppArmor", "this kernel does not have it, so containers run without a profile");
  else if (enabled != "Y")
    found.add("warning", "AppArmor", "turned off, so containers run without a profile",
              boot_with("apparmor=1 security=apparmor"));
  else if (find_program("apparmor_parser").empty())
    found.add("warning", "AppArmor", "no profile can be loaded without apparmor_parser",
              {install_command(*find_host_program("apparmor_parser")), "systemctl restart troupe"});
  else
    found.add("ok", "AppArmor", "enabled");
  for (std::string key : {"apparmor_restrict_unprivileged_userns", "apparmor_restrict_unprivileged_unconfined"})
    if (kernel_text("/proc/sys/kernel/" + key) == "1")
      found.add("warning", key, "can break services and nested containers in guests",
                {sysctl_command("kernel." + key, 0)});
  if (kernel_text("/sys/fs/selinux/enforce") == "1")
    found.add("warning", "SELinux", "enforcing, and Troupe has no policy; if instances fail, look for denials",
              {"ausearch -m avc -ts recent"});
}

void examine_virtualization(diagnosis& found) {
  auto cpu = kernel_text("/proc/cpuinfo");
  bool intel = cpu.find(" vmx") != std::string::npos, amd = cpu.find(" svm") != std::string::npos;
  if (is_present("/dev/kvm"))
    found.add("ok", "KVM", "/dev/kvm exists");
  else
    found.add(find_program("qemu-system-" + machine_architecture()).empty() ? "note" : "warning", "KVM",
              "/dev/kvm does not exist, so VMs are emulated, and many times slower",
              {intel ? "modprobe kvm_intel"
               : amd ? "modprobe kvm_amd"
                     : "# enable virtualization in the firmware, or nested virtualization in the hypervisor"});
  std::error_code none;
  if (std::filesystem::directory_iterator{"/sys/kernel/iommu_groups", none} != std::filesystem::directory_iterator{})
    found.add("ok", "IOMMU", "enabled");
  else
    found.add("note", "IOMMU", "not enabled, so VMs cannot get PCI devices or GPUs",
              is_present("/sys/firmware/acpi/tables/DMAR")
                  ? boot_with("intel_iommu=on iommu=pt")
                  : std::vector<std::string>{"# enable VT-d, AMD-Vi or the SMMU in the firmware"});
}

void examine_clock(diagnosis& found) {
  timex clock{};
  if (auto state = adjtimex(&clock); state >= 0 && state != TIME_ERROR) return found.add("ok", "clock", "synchronized");
  found.add("warning", "clock", "not synchronized; certificates, schedules, expiry and Ceph depend on it",
            {install_command({.debian = "chrony", .fedora = "chrony", .arch = "chrony"}), "timedatectl set-ntp true"});
}

} // namespace

void examine_kernel(diagnosis& found) {
  found.subject = "kernel";
  examine_release(found);
  examine_cgroups(found);
  examine_confinement(found);
  examine_virtualization(found);
  examine_clock(found);
}

} // namespace troupe
