#include "tests/backends/qemu_fixture.hpp"
#include "tests/support/catch.hpp"
#include "tests/support/provided.hpp"

#include "backends/instance/lxc/proc_facts.hpp"
#include "backends/instance/qemu/helper/start_order.hpp"
#include "backends/instance/qemu/launch.hpp"
#include "backends/instance/qemu/machine_shares.hpp"

#include <csignal>
#include <fcntl.h>
#include <fstream>
#include <set>
#include <sstream>
#include <sys/socket.h>

using namespace troupe;
using namespace troupe::qemu;
using namespace troupe::test;
namespace fs = std::filesystem;

namespace {

/// A program in QEMU's place, which talks to the test over descriptor 5.
struct stand_in {
  fs::path place;
  unique_fd ours, output, pidfd;
  machine_process process;

  explicit stand_in(const std::string& script) : place{"/tmp/trtest-sandbox-" + std::to_string(::getpid())} {
    fs::create_directories(place);
    int fds[2];
    REQUIRE(::socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, fds) == 0);
    ours.reset(fds[0]);
    machine_command command;
    command.words = {"/bin/busybox", "sh", "-c", script};
    command.descriptors.emplace_back(fds[1]);
    auto room = bounded_output();
    REQUIRE(room);
    output = std::move(*room);
    auto started = launch(qemu_world::helper(), false, {}, std::move(command), place, output);
    INFO((started ? "" : started.error().message));
    REQUIRE(started);
    process = *started;
  }
  ~stand_in() {
    if (process.pid > 0) ::kill(process.pid, SIGKILL);
    std::error_code ignored;
    fs::remove_all(place, ignored);
  }
  fs::path proc() const { return "/proc/" + std::to_string(process.pid); }
};

std::set<std::string> open_files(const fs::path& proc) {
  std::set<std::string> out;
  for (const auto& fd : fs::directory_iterator{proc / "fd"}) out.insert(fd.path().filename());
  return out;
}

/// A program in the place of who serves a folder to a machine, which talks to the test over descriptor 5.
struct server_stand_in {
  fs::path place;
  unique_fd ours;
  pid_t pid = 0;

  explicit server_stand_in(const std::string& script) : place{"/tmp/trtest-share-" + std::to_string(::getpid())} {
    fs::create_directories(place / "served");
    qemu_world::put(place / "secret", "BAD");
    qemu_world::put(place / "served/word", "served");
    fs::create_symlink(place / "secret", place / "served/absolute");
    fs::create_symlink("../secret", place / "served/relative");
    int fds[2];
    REQUIRE(::socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, fds) == 0);
    ours.reset(fds[0]);
    unique_fd folder{::open((place / "served").c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC)};
    std::vector<std::string> command{"/bin/busybox", "sh", "-c", "me=" + place.string() + ";" + script};
    auto started = start_server({qemu_world::helper(), {}, place}, command, {is_shifted}, {1000000, 65536},
                                std::move(folder), unique_fd{fds[1]});
    INFO((started ? "" : started.error().message));
    REQUIRE(started);
    for (const auto& each : fs::directory_iterator{"/proc"}) { // it is nobody's child
      if (!lxc::read_small(each.path() / "cmdline").contains("me=" + place.string())) continue;
      auto one = std::atoi(each.path().filename().c_str());
      if (lxc::read_status(one, "NSpid").ends_with("\t1")) pid = one; // others are on their way to another program
    }
  }
  ~server_stand_in() {
    ours.reset(); // it ends with that
    std::error_code ignored;
    fs::remove_all(place, ignored);
  }
  fs::path proc() const { return "/proc/" + std::to_string(pid); }
};

} // namespace

TEST_CASE("what stands in QEMU's place has its descriptors and nothing else", "[qemu]") {
  if (!test::has_busybox()) return;
  stand_in qemu{"b=/bin/busybox; exec <&5 >&5 2>&1; echo root: $($b ls /) ; echo pid $$;"
                "$b cat /etc/passwd && echo BAD; $b ls /root /home /tmp /proc /sys && echo BAD;"
                "$b ls /etc | $b grep -vx localtime && echo BAD;"
                "echo devices: $($b ls /dev); echo nothing >/dev/null || echo BAD;"
                "$b touch /x /usr/x /usr/lib/x /lib/x && echo BAD; $b mount -t tmpfs none /run && echo BAD;"
                "$b mknod /run/n c 1 3 && echo BAD; $b chroot / $b true && echo BAD;"
                "$b touch /run/mine && echo own; echo done; exec $b cat"};
  auto said = read_until(qemu.ours.get(), "done\n");
  INFO(said);
  CHECK(said.find("BAD") == std::string::npos);
  CHECK(said.find("pid 1\n") != std::string::npos);
  CHECK(said.find("devices: null vfio\n") != std::string::npos);
  CHECK(said.find("own\n") != std::string::npos);

  auto status = [&](const char* field) { return lxc::read_status(qemu.process.pid, field); };
  for (auto set : {"CapInh", "CapPrm", "CapEff", "CapBnd", "CapAmb"}) CHECK(status(set) == "0000000000000000");
  CHECK(status("NoNewPrivs") == "1");
  auto uid = std::to_string(0xff000000ULL + static_cast<unsigned>(qemu.process.pid));
  for (auto field : {"Uid", "Gid"}) CHECK(status(field) == uid + "\t" + uid + "\t" + uid + "\t" + uid);
  for (auto kind : {"mnt", "net", "ipc", "uts", "pid", "cgroup"})
    CHECK(fs::read_symlink(qemu.proc() / "ns" / kind) != fs::read_symlink(fs::path{"/proc/self/ns"} / kind));
  CHECK(open_files(qemu.proc()) == std::set<std::string>{"0", "1", "2", "5"});
  CHECK(lxc::read_proc(qemu.process.pid).parent != ::getpid()); // it outlives us
}

TEST_CASE("what stands in the place of who serves a folder opens nothing outside of it", "[qemu]") {
  if (!test::has_busybox()) return;
  server_stand_in server{
      "b=/bin/busybox; exec <&5 >&5 2>&1; $b cat /shared/word; $b touch /shared/made && echo made;"
      "for path in /shared/absolute /shared/relative /shared/../secret $me/secret /proc/1/root$me/secret"
      " /proc/1/cwd/../secret /proc/*/fd/*/../secret; do $b cat $path; done;"
      "for path in /etc /home /root /tmp /dev /sys /usr/bin; do $b ls $path && echo BAD; done;"
      "$b touch /x /usr/x /usr/lib/x /lib/x && echo BAD; echo h >/proc/sysrq-trigger && echo BAD;"
      "$b mount -t tmpfs none /run && echo BAD; $b umount /shared && echo BAD;"
      "$b unshare -m $b umount /shared && echo BAD; $b unshare -m $b umount -l / && echo BAD;"
      "$b unshare -m $b mount -o remount,rw /usr/lib && echo BAD;"
      "$b mknod /shared/disk b 7 0 && echo BAD; echo done; exec $b cat"};
  auto said = read_until(server.ours.get(), "done\n");
  INFO(said);
  CHECK(said.starts_with("servedmade\n"));
  CHECK(said.find("BAD") == std::string::npos);

  REQUIRE(server.pid > 0);
  std::ifstream mounts{server.proc() / "mountinfo"};
  for (std::string line; std::getline(mounts, line);) {
    INFO(line);
    std::istringstream words{line};
    std::string number, parent, device, root, point, options;
    words >> number >> parent >> device >> root >> point >> options;
    bool its_own = point == "/shared" || point == "/run" || point == "/proc";
    CHECK((its_own || options.starts_with("ro")));
  }
  CHECK(open_files(server.proc()) == std::set<std::string>{"0", "1", "2", "5"});
  for (auto field : {"Uid", "Gid"}) CHECK(lxc::read_status(server.pid, field) == "1000000\t1000000\t1000000\t1000000");
  for (auto kind : {"mnt", "net", "ipc", "uts", "pid", "cgroup", "user"})
    CHECK(fs::read_symlink(server.proc() / "ns" / kind) != fs::read_symlink(fs::path{"/proc/self/ns"} / kind));
}

TEST_CASE("what QEMU prints is kept up to a bound", "[qemu]") {
  if (!test::has_busybox()) return;
  stand_in qemu{"echo first; i=0; while [ $i -lt 9000 ]; do echo 0123456789; i=$((i+1)); done; echo done >&5; "
                "/bin/busybox cat <&5"};
  read_until(qemu.ours.get(), "done\n");
  auto said = read_output(qemu.output);
  CHECK(said.starts_with("first\n0123456789\n"));
  CHECK(said.size() <= 64 << 10);
}

TEST_CASE("a program that cannot be executed is an error with its reason", "[qemu]") {
  auto place = fs::path{"/tmp/trtest-noexec-" + std::to_string(::getpid())};
  fs::create_directories(place);
  qemu_world::put(place / "text", "no program");
  auto output = bounded_output();
  auto started = launch(qemu_world::helper(), false, {}, {{place / "text"}, {}}, place, *output);
  REQUIRE_FALSE(started);
  CHECK(started.error().code == fault::backend_failed);
  CHECK(started.error().message.find("Cannot run") != std::string::npos);
  CHECK_FALSE(read_process(place));
  started = launch(qemu_world::helper(), false, {"/sys/fs/cgroup/there-is-none"}, {{"/bin/true"}, {}}, place, *output);
  CHECK(started.error().message.find("there-is-none") != std::string::npos);
  fs::remove_all(place);
}

TEST_CASE("the KVM probe passes, or gives a reason that is not one of its own calls", "[qemu]") {
  auto found = probe(qemu_world::helper());
  auto reason = found ? std::string{} : found.error().message;
  INFO(reason);
  if (::access("/dev/kvm", F_OK) != 0) CHECK(reason.starts_with("/dev/kvm does not exist"));
  CHECK((found || found.error().code == fault::unsupported));
  // Every kernel that creates a vCPU accepts these calls, also one that cannot run the guest.
  for (const auto* call : {"CPUID", "long mode"}) CHECK(reason.find(call) == std::string::npos);
}
