#include "backends/instance/lxc/raw_lxc.hpp"

#include "messages/try.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>
#include <cstdint>
#include <iterator>
#include <sstream>
#include <string>
#include <vector>

namespace troupe::lxc {
namespace {

enum class takes : uint8_t { anything, flag, number, words };

struct raw_key {
  std::string_view key; // a trailing '*' stands for any name
  takes value = takes::anything;
  std::string_view words = {}; // with spaces between them; a number will do as well
};

constexpr std::string_view capabilities =
    "none chown dac_override dac_read_search fowner fsetid kill setgid setuid setpcap linux_immutable net_bind_service "
    "net_broadcast net_admin net_raw ipc_lock ipc_owner sys_module sys_rawio sys_chroot sys_ptrace sys_pacct sys_admin "
    "sys_boot sys_nice sys_resource sys_time sys_tty_config mknod lease audit_write audit_control setfcap mac_override "
    "mac_admin syslog wake_alarm block_suspend audit_read perfmon bpf checkpoint_restore";
constexpr std::string_view mounts =
    "proc proc:mixed proc:rw sys sys:mixed sys:ro sys:rw cgroup cgroup:mixed cgroup:ro cgroup:rw cgroup:force "
    "cgroup:mixed:force cgroup:ro:force cgroup:rw:force cgroup-full cgroup-full:mixed cgroup-full:ro cgroup-full:rw "
    "cgroup-full:force cgroup-full:mixed:force cgroup-full:ro:force cgroup-full:rw:force";
constexpr std::string_view levels = "trace debug info notice warn error crit alert fatal";

// Those of liblxc 5 and 6, by lxc.container.conf(5).
constexpr raw_key keys[] = {
    {"lxc.apparmor.allow_incomplete", takes::flag},
    {"lxc.apparmor.allow_nesting", takes::flag},
    {"lxc.apparmor.profile"},
    {"lxc.apparmor.raw"},
    {"lxc.arch"},
    {"lxc.autodev", takes::flag},
    {"lxc.autodev.tmpfs.size"},
    {"lxc.cap.drop", takes::words, capabilities},
    {"lxc.cap.keep", takes::words, capabilities},
    {"lxc.cgroup.*"},
    {"lxc.cgroup2.*"},
    {"lxc.console.buffer.size"},
    {"lxc.console.logfile"},
    {"lxc.console.path"},
    {"lxc.console.rotate", takes::flag},
    {"lxc.console.size"},
    {"lxc.environment"},
    {"lxc.environment.hooks"},
    {"lxc.environment.runtime"},
    {"lxc.ephemeral", takes::flag},
    {"lxc.execute.cmd"},
    {"lxc.group"},
    {"lxc.hook.autodev"},
    {"lxc.hook.clone"},
    {"lxc.hook.destroy"},
    {"lxc.hook.mount"},
    {"lxc.hook.post-stop"},
    {"lxc.hook.pre-mount"},
    {"lxc.hook.pre-start"},
    {"lxc.hook.start"},
    {"lxc.hook.start-host"},
    {"lxc.hook.stop"},
    {"lxc.hook.version", takes::flag},
    {"lxc.idmap"},
    {"lxc.include"},
    {"lxc.init.cmd"},
    {"lxc.init.cwd"},
    {"lxc.init.gid", takes::number},
    {"lxc.init.groups"},
    {"lxc.init.uid", takes::number},
    {"lxc.keyring.session", takes::flag},
    {"lxc.log.file"},
    {"lxc.log.level", takes::words, levels},
    {"lxc.log.syslog"},
    {"lxc.monitor.signal.pdeath"},
    {"lxc.monitor.unshare", takes::number},
    {"lxc.mount.auto", takes::words, mounts},
    {"lxc.mount.entry"},
    {"lxc.mount.fstab"},
    {"lxc.namespace.clone"},
    {"lxc.namespace.keep"},
    {"lxc.namespace.share.*"},
    {"lxc.no_new_privs", takes::flag},
    {"lxc.prlimit.*"},
    {"lxc.proc.*"},
    {"lxc.pty.max", takes::number},
    {"lxc.rootfs.managed", takes::flag},
    {"lxc.rootfs.mount"},
    {"lxc.rootfs.options"},
    {"lxc.rootfs.path"},
    {"lxc.sched.core", takes::flag},
    {"lxc.seccomp.allow_nesting", takes::flag},
    {"lxc.seccomp.notify.cookie"},
    {"lxc.seccomp.notify.proxy"},
    {"lxc.seccomp.profile"},
    {"lxc.selinux.context"},
    {"lxc.selinux.context.keyring"},
    {"lxc.signal.halt"},
    {"lxc.signal.reboot"},
    {"lxc.signal.stop"},
    {"lxc.start.auto", takes::flag},
    {"lxc.start.delay", takes::number},
    {"lxc.start.order"},
    {"lxc.sysctl.*"},
    {"lxc.time.offset.boot"},
    {"lxc.time.offset.monotonic"},
    {"lxc.tty.dir"},
    {"lxc.tty.max", takes::number},
    {"lxc.uts.name"},
};

// After "lxc.net.N.".
constexpr std::string_view card_keys[] = {"flags",
                                          "hwaddr",
                                          "ipv4.address",
                                          "ipv4.gateway",
                                          "ipv6.address",
                                          "ipv6.gateway",
                                          "ipvlan.mode",
                                          "l2proxy",
                                          "link",
                                          "macvlan.mode",
                                          "ipvlan.isolation",
                                          "mtu",
                                          "name",
                                          "script.down",
                                          "script.up",
                                          "type",
                                          "veth.ipv4.route",
                                          "veth.ipv6.route",
                                          "veth.mode",
                                          "veth.n_rxqueues",
                                          "veth.n_txqueues",
                                          "veth.pair",
                                          "veth.vlan.tagged.id",
                                          "veth.vlan.id",
                                          "phys.ovs.bridge",
                                          "vlan.id"};

bool is_number(std::string_view text) { return parse_number<uint32_t>(text).has_value(); }

bool is_card_key(std::string_view key) {
  constexpr std::string_view front = "lxc.net.";
  if (!key.starts_with(front)) return false;
  key.remove_prefix(front.size());
  auto dot = std::min(key.find('.'), key.size());
  return is_number(key.substr(0, dot)) && std::find(std::begin(card_keys), std::end(card_keys),
                                                    key.substr(std::min(dot + 1, key.size()))) != std::end(card_keys);
}

bool fits(const raw_key& row, std::string_view key) {
  if (!row.key.ends_with('*')) return row.key == key;
  auto family = row.key.substr(0, row.key.size() - 1);
  return key.size() > family.size() && key.starts_with(family);
}

std::vector<std::string> words_in(std::string_view text) {
  std::istringstream in{std::string{text}};
  return {std::istream_iterator<std::string>{in}, {}};
}

bool is_one_of(const std::string& word, std::string_view words) {
  return (' ' + std::string{words} + ' ').find(' ' + lower(word) + ' ') != std::string::npos;
}

bool can_be(const raw_key& row, std::string_view value) {
  if (value.empty() || row.value == takes::anything) return true; // empty: the key's default
  if (row.value == takes::flag) return value == "0" || value == "1";
  if (row.value == takes::number) return is_number(value);
  auto words = words_in(value);
  return std::all_of(words.begin(), words.end(), [&](auto& word) {
    return is_number(word) || word.starts_with("shmounts:") || is_one_of(word, row.words);
  });
}

outcome<void> check_line(std::string_view line) {
  auto wrong = [line](const char* why) {
    return fail(fault::invalid, "The line \"" + std::string{line.substr(0, 200)} + "\" of \"raw.lxc\" " + why);
  };
  auto equals = line.find('=');
  if (equals == line.npos) return wrong("has no \"=\"");
  auto key = trimmed(line.substr(0, equals)), value = trimmed(line.substr(equals + 1));
  if (is_card_key(key)) return {};
  auto row = std::find_if(std::begin(keys), std::end(keys), [key](auto& each) { return fits(each, key); });
  if (row == std::end(keys)) return wrong("has a key that liblxc does not know");
  return can_be(*row, value) ? outcome<void>{} : wrong("has an invalid value for its key");
}

// "mount", "mount errno 1 [3,0,SCMP_CMP_MASKED_EQ,1]", or the name of an architecture: "[all]".
outcome<void> check_rule(std::string_view line) {
  auto words = words_in(line);
  bool good = line.front() == '[' || words.size() == 1 || is_one_of(words[1], "kill allow trap notify") ||
              (words[1] == "errno" && words.size() > 2 && is_number(words[2]));
  if (good) return {};
  return fail(fault::invalid, "The line \"" + std::string{line.substr(0, 200)} +
                                  "\" has no action for its system call: kill, allow, trap, notify or errno NUMBER");
}

/// What says something: no blank lines and no comments.
std::vector<std::string_view> lines_of(std::string_view text) {
  std::vector<std::string_view> out;
  for (auto line : split(text, '\n'))
    if (line = trimmed(line); !line.empty() && line.front() != '#') out.push_back(line);
  return out;
}

} // namespace

outcome<void> check_raw_lxc(std::string_view text) {
  for (auto line : lines_of(text)) TRY(check_line(line));
  return {};
}

outcome<void> check_policy(std::string_view text, bool whole) {
  auto lines = lines_of(text);
  if (whole && !lines.empty() && lines[0] == "1") return {}; // numbers of calls
  if (whole) {
    constexpr std::string_view kinds = "allowlist denylist whitelist blacklist";
    if (lines.size() < 2 || lines[0] != "2" || !is_one_of(words_in(lines[1])[0], kinds))
      return fail(fault::invalid, "A seccomp policy must start with the lines \"2\" and \"allowlist\" or \"denylist\"");
    lines.erase(lines.begin(), lines.begin() + 2);
  }
  for (auto line : lines) TRY(line == "reject_force_umount" ? outcome<void>{} : check_rule(line));
  return {};
}

} // namespace troupe::lxc
