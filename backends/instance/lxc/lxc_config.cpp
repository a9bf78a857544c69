#include "backends/instance/lxc/lxc_config.hpp"

#include "backends/host/apparmor.hpp"
#include "backends/instance/application/launch_paths.hpp"
#include "backends/instance/lxc/cgroup_names.hpp"
#include "backends/instance/lxc/lxc_limits.hpp"
#include "backends/instance/lxc/lxcfs_mounts.hpp"
#include "backends/instance/lxc/proc_facts.hpp"
#include "backends/storage/storage_driver.hpp"
#include "messages/architecture_table.hpp"
#include "messages/try.hpp"
#include "runtime/base/core_scheduling.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>
#include <linux/magic.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/utsname.h>
#include <unistd.h>

namespace troupe::lxc {
namespace {

struct item {
  std::string_view key, value;
};

/// For every container.
constexpr item common[] = {
    {"lxc.log.level", "error"},
    {"lxc.init.cmd", "/sbin/init"},
    {"lxc.console.buffer.size",
     "32KB"}, // what liblxc sends at once: it takes a longer answer in parts for a broken one
    {"lxc.console.path", ""},
    {"lxc.tty.max", "0"},
    {"lxc.pty.max", "1024"},
    {"lxc.autodev", "1"},
    {"lxc.signal.halt", "SIGPWR"},
    {"lxc.mount.entry", "mqueue dev/mqueue mqueue rw,relatime,create=dir,optional 0 0"},
};

/// Views of the host's kernel that programs look for; read-only in effect because their owner is not mapped.
constexpr std::string_view kernel_views[] = {
    "/proc/sys/fs/binfmt_misc", "/sys/fs/fuse/connections", "/sys/fs/pstore",      "/sys/kernel/config",
    "/sys/kernel/debug",        "/sys/kernel/security",     "/sys/kernel/tracing",
};

/// What a container may do with devices: make any node, use only these.
constexpr std::string_view allowed_devices[] = {
    "b *:* m",   "c *:* m",   "c 1:3 rwm", "c 1:5 rwm",   "c 1:7 rwm",    "c 1:8 rwm",    "c 1:9 rwm",
    "c 5:0 rwm", "c 5:1 rwm", "c 5:2 rwm", "c 136:* rwm", "c 10:229 rwm", "c 10:200 rwm",
};

void add_devices(settings& out, const boot_plan& plan, const host_facts& host) {
  std::string prefix = host.unified_cgroups ? "lxc.cgroup2.devices." : "lxc.cgroup.devices.";
  out.emplace_back(prefix + "deny", "a");
  for (auto rule : allowed_devices) out.emplace_back(prefix + "allow", rule);
  for (auto& node : plan.nodes) out.emplace_back(prefix + "allow", device_rule(node));
}

/// Spaces end a field of a line of fstab.
std::string in_fstab(const std::string& path) {
  std::string out;
  for (char c : path) c == ' ' ? out += "\\040" : out += c;
  return out;
}

void add_mounts(settings& out, const boot_plan& plan, const host_facts& host) {
  bool privileged = plan.ids.size == 0;
  // In a user namespace the kernel itself protects /proc/sys and /sys. helper/udev_support.hpp may unlock /sys.
  out.emplace_back("lxc.mount.auto",
                   privileged ? "proc:mixed sys:mixed cgroup:mixed:force" : "proc:rw sys:mixed cgroup:rw:force");
  if (host.fuse) out.emplace_back("lxc.mount.entry", "/dev/fuse dev/fuse none bind,create=file,optional 0 0");
  if (host.tun) out.emplace_back("lxc.mount.entry", "/dev/net/tun dev/net/tun none bind,create=file,optional 0 0");
  if (!plan.guest_dir.empty())
    out.emplace_back("lxc.mount.entry", in_fstab(plan.guest_dir) + " dev/lxd none bind,ro,nosuid,nodev,create=dir 0 0");
  for (auto path : kernel_views)
    if (::access(std::string{path}.c_str(), F_OK) == 0)
      out.emplace_back("lxc.mount.entry",
                       std::string{path} + " " + std::string{path.substr(1)} + " none rbind,create=dir,optional 0 0");
  if (!host.lxcfs.empty())
    for (auto file : lxcfs_files) // missing ones are passed over: it may come between a boot and a reboot from inside
      out.emplace_back("lxc.mount.entry", in_fstab(host.lxcfs) + "/" + std::string{file} + " " + std::string{file} +
                                              " none bind,nosuid,nodev,optional 0 0");
  if (!is_true(get(plan.config, "security.nesting"))) return;
  // A nested runtime mounts its own proc and sysfs, which the kernel allows only where unobstructed ones are visible.
  out.emplace_back("lxc.mount.entry", "proc dev/.lxc/proc proc create=dir,optional 0 0");
  out.emplace_back("lxc.mount.entry", "sysfs dev/.lxc/sys sysfs create=dir,optional 0 0");
}

void add_map(settings& out, const char* whose, const std::string& map) {
  for (size_t at = 0; at < map.size();) {
    auto end = map.find('\n', at);
    out.emplace_back("lxc.idmap", whose + map.substr(at, end - at));
    at = end + 1;
  }
}

/// "PROFILE//&:SPACE:unconfined": both count, and root inside changes the second only.
std::string apparmor_label(const boot_plan& plan, const host_facts& host) {
  if (!host.profiles) return "unconfined";
  auto wall = confinement_of(plan, host);
  return wall.space.empty() ? wall.name : wall.name + "//&:" + wall.space + ":unconfined";
}

void add_security(settings& out, const boot_plan& plan, const id_maps& maps, const host_facts& host) {
  bool nesting = is_true(get(plan.config, "security.nesting"));
  add_map(out, "u ", maps.uids);
  add_map(out, "g ", maps.gids);
  if (host.core_scheduling) out.emplace_back("lxc.sched.core", "1");
  // In a policy namespace of its own root may load profiles.
  bool policy = nesting || (host.policy_spaces && plan.ids.size > 0);
  out.emplace_back("lxc.cap.drop",
                   policy ? "sys_time sys_module sys_rawio" : "sys_time sys_module sys_rawio mac_admin mac_override");
  // Without AppArmor in the kernel any value of this key would break checkpoint and restore.
  if (host.apparmor) out.emplace_back("lxc.apparmor.profile", apparmor_label(plan, host));
  if (!notified_calls(plan.config).empty()) out.emplace_back("lxc.seccomp.notify.proxy", "unix:" + host.syscalls);
  if (auto kinds = get(plan.config, "security.syscalls.intercept.mount.allowed");
      is_true(get(plan.config, "security.syscalls.intercept.mount"))) {
    bool shift = is_true(get(plan.config, "security.syscalls.intercept.mount.shift"));
    out.emplace_back("lxc.seccomp.notify.cookie", "mount=" + std::string{kinds} + (shift ? ";shift" : ""));
  }
  if (!plan_policy(plan.config).empty())
    out.emplace_back("lxc.seccomp.profile", policy_file(host, plan.key));
  else if (is_true(get(plan.config, "security.syscalls.deny_default", "true")))
    out.emplace_back("lxc.seccomp.profile", nesting ? host.seccomp_deny_nesting : host.seccomp_deny);
}

void add_nics(settings& out, const boot_plan& plan) {
  if (plan.nics.empty()) out.emplace_back("lxc.net.0.type", "empty");
  for (size_t i = 0; i < plan.nics.size(); ++i) {
    const auto& nic = plan.nics[i];
    auto prefix = "lxc.net." + std::to_string(i) + ".";
    auto add = [&](const char* key, std::string_view value) {
      if (!value.empty()) out.emplace_back(prefix + key, value);
    };
    auto type = traits_of(nic.kind).lxc_type;
    add("type", type);
    add("flags", "up");
    add("link", nic.parent);
    if (type == "macvlan") add("macvlan.mode", "bridge");
    if (type == "ipvlan") add("ipvlan.mode", nic.mode);
    if (type == "veth") add("veth.pair", nic.host_name);
    add("name", nic.name);
    add("hwaddr", nic.hwaddr);
    // liblxc would give both ends this MTU, and a bridge follows its smallest port. The daemon sets it after the start.
    if (nic.mtu > 0 && nic.kind != nic_kind::bridged) add("mtu", std::to_string(nic.mtu));
    for (auto& address : nic.addresses)
      add(address.find(':') == address.npos ? "ipv4.address" : "ipv6.address", address);
    for (auto& gateway : nic.gateways)
      add(gateway.find(':') == gateway.npos ? "ipv4.gateway" : "ipv6.gateway",
          gateway == "::" || gateway == "0.0.0.0" ? "dev" : gateway);
  }
}

void add_application(settings& out) {
  constexpr item items[] = {
      {"lxc.init.cmd", launch::program_path},
      {"lxc.cap.drop", "sys_boot"},    // only the daemon can start it again
      {"lxc.console.buffer.size", ""}, // at a stop, liblxc would replace the log by this buffer
      {"lxc.console.rotate", "1"},
      {"lxc.sysctl.net.ipv4.ip_unprivileged_port_start", "0"},
      {"lxc.mount.entry", "shm dev/shm tmpfs nosuid,nodev,mode=1777,create=dir 0 0"},
  };
  for (const auto& [key, value] : items) out.emplace_back(key, value);
  out.emplace_back("lxc.console.size", std::to_string(launch::log_bytes_max));
  out.emplace_back("lxc.mount.entry",
                   std::string{"/ "} + (launch::image_path + 1) + " none bind,relative,create=dir 0 0");
}

/// Keys that are liblxc's own under another name, e.g. environment.TERM=x -> lxc.environment = TERM=x.
void add_passed_keys(settings& out, const boot_plan& plan) {
  for (const auto& [key, value] : plan.config) {
    std::string_view name = key;
    auto rest = [&](std::string_view prefix) { return std::string{name.substr(prefix.size())}; };
    if (name.starts_with("environment.") && !plan.is_application)
      out.emplace_back("lxc.environment", rest("environment.") + "=" + value);
    else if (name.starts_with("linux.sysctl."))
      out.emplace_back("lxc.sysctl." + rest("linux.sysctl."), value);
    else if (name.starts_with("limits.kernel."))
      out.emplace_back("lxc.prlimit." + rest("limits.kernel."), value);
  }
}

// Hooks, because each reboot from inside creates a new user namespace. ZFS keeps a namespace until it is released.
// liblxc runs them in a shell without a PATH, and names the namespaces in the arguments of a stop hook.
void add_datasets(settings& out, const boot_plan& plan) {
  constexpr std::string_view shell = "/bin/sh -c 'PATH=/usr/sbin:/usr/bin:/sbin:/bin:/usr/local/sbin; ";
  for (auto& dataset : plan.datasets) {
    auto add = [&](const char* hook, const char* script) {
      out.emplace_back(hook, std::string{shell} + script + "' '" + dataset + "'");
    };
    add("lxc.hook.start-host", R"(zfs zone "/proc/$LXC_PID/ns/user" "$0")");
    add("lxc.hook.stop", R"(for ns; do case $ns in user:*) zfs unzone "${ns#user:}" "$0";; esac; done)");
  }
}

outcome<void> add_raw(settings& out, std::string_view lines) {
  for (auto line : split(lines, '\n')) {
    line = trimmed(line);
    if (line.empty() || line.front() == '#') continue;
    auto equals = line.find('=');
    if (equals == std::string_view::npos)
      return fail(fault::invalid, "A line of raw.lxc has no \"=\": " + std::string{line});
    out.emplace_back(trimmed(line.substr(0, equals)), trimmed(line.substr(equals + 1)));
  }
  return {};
}

void add_personality(settings& out, const boot_plan& plan) {
  // A container of the host's own architecture needs none, and every exec would have to ask for it.
  utsname host{};
  ::uname(&host);
  if (canonical_architecture(plan.architecture) != host.machine && runs_containers_of(host.machine, plan.architecture))
    out.emplace_back("lxc.arch", "linux32");
}

} // namespace

std::string device_rule(const node_plan& node) {
  return std::string{node.type} + " " + std::to_string(node.major) + ":" + std::to_string(node.minor) + " rwm";
}

bool is_allowed_anyway(const node_plan& node) {
  auto rule = device_rule(node);
  return std::find(std::begin(allowed_devices), std::end(allowed_devices), rule) != std::end(allowed_devices);
}

std::string profile_name(const host_facts& host, const std::string& key) {
  auto name = host.cgroup_prefix + "-" + key;
  std::replace(name.begin(), name.end(), ':', '~'); // of a project's name; it ends a namespace's
  return name;
}

confinement confinement_of(const boot_plan& plan, const host_facts& host) {
  auto name = profile_name(host, plan.key);
  return {name,
          host.policy_spaces ? name : "",
          plan.ids.size == 0,
          is_true(get(plan.config, "security.nesting")),
          get(plan.config, "raw.apparmor"),
          host.profile_parser};
}

std::string policy_file(const host_facts& host, const std::string& key) { return host.seccomp_deny + "." + key; }

namespace {

/// Those that wait until somebody has looked at them. A node's kind is in four bits of its mode.
struct notified_row {
  std::string_view key, lines;
};
constexpr notified_row notified[] = {
    {"security.syscalls.intercept.mknod", "mknod notify [1,8192,SCMP_CMP_MASKED_EQ,61440]\n"
                                          "mknodat notify [2,8192,SCMP_CMP_MASKED_EQ,61440]\n"},
    // What makes no new mount goes on by itself, and programs that know a newer way are sent to the old one.
    {"security.syscalls.intercept.mount", "mount notify [3,0,SCMP_CMP_MASKED_EQ,1191968]\nfsopen errno 38\n"},
    {"security.syscalls.intercept.setxattr", "setxattr notify [3,1,SCMP_CMP_EQ]\n"},
    {"security.syscalls.intercept.sysinfo", "sysinfo notify\n"},
};

} // namespace

std::string notified_calls(const config_map& config) {
  std::string out;
  for (auto& row : notified)
    if (is_true(get(config, row.key))) out += row.lines;
  return out;
}

namespace {

std::string policy_as_written(const config_map& config) {
  if (auto raw = get(config, "raw.seccomp"); !raw.empty()) return std::string{raw} + "\n";
  if (auto allow = get(config, "security.syscalls.allow"); !allow.empty())
    return "2\nallowlist\n[all]\n" + std::string{allow} + "\n" + notified_calls(config);
  auto deny = get(config, "security.syscalls.deny");
  auto calls = notified_calls(config);
  if (deny.empty() && calls.empty()) return {};
  bool by_default = is_true(get(config, "security.syscalls.deny_default", "true"));
  return (by_default ? seccomp_policy(is_true(get(config, "security.nesting"))) : "2\ndenylist\n[all]\n") +
         std::string{deny} + "\n" + calls;
}

} // namespace

std::string plan_policy(const config_map& config) {
  auto text = policy_as_written(config);
  std::erase(text, '\r'); // of editors that end lines with it: no call has such a name
  return text;
}

std::string seccomp_policy(bool nesting) {
  std::string text = "2\ndenylist\nreject_force_umount\n[all]\n";
  for (auto call :
       {"kexec_load", "kexec_file_load", "open_by_handle_at", "init_module", "finit_module", "delete_module"})
    // A nested runtime may pass the handles of its own file systems.
    if (!nesting || std::string_view{call} != "open_by_handle_at") text += std::string{call} + " errno 38\n";
  return text;
}

namespace {

/// A kernel shows most files of a group only below its root.
std::string find_disk_weight(bool unified) {
  if (unified)
    return read_small("/sys/fs/cgroup/cgroup.controllers").find("io") != std::string::npos ? "io.weight" : "";
  auto probe = "/sys/fs/cgroup/blkio/troupe-probe-" + std::to_string(::getpid());
  std::string found;
  if (::mkdir(probe.c_str(), 0755) < 0) return found;
  for (auto file : {"blkio.weight", "blkio.bfq.weight"})
    if (::access((probe + "/" + file).c_str(), F_OK) == 0) found = file;
  ::rmdir(probe.c_str());
  return found;
}

/// "Hugepagesize:    2048 kB"
uint64_t default_huge_page() {
  constexpr std::string_view before = "Hugepagesize:";
  auto text = read_small("/proc/meminfo");
  auto at = text.find(before);
  return at == std::string::npos ? 0 : std::strtoull(text.c_str() + at + before.size(), nullptr, 10) << 10;
}

std::vector<std::string> find_huge_pages(bool unified) {
  constexpr std::pair<const char*, const char*> sizes[] = {
      {"64kB", "64KB"}, {"1024kB", "1MB"}, {"2048kB", "2MB"}, {"1048576kB", "1GB"}};
  bool limited = unified ? read_small("/sys/fs/cgroup/cgroup.controllers").find("hugetlb") != std::string::npos
                         : ::access("/sys/fs/cgroup/hugetlb/cgroup.procs", F_OK) == 0;
  std::vector<std::string> found;
  for (auto [kernel, ours] : sizes)
    if (limited && ::access((std::string{"/sys/kernel/mm/hugepages/hugepages-"} + kernel).c_str(), F_OK) == 0)
      found.emplace_back(ours);
  return found;
}

} // namespace

host_facts read_host() {
  host_facts host;
  struct statfs fs {};
  host.unified_cgroups = ::statfs("/sys/fs/cgroup", &fs) == 0 && fs.f_type == CGROUP2_SUPER_MAGIC;
  host.apparmor = ::access("/sys/kernel/security/apparmor", F_OK) == 0;
  host.profiles = why_no_apparmor().empty();
  host.policy_spaces = has_policy_spaces();
  if (host.profiles) host.profile_parser = profile_parser_version();
  host.core_scheduling = has_core_scheduling();
  host.fuse = ::access("/dev/fuse", F_OK) == 0;
  host.tun = ::access("/dev/net/tun", F_OK) == 0;
  host.cpus = parse_cpu_list(read_small("/sys/devices/system/cpu/online"));
  host.nodes = parse_cpu_list(read_small("/sys/devices/system/node/online"));
  host.swap_accounting = ::access("/sys/fs/cgroup/memory/memory.memsw.limit_in_bytes", F_OK) == 0;
  host.disk_weight = find_disk_weight(host.unified_cgroups);
  host.huge_pages = find_huge_pages(host.unified_cgroups);
  host.huge_page = default_huge_page();
  host.memory = static_cast<uint64_t>(::sysconf(_SC_PHYS_PAGES)) * static_cast<uint64_t>(::sysconf(_SC_PAGESIZE));
  return host;
}

outcome<settings> make_settings(const boot_plan& plan, const id_maps& maps, const host_facts& host) {
  settings out;
  for (const auto& [key, value] : common) out.emplace_back(key, value);
  out.emplace_back("lxc.uts.name", plan.name);
  out.emplace_back("lxc.cgroup.dir.container", payload_cgroup(host.cgroup_prefix, plan.key));
  out.emplace_back("lxc.cgroup.dir.monitor", monitor_cgroup(host.cgroup_prefix, plan.key));
  out.emplace_back("lxc.cgroup.dir.monitor.pivot", host.cgroup_prefix);
  add_personality(out, plan);
  add_security(out, plan, maps, host);
  add_mounts(out, plan, host);
  add_devices(out, plan, host);
  add_nics(out, plan);
  TRY(add_limits(out, plan, host));
  if (plan.is_application) add_application(out);
  add_passed_keys(out, plan);
  add_datasets(out, plan);
  TRY(add_raw(out, get(plan.config, "raw.lxc")));
  return out;
}

} // namespace troupe::lxc
