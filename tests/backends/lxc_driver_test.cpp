#include "tests/backends/lxc_fixture.hpp"
#include "tests/support/catch.hpp"

#include "backends/instance/lxc/cgroup_tree.hpp"
#include "backends/instance/lxc/proc_facts.hpp"

#include <csignal>
#include <fcntl.h>
#include <sys/syscall.h>

using namespace troupe;
using namespace troupe::test;
namespace fs = std::filesystem;

namespace {

std::string small_file(const fs::path& path) { return lxc::read_small(path); }

/// The helpers below a process, the first one first.
std::vector<pid_t> children_of(pid_t parent) {
  std::vector<pid_t> out;
  for (const auto& entry : fs::directory_iterator{"/proc"}) {
    auto name = entry.path().filename().string();
    if (name.find_first_not_of("0123456789") != name.npos) continue;
    auto pid = std::stoi(name);
    if (lxc::read_proc(pid).parent == parent &&
        small_file(entry.path() / "cmdline").find("troupe-lxc") != std::string::npos)
      out.push_back(pid);
  }
  std::sort(out.begin(), out.end());
  return out;
}

/// Directories of this test's cgroups that still exist, in any hierarchy.
size_t count_cgroups(const std::string& id) {
  size_t n = 0;
  for (const auto& h : fs::directory_iterator{"/sys/fs/cgroup"}) {
    std::error_code none;
    n += fs::exists(h.path() / id, none) + (h.path().filename() == id);
  }
  return n;
}

boot_result boot(lxc_world& world, const boot_plan& plan) {
  auto started = world.driver->start(plan);
  INFO((started ? "" : started.error().message) << small_file(world.place / "log/lxc.log"));
  REQUIRE(started);
  return std::move(*started);
}

void take_down(lxc_world& world, const boot_result& run) {
  REQUIRE(world.driver->kill("c1", run.leader));
  REQUIRE(readable(run.monitor_pidfd.get()));
}

/// Waits for a file inside without looking at a clock: the container is asked to wait for it itself.
void await_boot(lxc_world& world, pid_t leader) {
  world.shell(leader, "while [ ! -e /run/booted ]; do sleep 0.05; done");
}

/// What init writes on the console reaches the log through another process.
void await_greeting(lxc_world& world) {
  std::string log;
  for (int tries = 0; tries < 3000 && log.find("hello console") == log.npos; ++tries) {
    auto text = world.driver->console_log("c1", false);
    REQUIRE(text);
    log = *text;
    ::usleep(10000);
  }
  REQUIRE(log.find("hello console") != log.npos);
}

/// As the instance's actor does: its init may have no ear for it yet.
void stop(lxc_world& world, const boot_result& run) {
  pollfd end{run.monitor_pidfd.get(), POLLIN, 0};
  do {
    auto asked = world.driver->request_stop("c1", run.leader);
    REQUIRE((asked || asked.error().code == fault::busy));
  } while (::poll(&end, 1, 100) == 0);
}

} // namespace

TEST_CASE("a container starts, is found, stops when asked and leaves nothing", "[lxc]") {
  lxc_world world{"life"};
  auto run = boot(world, world.plan());
  CHECK(lxc::read_proc(run.leader).parent == run.monitor);
  CHECK(lxc::read_proc(run.monitor).start == run.monitor_start);
  auto found = world.driver->find("c1");
  REQUIRE(found);
  REQUIRE(*found);
  CHECK((*found)->leader == run.leader);
  CHECK((*found)->monitor == run.monitor);
  CHECK((*found)->monitor_start == run.monitor_start);
  CHECK_FALSE((*found)->frozen);
  auto again = world.driver->start(world.plan());
  REQUIRE_FALSE(again);
  CHECK(again.error().code == fault::wrong_state);

  stop(world, run);
  CHECK(readable(run.leader_pidfd.get()));
  auto gone = world.driver->find("c1");
  REQUIRE(gone);
  CHECK_FALSE(*gone);
  world.driver->sweep("c1");
  world.driver = nullptr;
  CHECK(count_cgroups(world.id) == 0);
  world.driver = world.make();
  CHECK(world.driver->kill("c1", run.leader)); // repeating is harmless
}

TEST_CASE("an init that does not listen yet has to be asked again", "[lxc]") {
  lxc_world world{"deaf"};
  auto init = world.place / "c1/rootfs/sbin/init";
  fs::remove(init);
  write_text(init, "#!/bin/sh\nwhile [ ! -e /run/go ]; do sleep 0.05; done\nexec /bin/busybox init\n", 0755);
  auto run = boot(world, world.plan());
  auto asked = world.driver->request_stop("c1", run.leader);
  REQUIRE_FALSE(asked);
  CHECK(asked.error().code == fault::busy);
  world.shell(run.leader, "touch /run/go");
  stop(world, run);
}

TEST_CASE("a killed container leaves no cgroup of its own", "[lxc]") {
  lxc_world world{"kill"};
  auto run = boot(world, world.plan());
  // Only our parent group is listed: other tests remove their groups meanwhile.
  auto groups = [&] {
    std::vector<std::string> found;
    for (const auto& top : fs::directory_iterator{"/sys/fs/cgroup"}) {
      std::error_code absent;
      auto parent = top.path().filename() == world.id ? top.path() : top.path() / world.id;
      for (const auto& group : fs::directory_iterator{parent, absent})
        if (group.is_directory() && group.path().filename() != "lxc.pivot") found.push_back(group.path());
    }
    return found;
  };
  REQUIRE_FALSE(groups().empty());
  take_down(world, run);
  world.driver->sweep("c1"); // the monitor's own may have been busy when it ended
  for (auto& left : groups()) FAIL_CHECK("left: " << left);
}

TEST_CASE("a start has the processor time of a group of its own", "[lxc]") {
  lxc_world world{"weight"};
  lxc::cgroup_tree groups{world.id};
  bool unified = groups.path("c1", "cpu").empty();
  auto all = fs::path{groups.path("c1", unified ? "" : "cpu")}.parent_path() / (unified ? "cpu.weight" : "cpu.shares");
  take_down(world, boot(world, world.plan())); // the group of all is there from now on
  world.driver->sweep("c1");                   // as the daemon does after a stop: the monitor's group may still be busy
  if (!fs::exists(all)) {
    WARN("no processor time is shared out here");
    return;
  }
  auto before = small_file(all), seen = (world.place / "seen").string();
  write_text(world.place / "look", "#!/bin/sh\n/bin/cat " + all.string() + " >" + seen + "\n", 0755);
  auto plan = world.plan();
  plan.config = {{"raw.lxc", "lxc.hook.pre-start = " + (world.place / "look").string()}};
  auto run = boot(world, plan);
  CHECK(std::stoi(small_file(seen)) == 2 * std::stoi(before));
  CHECK(small_file(all) == before);
  take_down(world, run);
}

TEST_CASE("the configuration reaches the container", "[lxc]") {
  lxc_world world{"config"};
  auto plan = world.plan();
  plan.name = "guest-name";
  plan.config = {{"environment.COLOUR", "green"},
                 {"limits.memory", "64MiB"},
                 {"limits.processes", "77"},
                 {"limits.cpu", "1"},
                 {"limits.cpu.allowance", "25ms/100ms"},
                 {"linux.sysctl.net.ipv4.ip_forward", "1"},
                 {"limits.kernel.nofile", "1000:2000"},
                 {"raw.lxc", "# a comment\nlxc.environment = RAW=yes\n"}};
  plan.files = {{"/etc/made/deep/by-template", "content\n", false},
                {"/etc/passwd", "never\n", true},
                {"/etc/inittab", "::respawn:/bin/sleep 5000\n", false}};
  ::chmod((world.place / "c1/rootfs/etc/inittab").c_str(), 0600);
  auto run = boot(world, plan);
  auto seen = world.shell(run.leader, "cat /proc/sys/kernel/hostname; cat /proc/1/environ; cat "
                                      "/etc/made/deep/by-template; ls -ln /etc/inittab /etc/made/deep; "
                                      "cat /proc/sys/net/ipv4/ip_forward; cat /proc/1/limits; head -1 /etc/passwd");
  INFO(seen);
  CHECK(seen.starts_with("guest-name\n"));
  CHECK(seen.find("COLOUR=green") != seen.npos);
  CHECK(seen.find("RAW=yes") != seen.npos);
  CHECK(seen.find("container=lxc") != seen.npos);
  CHECK(seen.find("content\n") != seen.npos);
  CHECK(seen.find("-rw-------    1 0        0") != seen.npos);
  CHECK(seen.find("-rw-r--r--    1 0        0") != seen.npos);
  CHECK(seen.find("Max open files            1000                 2000") != seen.npos);
  CHECK(seen.find("root:x:0:0") != seen.npos);
  auto map = small_file("/proc/" + std::to_string(run.leader) + "/uid_map");
  CHECK(map.find("2000000") != map.npos);
  auto memory = "/sys/fs/cgroup/memory/" + world.id + "/payload.c1/";
  if (fs::exists("/sys/fs/cgroup/memory")) {
    CHECK(small_file(memory + "memory.limit_in_bytes") == "67108864\n");
    CHECK(small_file("/sys/fs/cgroup/pids/" + world.id + "/payload.c1/pids.max") == "77\n");
    CHECK(small_file("/sys/fs/cgroup/cpu/" + world.id + "/payload.c1/cpu.cfs_quota_us") == "25000\n");
  }
  auto usage = world.driver->measure("c1", run.leader);
  CHECK(usage.processes >= 1);
  CHECK(usage.cpu_ns > 0);
  CHECK(usage.memory > 0);
  CHECK(usage.memory_peak >= usage.memory);
  take_down(world, run);
}

TEST_CASE("a network card is attached to its bridge and goes with the container", "[lxc]") {
  lxc_world world{"nic"};
  auto bridge = "tl" + std::to_string(::getpid()) + "b", host_name = "tl" + std::to_string(::getpid()) + "v";
  REQUIRE(run_program({"ip", "link", "add", bridge, "type", "bridge"}) == 0);
  auto plan = world.plan();
  plan.nics = {{bridge, host_name, "eth7", "00:16:3e:11:22:33", 1400}};
  auto started = world.driver->start(plan);
  std::string seen;
  if (started) {
    CHECK(fs::exists("/sys/class/net/" + bridge + "/brif/" + host_name));
    seen = world.shell(started->leader, "cat /sys/class/net/eth7/address /sys/class/net/eth7/mtu");
    take_down(world, *started);
    CHECK_FALSE(fs::exists("/sys/class/net/" + host_name));
  }
  run_program({"ip", "link", "del", bridge});
  REQUIRE(started);
  CHECK(seen == "00:16:3e:11:22:33\n1500\n"); // the daemon sets a smaller MTU, which the bridge must not follow
}

TEST_CASE("a failed start says why and leaves nothing", "[lxc]") {
  lxc_world world{"fail"};
  auto plan = world.plan();
  std::string expected;
  SECTION("without init") {
    fs::remove(world.place / "c1/rootfs/sbin/init");
    expected = "init";
  }
  SECTION("with a bridge that does not exist") {
    plan.nics = {{"no-such-bridge", "tl" + std::to_string(::getpid()) + "x", "eth0", "", 0}};
    expected = "bridge";
  }
  SECTION("with a raw key that liblxc refuses") {
    plan.config["raw.lxc"] = "lxc.nonsense = 1";
    expected = "lxc.nonsense";
  }
  SECTION("with a template that would leave the root") {
    fs::remove_all(world.place / "c1/rootfs/etc");
    fs::create_symlink("/dev/null/x", world.place / "c1/rootfs/etc");
    plan.files = {{"/etc/hostname", "x", false}};
    expected = "/etc";
  }
  auto started = world.driver->start(plan);
  REQUIRE_FALSE(started);
  INFO(started.error().message);
  CHECK(started.error().message.find(expected) != std::string::npos);
  CHECK_FALSE(*world.driver->find("c1"));
  CHECK_FALSE(fs::exists("/sys/class/net/tl" + std::to_string(::getpid()) + "x"));
  world.driver->sweep("c1");
  world.driver = nullptr;
  CHECK(count_cgroups(world.id) == 0);
  world.driver = world.make();
}

TEST_CASE("a frozen container is seen as frozen, thaws, and dies when killed", "[lxc]") {
  lxc_world world{"freeze"};
  auto run = boot(world, world.plan());
  REQUIRE(world.driver->freeze("c1"));
  REQUIRE(world.driver->freeze("c1"));
  auto found = world.driver->find("c1");
  REQUIRE((found && *found));
  CHECK((*found)->frozen);
  REQUIRE(world.driver->unfreeze("c1"));
  CHECK_FALSE((*world.driver->find("c1"))->frozen);
  CHECK(world.shell(run.leader, "echo alive") == "alive\n");
  REQUIRE(world.driver->freeze("c1"));
  take_down(world, run);
  CHECK_FALSE(world.driver->freeze("c1"));
}

TEST_CASE("an overlay root keeps the image untouched and its mount goes with the container", "[lxc]") {
  lxc_world world{"overlay"};
  auto plan = world.plan();
  auto volume = world.place / "v1";
  fs::create_directories(volume / "upper");
  fs::create_directories(volume / "work");
  plan.root = {volume, world.place / "c1", volume / "upper", volume / "work", false};
  plan.files = {{"/etc/hostname", "templated\n", false}};
  auto started = world.driver->start(plan);
  if (!started && started.error().code == fault::unsupported) {
    WARN("this kernel maps no ids of overlay layers: " << started.error().message);
    return;
  }
  INFO((started ? "" : started.error().message));
  REQUIRE(started);
  auto seen = world.shell(
      started->leader,
      "cat /etc/hostname; ls -ln /etc/hostname /etc/passwd; echo more >> /etc/passwd; id -u user; touch /root/new");
  CHECK(seen.starts_with("templated\n"));
  CHECK(seen.find("0        0") != seen.npos);
  CHECK(seen.find("65534") == seen.npos);
  CHECK(small_file("/proc/mounts").find(world.id) == std::string::npos);
  take_down(world, *started);
  CHECK(small_file(world.place / "c1/rootfs/etc/passwd").find("more") == std::string::npos);
  CHECK(small_file(volume / "upper/rootfs/etc/passwd").find("more") != std::string::npos);
  struct stat st {};
  REQUIRE(::stat((volume / "upper/rootfs/root/new").c_str(), &st) == 0);
  CHECK(st.st_uid == 0); // unshifted on disk

  file_root stopped{0, plan.root, plan.ids};
  auto read = world.driver->read_file(stopped, "/etc/passwd");
  REQUIRE(read);
  CHECK(read_all(read->content.get()).find("more") != std::string::npos);
  file_write how;
  how.uid = 1000;
  auto written = world.driver->write_file(stopped, "/etc/pushed", how);
  REQUIRE(written);
  CHECK(::write(written->get(), "x", 1) == 1);
  written->reset();
  REQUIRE(::stat((volume / "upper/rootfs/etc/pushed").c_str(), &st) == 0);
  CHECK(st.st_uid == 1000);
  CHECK(world.driver->remove_file(stopped, "/etc/group"));
  CHECK(world.driver->read_file(stopped, "/etc/group").error().code == fault::not_found);
  CHECK(fs::exists(world.place / "c1/rootfs/etc/group"));
}

TEST_CASE("a reboot from inside is awaited and keeps the monitor", "[lxc]") {
  lxc_world world{"reboot"};
  auto run = boot(world, world.plan());
  await_boot(world, run.leader);
  int status = 0;
  world.shell(run.leader, "reboot -f", &status);
  REQUIRE(readable(run.leader_pidfd.get()));
  auto again = world.driver->await_reboot("c1");
  REQUIRE(again);
  REQUIRE(*again);
  CHECK((*again)->leader != run.leader);
  CHECK((*again)->monitor == run.monitor);
  CHECK(world.shell((*again)->leader, "echo up") == "up\n");
  auto second = lxc_world::pidfd((*again)->leader);
  world.driver->kill("c1", (*again)->leader);
  REQUIRE(readable(second.get()));
  auto down = world.driver->await_reboot("c1");
  REQUIRE(down);
  CHECK_FALSE(*down);
  REQUIRE(readable(run.monitor_pidfd.get()));
}

TEST_CASE("containers outlive the helper and its daemon", "[lxc]") {
  lxc_world world{"outlive"};
  auto run = boot(world, world.plan());
  world.driver = world.make(); // the old driver and its helper are gone
  auto found = world.driver->find("c1");
  REQUIRE((found && *found));
  CHECK((*found)->leader == run.leader);
  ::kill(children_of(::getpid()).at(0), SIGKILL); // the helper of the new driver, under it
  CHECK(world.shell(run.leader, "echo still") == "still\n");
  take_down(world, run);
}

TEST_CASE("a job is done whoever of the waiting helpers is killed before it", "[lxc]") {
  lxc_world world{"unlucky"};
  auto run = boot(world, world.plan());
  for (size_t victim = 0; victim < 12; ++victim) {
    auto all = children_of(::getpid()); // none: it ended after a child's death, and the next job starts another
    if (!all.empty())
      for (auto child : children_of(all[0]))
        if (child != run.monitor) all.push_back(child);
    if (!all.empty()) ::kill(all[victim % all.size()], SIGKILL);
    CHECK(world.shell(run.leader, "echo still") == "still\n");
  }
  take_down(world, run);
}

TEST_CASE("the console's output can be read and cleared", "[lxc]") {
  lxc_world world{"console"};
  auto run = boot(world, world.plan());
  await_boot(world, run.leader);
  await_greeting(world);
  take_down(world, run);
  CHECK(small_file(world.place / "log/console.log").find("hello console") != std::string::npos); // what it said last
}

TEST_CASE("the console's output can be forgotten", "[lxc]") {
  lxc_world world{"silence"};
  auto run = boot(world, world.plan());
  await_boot(world, run.leader);
  await_greeting(world);
  REQUIRE(world.driver->console_log("c1", true));
  CHECK(world.driver->console_log("c1", false)->find("hello console") == std::string::npos);
  take_down(world, run);
}

TEST_CASE("a start makes what the daemon could not make when it began, or what somebody has removed", "[lxc]") {
  lxc_world world{"again"};
  auto folder = world.place / "lxc";
  world.driver = nullptr;
  fs::remove_all(folder);
  write_text(folder, "in the way, as a full disk would be");
  world.driver = world.make();
  CHECK_FALSE(world.driver->start(world.plan()));
  fs::remove(folder);
  take_down(world, boot(world, world.plan()));
  world.driver->sweep("c1");
  fs::remove_all(folder);
  take_down(world, boot(world, world.plan()));
}

TEST_CASE("a root file system that could be read only does not start, and says why", "[lxc]") {
  lxc_world world{"full"};
  auto disk = world.place / "disk";
  fs::create_directory(disk);
  REQUIRE(run_program({"mount", "-t", "tmpfs", "-o", "size=1m,nr_inodes=64,mode=755", "troupe", disk}) == 0);
  for (auto name : {"upper", "upper/rootfs", "work"}) fs::create_directory(disk / name);
  for (int i = 0; i < 64; ++i) std::ofstream{disk / std::to_string(i)}; // no inode is left
  auto plan = world.plan();
  plan.root = {world.place / "c1", world.place / "c1", disk / "upper", disk / "work"};
  plan.ids = {};
  auto refused = world.driver->start(plan);
  CHECK_FALSE(refused);
  if (!refused) CHECK(refused.error().message.find("No space left") != std::string::npos);
  for (int i = 0; i < 64; ++i) fs::remove(disk / std::to_string(i));
  take_down(world, boot(world, plan));
  world.driver->sweep("c1");
  CHECK(run_program({"umount", "-l", disk}) == 0);
}
