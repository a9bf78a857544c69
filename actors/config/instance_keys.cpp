#include "actors/config/application.hpp"
#include "actors/config/config_keys.hpp"
#include "actors/config/health_probes.hpp"
#include "actors/config/instance_kinds.hpp"
#include "actors/records/names.hpp"
#include "net/cidr.hpp"
#include "runtime/base/shell_words.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>

namespace troupe {
namespace {

constexpr std::string_view lowlevel = "restricted.containers.lowlevel", nesting = "restricted.containers.nesting",
                           interception = "restricted.containers.interception",
                           vm_lowlevel = "restricted.virtual-machines.lowlevel";

// Why keys are refused.
constexpr std::string_view no_stateful = no_container_states,
                           no_nvidia = "add a gpu device with a CDI name instead, such as id=nvidia.com/gpu=all",
                           no_scheduling = "it would let an instance monopolize the host's CPUs",
                           no_bpf_calls = "BPF programs of instances are not loaded into the host's kernel",
                           no_bpf = "BPF is not delegated", of_incus = "it is a key of Incus";

// Keys that tenants may set, by when they apply.
constexpr key_traits live{.tenant_safe = true}, next_start{.when = applies::at_restart, .tenant_safe = true};

constexpr key_traits restricted(std::string_view rule) { return {.when = applies::at_restart, .rule = rule}; }

constexpr key_traits refused(std::string_view why, std::string_view rule = {}) {
  return {.when = applies::stopped, .rule = rule, .refused = why};
}

bool is_placement_name(std::string_view name) { return check_plain_name("", std::string{name}).has_value(); }

bool is_member_list(std::string_view value) {
  return value.size() <= 4096 && std::ranges::all_of(words_of(value), [](std::string_view entry) {
           entry.remove_prefix(entry.starts_with('!'));
           return is_placement_name(entry.substr(entry.starts_with('@')));
         });
}

constexpr value_form placement_group_name{"string", "the name of a placement group", is_placement_name};
constexpr value_form hotplug_size{"string", "true, false or a size", [](std::string_view value) {
                                    return is_well_formed(forms::boolean, value) || is_well_formed(forms::size, value);
                                  }};
constexpr value_form member_list{"string", "MEMBER, @GROUP, !MEMBER or !@GROUP, separated by commas", is_member_list};
constexpr value_form tcp_probe{.json_type = "string", .words = "PORT or IP:PORT", .parse = [](std::string_view value) {
                                 return parse_tcp_probe(value).map([](auto&&) {});
                               }};
constexpr value_form http_probe{.json_type = "string", .words = "an HTTP URL", .parse = [](std::string_view value) {
                                  return parse_http_probe(value).map([](auto&&) {});
                                }};

bool is_loose_host_name(std::string_view name) {
  return !name.empty() && name.size() <= 200 && !name.starts_with('.') &&
         lower(name).find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789._-") == name.npos;
}

bool is_ip_address(std::string_view text) { return parse_ip(text).has_value(); }

bool is_hosts_entry(std::string_view entry) {
  auto parts = split(entry, '=');
  return parts.size() == 2 && is_loose_host_name(parts[0]) && (parts[1] == "host-gateway" || is_ip_address(parts[1]));
}

template <bool (*is_item)(std::string_view)>
bool is_list_of(std::string_view value) {
  return value.size() <= 8192 && std::ranges::all_of(words_of(value), is_item);
}

constexpr value_form command_words{
    "string", "words that are quoted as for a shell",
    [](std::string_view value) { return value.find('\0') == value.npos && shell_split(value).has_value(); }, true};
constexpr value_form signal_name{"string", "a signal such as SIGQUIT",
                                 [](std::string_view value) { return parse_signal(value).has_value(); }};
constexpr value_form guest_host_name{
    "string", "a host name", [](std::string_view value) { return value.size() <= 64 && is_loose_host_name(value); }};
constexpr value_form host_names{"string", "DNS names, separated by commas", is_list_of<is_loose_host_name>};
constexpr value_form ip_addresses{"string", "IP addresses, separated by commas", is_list_of<is_ip_address>};
constexpr value_form hosts_entries{"string", "NAME=IP or NAME=host-gateway, separated by commas",
                                   is_list_of<is_hosts_entry>};

// clang-format off
constexpr config_key instance_rows[] = {
    {"agent.nic_config", forms::boolean, "false",
     "Whether the agent sets the name and MTU of each NIC from its device", next_start},
    {"backups.exclude", forms::path_patterns, "", "Paths of a container that backup jobs omit", live},
    {"backups.hook.after", forms::lines, "", "Shell command that a backup job runs in the guest after its snapshot", live},
    {"backups.hook.before", forms::lines, "", "Shell command that a backup job runs in the guest before its snapshot", live},
    {"boot.autorestart", forms::boolean, "false",
     "Restart the instance after an unexpected exit, up to ten times a minute. An application has growing pauses instead", live},
    {"boot.autorestart.condition", forms::text, "any", "With failure, a poweroff or the exit status 0 causes no restart",
     {.tenant_safe = true, .choices = "any failure"}},
    {"boot.autorestart.retries", forms::range<1, 1000>, "", "Applications: the most restarts in a row, each after a run of less than ten seconds", live},
    {"boot.autostart", forms::boolean, "",
     "Start the instance at host boot. If unset, it starts if it was running at shutdown", live},
    {"boot.autostart.delay", forms::whole, "0", "Seconds to wait before instances of a lower priority start", live},
    {"boot.autostart.priority", forms::integer, "0",
     "Start order at host boot: the highest first, equal priorities in parallel", live},
    {"boot.debug_edk2", forms::boolean, "", "Debug the firmware",
     refused("the distribution's firmware is built without debug output")},
    {"boot.emulation", forms::boolean, "false", "Allow a VM of another architecture than the host's; QEMU emulates it",
     restricted(vm_lowlevel)},
    {"boot.host_shutdown_action", forms::text, "", "What to do at host shutdown", refused(of_incus)},
    {"boot.host_shutdown_timeout", forms::whole, "30", "Seconds that the instance has to shut down when the server stops it",
     {.rule = lowlevel}},
    {"boot.machine_type", forms::line, "", "QEMU's machine type, such as pc-q35-7.2, or latest. If unset, that of the last start", restricted(vm_lowlevel)},
    {"boot.mode", forms::text, "", "Firmware. If unset, security.secureboot and security.csm decide",
     {.when = applies::at_restart, .tenant_safe = true, .choices = "uefi-secureboot uefi-nosecureboot bios"}},
    {"boot.profile", forms::text, "standard",
     "micro boots the image's kernel directly, without firmware, Secure Boot and display",
     {.when = applies::at_restart, .tenant_safe = true, .choices = "standard micro"}},
    {"boot.stop.priority", forms::integer, "0", "Stop order at host shutdown: the highest first", live},
    {"cloud-init.network-config", forms::text, "", "Network configuration for cloud-init", next_start},
    {"cloud-init.ssh-keys.*", forms::user_key, "", "An SSH key for a user, which cloud-init adds", next_start},
    {"cloud-init.user-data", forms::text, "", "User data for cloud-init", next_start},
    {"cloud-init.vendor-data", forms::text, "", "Vendor data for cloud-init", next_start},
    {"cluster.evacuate", forms::text, "auto", "What happens to the instance when its cluster member is evacuated",
     {.tenant_safe = true, .choices = "auto migrate live-migrate stop"}},
    {"cluster.rebalance", forms::text, "live",
     "How rebalancing may move the instance: only by live migration, also with a restart, or never",
     {.tenant_safe = true, .choices = "live restart never"}},
    {"environment.*", forms::text, "", "Environment variable for exec, and for init from the next start", live},
    {"health.command", forms::lines, "", "Probe: a shell command that has to exit with 0 in the guest", live},
    {"health.exec", command_words, "", "Probe: a program with its arguments, which needs no shell in an application container", live},
    {"health.http", http_probe, "", "Probe: a URL such as http://localhost:8080/ready, requested from within the guest", live},
    {"health.interval", forms::range<1, 86400>, "10", "Seconds between two probes", live},
    {"health.restart", forms::boolean, "false", "Restart the instance when it is unhealthy", live},
    {"health.retries", forms::range<1, 1000>, "3", "Failures in a row that make the instance unhealthy", live},
    {"health.start_period", forms::range<0, 86400>, "60",
     "Seconds after a start in which failures do not count, until the first success", live},
    {"health.tcp", tcp_probe, "", "Probe: a port that has to accept a connection from within the guest", live},
    {"health.timeout", forms::range<1, 60>, "5", "Seconds that a probe may take", live},
    {"image.*", forms::text, "", "Property of the image that the instance was created from. image.os=Windows prepares a VM for Windows", live},
    {"limits.cpu", forms::cpus, "", "Number of CPUs, or a set of them (0-3,7)", live},
    {"limits.cpu.allowance", forms::allowance, "100%", "Share of CPU time: 50% (soft) or 25ms/100ms (hard)", live},
    {"limits.cpu.nodes", forms::cpus, "", "NUMA nodes that provide the instance's memory and CPUs", live},
    {"limits.cpu.pin_strategy", forms::text, "none", "auto pins each vCPU to the least used host CPU",
     {.when = applies::at_restart, .tenant_safe = true, .choices = "none auto"}},
    {"limits.cpu.priority", forms::level, "10", "CPU weight under contention, 0 to 10", live},
    {"limits.disk.priority", forms::level, "5", "Disk I/O weight under contention, 0 to 10", live},
    {"limits.hugepages.1GB", forms::size, "", "Limit of the memory in huge pages of this size", live},
    {"limits.hugepages.1MB", forms::size, "", "Limit of the memory in huge pages of this size", live},
    {"limits.hugepages.2MB", forms::size, "", "Limit of the memory in huge pages of this size", live},
    {"limits.hugepages.64KB", forms::size, "", "Limit of the memory in huge pages of this size", live},
    {"limits.kernel.as", forms::rlimit, "", "Address space, in bytes", restricted(lowlevel)},
    {"limits.kernel.core", forms::rlimit, "", "Core files, in bytes", restricted(lowlevel)},
    {"limits.kernel.cpu", forms::rlimit, "", "CPU time, in seconds", restricted(lowlevel)},
    {"limits.kernel.data", forms::rlimit, "", "Data segment, in bytes", restricted(lowlevel)},
    {"limits.kernel.fsize", forms::rlimit, "", "File size, in bytes", restricted(lowlevel)},
    {"limits.kernel.locks", forms::rlimit, "", "File locks", restricted(lowlevel)},
    {"limits.kernel.memlock", forms::rlimit, "", "Locked memory, in bytes", restricted(lowlevel)},
    {"limits.kernel.nice", forms::rlimit, "", "Highest nice value, as 20 minus it", restricted(lowlevel)},
    {"limits.kernel.nofile", forms::rlimit, "", "Open files", restricted(lowlevel)},
    {"limits.kernel.nproc", forms::rlimit, "", "Processes of a user", restricted(lowlevel)},
    {"limits.kernel.rtprio", forms::rlimit, "", "Real-time priority", restricted(lowlevel)},
    {"limits.kernel.sigpending", forms::rlimit, "", "Pending signals", restricted(lowlevel)},
    {"limits.max_bus_ports", forms::whole, "", "PCIe ports", refused(vm_option)},
    {"limits.memory", forms::memory, "", "Memory limit: bytes with a unit, or a percentage of the host's", live},
    {"limits.memory.enforce", forms::text, "hard",
     "hard always enforces the memory limit; soft only when the host is short of memory",
     {.tenant_safe = true, .choices = "hard soft"}},
    {"limits.memory.hotplug", hotplug_size, "",
     "Whether limits.memory can grow while the VM runs, or up to which size. If unset, true from 1GiB on", next_start},
    {"limits.memory.hugepages", forms::boolean, "false",
     "Back the memory with the host's huge pages, allocated at the start", {.when = applies::at_restart}},
    {"limits.memory.oom_priority", forms::integer, "", "Priority for the OOM killer", refused(of_incus)},
    {"limits.memory.swap", forms::boolean, "true", "Whether the instance may use swap", live},
    {"limits.memory.swap.priority", forms::level, "10", "Instances with a higher priority are swapped out later", live},
    {"limits.network.priority", forms::level, "0", "Priority of the instance's packets",
     refused("the net_prio cgroup is obsolete; use limits.priority of a NIC")},
    {"limits.processes", forms::whole, "", "Maximum number of processes", live},
    {"linux.kernel_modules", forms::names, "", "Kernel modules to load before the instance starts",
     restricted(lowlevel)},
    {"linux.kernel_modules.load", forms::text, "boot", "When modules are loaded",
     refused("modules are loaded before the start only")},
    {"linux.sysctl.*", forms::line, "", "Kernel parameter inside the instance's namespaces", restricted(lowlevel)},
    {"migration.incremental.memory", forms::boolean, "", "Copy memory in rounds", refused(no_stateful)},
    {"migration.incremental.memory.goal", forms::whole, "", "Share of the memory to pre-copy", refused(no_stateful)},
    {"migration.incremental.memory.iterations", forms::whole, "", "Maximum number of rounds", refused(no_stateful)},
    {"migration.stateful", forms::boolean, "false", "Allow stateful stops, stateful snapshots and live migration",
     live},
    {"nvidia.driver.capabilities", forms::text, "", "Driver capabilities to expose", refused(no_nvidia)},
    {"nvidia.require.cuda", forms::text, "", "Required CUDA version", refused(no_nvidia)},
    {"nvidia.require.driver", forms::text, "", "Required driver version", refused(no_nvidia)},
    {"nvidia.runtime", forms::boolean, "", "Pass the host's NVIDIA libraries in", refused(no_nvidia)},
    {"oci.command", command_words, "", "Applications: the arguments after the entrypoint; '' for none", next_start},
    {"oci.cwd", forms::line, "", "Applications: the working directory", next_start},
    {"oci.dns.aliases", host_names, "", "Applications: further DNS names on its managed bridges", restricted(lowlevel)},
    {"oci.dns.domain", guest_host_name, "", "Applications: the first search domain", next_start},
    {"oci.dns.nameservers", ip_addresses, "", "Applications: DNS servers instead of those from DHCP", next_start},
    {"oci.dns.search", host_names, "", "Applications: search domains instead of those from DHCP", next_start},
    {"oci.empty_environment", forms::line, "", "Applications: variables that are set to the empty string, separated by commas", next_start},
    {"oci.entrypoint", command_words, "", "Applications: the program and its first arguments. It also replaces the image's command", next_start},
    {"oci.gid", forms::owner_id, "", "Applications: the group ID, unless oci.user is set", next_start},
    {"oci.groups", forms::line, "", "Applications: supplementary groups, separated by commas", next_start},
    {"oci.healthcheck", forms::boolean, "true", "Applications: whether the image's health check runs", live},
    {"oci.hostname", guest_host_name, "", "Applications: the host name, instead of the instance's name", next_start},
    {"oci.hosts", hosts_entries, "", "Applications: further entries of /etc/hosts", next_start},
    {"oci.init", forms::boolean, "false", "Applications: whether process 1 is an init that reaps processes and forwards signals", next_start},
    {"oci.stdin", forms::boolean, "true", "Applications: whether the standard input is the console, or else /dev/null", next_start},
    {"oci.stop_signal", signal_name, "", "Applications: the signal of a clean stop", live},
    {"oci.stop_timeout", forms::range<0, 86400>, "10", "Applications: seconds from the stop signal until the container is killed", live},
    {"oci.uid", forms::owner_id, "", "Applications: the user ID, unless oci.user is set", next_start},
    {"oci.user", forms::line, "", "Applications: USER or USER:GROUP, as names or IDs", next_start},
    {"placement.group", placement_group_name, "", "The placement group of the instance, in its project", live},
    {"placement.members", member_list, "", "The cluster members that may have the instance; ! excludes. Empty: all",
     {.rule = "restricted.cluster.target"}},
    {"placement.members.rigor", forms::text, "strict", "permissive also allows other members, as a last resort",
     {.rule = "restricted.cluster.target", .choices = "strict permissive"}},
    {"raw.apparmor", forms::lines, "", "Rules added to the AppArmor profile, if the host has AppArmor",
     restricted(lowlevel)},
    {"raw.idmap", forms::idmap, "", "Host IDs that are mapped into the instance: \"both 1000 1000\"",
     restricted(lowlevel)},
    {"raw.lxc", forms::lines, "", "Lines added to the liblxc configuration", restricted(lowlevel)},
    {"raw.qemu", forms::line, "", "Arguments added to QEMU's command line", restricted(vm_lowlevel)},
    {"raw.qemu.conf", forms::text, "", "Changes of QEMU's options, in the format of its configuration file",
     restricted(vm_lowlevel)},
    {"raw.qemu.qmp.*", forms::text, "", "QMP commands", refused(of_incus)},
    {"raw.qemu.scriptlet", forms::text, "", "A script that configures QEMU", refused(of_incus)},
    {"raw.seccomp", forms::lines, "", "The complete seccomp policy, in liblxc's format", restricted(lowlevel)},
    {"security.agent.metrics", forms::boolean, "true",
     "Whether the agent is asked for the instance's state; /1.0/metrics never asks it", live},
    {"security.bpffs.*", forms::text, "", "BPF file system", refused(of_incus)},
    {"security.csm", forms::boolean, "false", "Boot with a legacy BIOS; requires security.secureboot=false",
     next_start},
    {"security.delegate_bpf", forms::boolean, "", "Delegate BPF", refused(no_bpf)},
    {"security.delegate_bpf.*", forms::text, "", "BPF features to delegate", refused(no_bpf)},
    {"security.devlxd", forms::boolean, "true", "Whether the guest API (/dev/lxd/sock) is available", live},
    {"security.devlxd.images", forms::boolean, "false", "Whether the guest may download public and cached images",
     {.rule = lowlevel}},
    {"security.devlxd.management.volumes", forms::boolean, "", "Volume management by the guest",
     refused("guests cannot create volumes")},
    {"security.guestapi*", forms::boolean, "", "Guest API", refused(of_incus)},
    {"security.idmap.base", forms::whole, "", "First host ID of the instance's ID range", restricted(lowlevel)},
    {"security.idmap.isolated", forms::boolean, "false", "Give the instance its own range of host IDs", next_start},
    {"security.idmap.size", forms::whole, "65536", "Size of the instance's ID range", restricted(lowlevel)},
    {"security.iommu", forms::boolean, "", "Emulated IOMMU", refused(vm_option)},
    {"security.nesting", forms::boolean, "false", "Allow nested containers, such as Docker's", restricted(nesting)},
    {"security.privileged", forms::boolean, "false", "Run without a user namespace", {.when = applies::at_restart}},
    {"security.protection.delete", forms::boolean, "false", "Refuse to delete the instance", live},
    {"security.protection.shift", forms::boolean, "false", "Refuse a start that would shift the IDs of the root file system on disk", live},
    {"security.protection.start", forms::boolean, "false", "Refuse to start the instance", live},
    {"security.secureboot", forms::boolean, "true", "Whether UEFI Secure Boot is enforced", next_start},
    {"security.selinux.*", forms::text, "", "SELinux labels", refused(of_incus)},
    {"security.sev*", forms::text, "", "Memory encryption", refused(vm_option)},
    {"security.syscalls.allow", forms::lines, "", "The only system calls that are allowed", restricted(lowlevel)},
    {"security.syscalls.deny", forms::lines, "", "System calls that are denied in addition to the default list",
     restricted(lowlevel)},
    {"security.syscalls.deny_compat", forms::boolean, "", "Deny 32-bit system calls on 64 bits",
     refused("liblxc's seccomp policies cannot distinguish them", lowlevel)},
    {"security.syscalls.deny_default", forms::boolean, "true", "Deny the default list of dangerous system calls",
     restricted(lowlevel)},
    {"security.syscalls.intercept.bpf", forms::boolean, "", "bpf", refused(no_bpf_calls, interception)},
    {"security.syscalls.intercept.bpf.devices", forms::boolean, "", "bpf of device rules",
     refused(no_bpf_calls, interception)},
    {"security.syscalls.intercept.mknod", forms::boolean, "false",
     "Emulate mknod for whiteouts, null, zero, full, random, urandom, tty and console", restricted(interception)},
    {"security.syscalls.intercept.mount", forms::boolean, "false",
     "Allow the container to mount its unix-block devices", restricted(interception)},
    {"security.syscalls.intercept.mount.allowed", forms::names, "",
     "File systems that may be mounted. The host's kernel trusts the content of such a disk", restricted(interception)},
    {"security.syscalls.intercept.mount.fuse", forms::text, "", "FUSE program for a file system",
     refused("the program would run outside of the instance's seccomp policy; start it inside the instance",
             interception)},
    {"security.syscalls.intercept.mount.shift", forms::boolean, "false",
     "Whether the IDs on such a disk are mapped to the container's", restricted(interception)},
    {"security.syscalls.intercept.sched_setscheduler", forms::boolean, "", "Priority of processes",
     refused(no_scheduling, interception)},
    {"security.syscalls.intercept.setxattr", forms::boolean, "false",
     "Emulate setxattr of trusted.overlay.opaque on the container's directories", restricted(interception)},
    {"security.syscalls.intercept.sysinfo", forms::boolean, "false",
     "Whether sysinfo reports the container's limits instead of the host's", restricted(interception)},
    {"smbios11.*", forms::line, "", "A string KEY=VALUE in the firmware's tables (SMBIOS, type 11)", next_start},
    {"snapshots.expiry", forms::span, "", "How long after its creation a snapshot expires", live},
    {"snapshots.expiry.manual", forms::text, "", "When manual snapshots are deleted", refused(of_incus)},
    {"snapshots.keep.daily", forms::whole, "", "Number of days for which the newest scheduled snapshot is kept", live},
    {"snapshots.keep.hourly", forms::whole, "", "Number of hours for which the newest scheduled snapshot is kept",
     live},
    {"snapshots.keep.monthly", forms::whole, "", "Number of months for which the newest scheduled snapshot is kept",
     live},
    {"snapshots.keep.weekly", forms::whole, "", "Number of weeks for which the newest scheduled snapshot is kept",
     live},
    {"snapshots.pattern", forms::pattern, "snap%d",
     "Name of a snapshot: %d is a number, {{ creation_date|date:'2006-01-02' }} the time", live},
    {"snapshots.schedule", forms::times, "", "Schedule of automatic snapshots", live},
    {"snapshots.schedule.stopped", forms::boolean, "false",
     "Whether the schedule also applies while the instance is stopped", live},
    {"systemd.credential*", forms::text, "", "Credentials for systemd", refused(of_incus)},
    {"ubuntu_pro.guest_attach", forms::text, "", "Ubuntu Pro", refused("Ubuntu Pro is not supported")},
    {"user.*", forms::text, "", "Free-form user data", live},
    {"volatile.*", forms::text, "",
     "State kept by the server. Only a NIC's hwaddr can be set or unset, and uuid.generation unset", live},
};
// clang-format on

} // namespace

std::span<const config_key> instance_keys() { return instance_rows; }

} // namespace troupe
