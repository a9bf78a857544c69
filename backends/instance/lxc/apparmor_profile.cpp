#include "backends/instance/lxc/apparmor_profile.hpp"

#include <cstdint>

namespace troupe::lxc {
namespace {

enum class whose : uint8_t { all, privileged, unprivileged, nesting }; // privileged: but for nesting, which needs more

struct rule_row {
  whose for_whom;
  std::string_view rule;
  unsigned since = 0; // the parser's version that knows it
};

constexpr rule_row rules[] = {
    // A newer parser has the kernel ask about more (user namespaces, io_uring, message queues), and what a profile does
    // not speak of is then denied.
    {whose::all, "all", 4},
    {whose::all, "capability"},
    {whose::all, "dbus"},
    {whose::all, "file"},
    {whose::all, "mount"},
    {whose::all, "network"},
    {whose::all, "pivot_root"},
    {whose::all, "umount"},
    {whose::all, "unix"},
    // Whom it sees is its pid namespace's matter; who sees it is the host's.
    {whose::all, "ptrace"},
    {whose::all, "signal"},
    // Secrets and switches of the host's kernel.
    {whose::all, "deny /proc/kcore rwklx"},
    {whose::all, "deny /proc/sysrq-trigger rwklx"},
    {whose::all, "deny /sys/firmware/efi/efivars/** rwklx"},
    {whose::all, "deny /sys/kernel/debug/** rwklx"},
    // What else may be mounted is the user namespace's matter. In a privileged container this stops accidents, not
    // somebody who wants the host: apparmor_parser 3.0.8 takes narrower rules for much wider ones.
    {whose::privileged,
     "deny mount fstype in (proc, sysfs, debugfs, tracefs, securityfs, configfs, pstore, efivarfs, bpf)"},
    // Of the host's hardware, only files named "uevent": udev finds a NIC that was passed through by writing to it.
    // The kernel gives that file to the container's root together with the NIC.
    {whose::unprivileged, "deny /sys/devices/{[^v],v[^i],vi[^r]}**{[^t],[^n]t,[^e]nt,[^v]ent,[^e]vent,[^u]event} wklx"},
    // Unobstructed ones, there for the kernel to see and not for use.
    {whose::nesting, "deny /dev/.lxc/proc/** rw"},
    {whose::nesting, "deny /dev/.lxc/sys/** rw"},
};

// Files of the kernel that the instance's own namespaces stand behind; nobody writes to the others.
struct kernel_row {
  std::string_view folder;
  std::vector<std::string_view> kept;
};
std::vector<kernel_row> kernel_rows(const confinement& of) {
  const kernel_row sysctls{"/proc/sys/",
                           {"net", "fs/mqueue", "user", "kernel/hos*", "kernel/dom*", "kernel/msg*", "kernel/sem*",
                            "kernel/shm*", "kernel/ns_*"}};
  kernel_row sys{"/sys/", {"class/net", "fs/cgroup", "fs/fuse", of.privileged ? "devices/virtual/net" : "devices"}};
  if (!of.space.empty()) sys.kept.emplace_back("kernel/security/apparmor");
  if (of.privileged) return {sysctls, sys};
  // runc writes sysctls through a detached procfs, in which AppArmor sees /proc/sys/net as /sys/net.
  if (of.nesting) sys.kept.insert(sys.kept.end(), sysctls.kept.begin(), sysctls.kept.end());
  return {sysctls, sys, {"/sys/devices/virtual/", {"net"}}};
}

bool applies(whose row, const confinement& to) {
  if (row == whose::all) return true;
  if (row == whose::unprivileged) return !to.privileged;
  return row == whose::nesting ? to.nesting : to.privileged && !to.nesting;
}

void add_but(std::vector<std::string>& out, const std::string& prefix, const std::vector<std::string_view>& kept) {
  std::string next;
  for (auto name : kept) {
    if (name == "*") return;
    if (!name.empty() && next.find(name.front()) == next.npos) next += name.front();
  }
  auto others = next;
  std::erase(others, '/'); // which ends every name
  out.push_back(prefix + "[^/" + others + "]*{,/**}");
  for (char c : next) {
    std::vector<std::string_view> rest;
    for (auto name : kept)
      if (!name.empty() && name.front() == c) rest.push_back(name.substr(1));
    add_but(out, prefix + c, rest);
  }
}

} // namespace

std::vector<std::string> all_but(const std::string& folder, std::span<const std::string_view> kept) {
  std::vector<std::string> out;
  add_but(out, folder, {kept.begin(), kept.end()});
  return out;
}

std::string apparmor_profile(const confinement& of) {
  std::string text = "profile \"" + of.name + "\" flags=(attach_disconnected,mediate_deleted) {\n";
  auto add = [&](std::string_view rule) { text.append("  ").append(rule).append(",\n"); };
  for (auto& row : rules)
    if (applies(row.for_whom, of) && of.parser >= row.since) add(row.rule);
  for (auto& row : kernel_rows(of))
    for (auto& glob : all_but(std::string{row.folder}, row.kept)) add("deny " + glob + " wklx");
  // The kernel looks a namespace up below the caller's own, so this reaches no other container's.
  if (!of.space.empty()) {
    add("change_profile -> \":*:*\"");
    add("change_profile -> \":*://*\"");
  }
  return text.append(of.raw).append("\n}\n");
}

} // namespace troupe::lxc
