#include "backends/instance/lxc/proc_facts.hpp"
#include "tests/backends/lxc_commands.hpp"
#include "tests/support/catch.hpp"

#include <array>
#include <csignal>
#include <fcntl.h>
#include <sched.h>
#include <sys/mount.h>
#include <sys/socket.h>

using namespace troupe;
using namespace troupe::test;

namespace {

struct exec_result {
  std::string out, err;
  outcome<int> code = 0;
};

exec_result execute(running& world, exec_plan plan) {
  int out[2], err[2];
  REQUIRE(::pipe2(out, O_CLOEXEC) == 0);
  REQUIRE(::pipe2(err, O_CLOEXEC) == 0);
  unique_fd out_end{out[0]}, err_end{err[0]};
  plan.stdio[1].reset(out[1]);
  plan.stdio[2].reset(err[1]);
  bool is_kept = !plan.operation.empty();
  auto session = world.driver->exec("c1", world.run.leader, std::move(plan));
  exec_result result;
  if (!session) {
    result.code = tl::unexpected{session.error()};
    return result;
  }
  result.out = read_all(out_end.get());
  result.err = read_all(err_end.get());
  REQUIRE(readable((*session)->done_fd()));
  result.code = (*session)->result();
  if (is_kept) (*session)->forget();
  return result;
}

} // namespace

TEST_CASE("a command has its own output, error, status, environment, user and directory", "[lxc]") {
  running world{"exec"};
  auto plan = command({"sh", "-c", "echo out; echo err >&2; exit 42"});
  auto both = execute(world, std::move(plan));
  CHECK(both.out == "out\n");
  CHECK(both.err == "err\n");
  CHECK(*both.code == 42);

  plan = command({"sh", "-c", "env; id -u; id -g; id -G; pwd"});
  plan.environment = {{"PATH", "/bin"}, {"NAME", "value"}};
  plan.uid = plan.gid = 1000;
  plan.cwd = "/tmp";
  auto user = execute(world, std::move(plan));
  CHECK(user.out.find("NAME=value\n") != std::string::npos);
  CHECK(user.out.find("LXC_") == std::string::npos);
  CHECK(user.out.find("container=") == std::string::npos);
  CHECK(user.out.ends_with("1000\n1000\n1000\n/tmp\n"));

  CHECK(*execute(world, command({"/no/such/program"})).code == 127);
  CHECK(*execute(world, command({"/etc/passwd"})).code == 126);
  CHECK(*execute(world, command({"sh", "-c", "kill -9 $$"})).code == 128 + SIGKILL);
  plan = command({"true"});
  plan.cwd = "/no/such/place";
  auto nowhere = execute(world, std::move(plan));
  REQUIRE_FALSE(nowhere.code);
  CHECK(nowhere.code.error().message.find("/no/such/place") != std::string::npos);
}

TEST_CASE("a command is confined to the container", "[lxc]") {
  running world{"confined"};
  auto seen = execute(
      world,
      command({"sh", "-c",
               "cat /proc/self/cgroup; grep Seccomp: /proc/self/status; cat /proc/self/uid_map; ls /proc/self/fd"}));
  INFO(seen.out);
  CHECK(seen.out.find(world.id) == std::string::npos); // a cgroup namespace of its own, and inside it
  CHECK(seen.out.find("..") == std::string::npos);
  CHECK(seen.out.find("2000000") != std::string::npos);
  CHECK(seen.out.find("\n3\n4\n") == std::string::npos); // 3 is ls's own
}

namespace {

/// What a process can tell of itself that is the same for each.
std::string portrait(running& world, uint32_t user = 0) {
  auto plan = command(
      {"sh", "-c",
       "grep -E '^(Umask|Uid|Gid|Groups|Sig[BIC]|Cap|NoNew|Seccomp|[CM][a-z]*_allowed_list)' /proc/self/status\n"
       "cat /proc/self/cgroup /proc/self/uid_map /proc/self/oom_score_adj /proc/self/attr/current 2>/dev/null\n"
       "cat /proc/self/personality; grep -v 'open files' /proc/self/limits\n"
       "for each in /proc/self/ns/*; do echo $each $(busybox readlink $each); done\n"
       "echo /proc/self/fd/*; id; pwd; env; uname -m; ps | grep -c '^ *1 '"});
  plan.operation = "portrait"; // so that one job runs several, where it can
  plan.uid = plan.gid = user;
  auto told = execute(world, std::move(plan));
  CHECK(told.code.value_or(-1) == 0);
  return told.out;
}

std::string open_files(running& world) { return execute(world, command({"sh", "-c", "ulimit -Sn; ulimit -Hn"})).out; }

} // namespace

TEST_CASE("a command is in the container as liblxc would put it there", "[lxc]") {
  struct kind {
    const char* name;
    config_map config;
    bool privileged = false;
  };
  auto each = GENERATE(values<kind>({
      {"plain", {}},
      {"privileged", {}, true},
      {"strict",
       {{"security.syscalls.deny", "getcwd errno 13"}, {"raw.lxc", "lxc.no_new_privs = 1\nlxc.cap.drop = net_raw"}}},
      {"open", {{"security.syscalls.deny_default", "false"}, {"security.nesting", "true"}}},
      {"elderly", {{"raw.lxc", "lxc.arch = i686\nlxc.time.offset.boot = 5s\nlxc.namespace.keep = ipc"}}},
  }));
  INFO(each.name);
  each.config.emplace("limits.kernel.nofile", "1000:2000");
  running world{each.name, [&](boot_plan& plan) {
                  plan.config = each.config;
                  if (each.privileged) plan.ids = {};
                }};
  auto root = portrait(world), user = portrait(world, 1000);
  CHECK(root.find("uid=0") != root.npos);
  CHECK(user.find("uid=1000") != user.npos);
  CHECK(open_files(world) == "1000\n2000\n");
  REQUIRE(std::filesystem::remove(world.place / "lxc/.entrances/c1")); // only liblxc knows the way now
  CHECK(open_files(world) != "1000\n2000\n");                          // which has another configuration then
  CHECK(portrait(world) == root);
  CHECK(portrait(world, 1000) == user);
}

TEST_CASE("a container without room for a process lets a command in", "[lxc]") {
  running world{"full", [](boot_plan& plan) { plan.config = {{"limits.processes", "20"}}; }};
  world.shell(world.run.leader,
              "i=0; while [ $i -lt 30 ]; do sleep 5000 & i=$((i+1)); done >/dev/null 2>&1 </dev/null");
  CHECK(*execute(world, command({"true"})).code == 0);
  CHECK(*execute(world, command({"sh", "-c", "exec kill -9 -1"})).code == 0);
}

TEST_CASE("nobody inside can keep a command from ending", "[lxc]") {
  running world{"killer"};
  auto plan = command({"sh", "-c", "while :; do kill -9 -1; kill -STOP -1; kill -ABRT -1; done"});
  auto killer = world.driver->exec("c1", world.run.leader, std::move(plan));
  REQUIRE(killer);
  for (int i = 0; i < 30; ++i) {
    auto hit = execute(world, command({"true"}));
    INFO((hit.code ? "" : hit.code.error().message));
    if (hit.code) CHECK((*hit.code == 0 || *hit.code == 128 + SIGKILL || *hit.code == 128 + SIGABRT));
  }
  REQUIRE((*killer)->signal(SIGKILL));
  REQUIRE(readable((*killer)->done_fd()));
  CHECK(*execute(world, command({"true"})).code == 0);
}

TEST_CASE("killed helpers are replaced, and leave nobody behind", "[lxc]") {
  running world{"replaced"};
  auto descriptor_3 = [](pid_t pid) {
    std::error_code gone;
    return std::filesystem::read_symlink("/proc/" + std::to_string(pid) + "/fd/3", gone).string();
  };
  auto child_of = [&](pid_t parent) {
    for (auto pid : lxc_world::processes()) {
      auto words = lxc::read_small("/proc/" + std::to_string(pid) + "/cmdline");
      if (lxc::read_proc(pid).parent != parent || words.find("troupe-lxc") == words.npos) continue;
      // The child that ran the last job may still exist. Only an idle child shares the helper's socket.
      if (parent == ::getpid() || descriptor_3(pid) == descriptor_3(parent)) return pid;
    }
    return 0;
  };
  for (bool both : {false, true, false}) {
    CHECK(*execute(world, command({"true"})).code == 0);
    auto helper = child_of(::getpid());
    REQUIRE(helper > 0);
    pid_t waits = 0; // for the next job
    while ((waits = child_of(helper)) == 0) {
    }
    auto end = lxc_world::pidfd(waits), last = lxc_world::pidfd(helper);
    REQUIRE(::kill(both ? helper : waits, SIGKILL) == 0);
    CHECK(readable(end.get()));
    CHECK(*execute(world, command({"true"})).code == 0);
    CHECK(readable(last.get())); // also who has only lost a child, and the next job starts another
  }
}

TEST_CASE("a command that cannot begin because of a file system of the container's own is given up", "[lxc]") {
  running world{"stuck"};
  int told[2];
  REQUIRE(::pipe2(told, O_CLOEXEC) == 0);
  unique_fd mounted{told[0]}, tell{told[1]};
  pid_t server = ::fork(); // serves a FUSE file system at /root, and answers nothing
  if (server == 0) {
    auto enter = [&](const char* what) {
      unique_fd space{::open(("/proc/" + std::to_string(world.run.leader) + "/ns/" + what).c_str(), O_RDONLY)};
      return ::setns(space.get(), 0) == 0;
    };
    bool inside = enter("user") && enter("mnt");
    int fuse = inside ? ::open("/dev/fuse", O_RDWR) : -1; // still as the host's root, whose device it may be
    inside = inside && ::setresgid(0, 0, 0) == 0 && ::setresuid(0, 0, 0) == 0;
    auto options = "fd=" + std::to_string(fuse) + ",rootmode=40000,user_id=0,group_id=0";
    bool good = inside && fuse >= 0 && ::mount("hang", "/root", "fuse", 0, options.c_str()) == 0;
    if (::write(tell.get(), good ? "y" : "n", 1) != 1) ::_exit(1);
    for (;;) ::pause();
  }
  char answer = 0;
  REQUIRE(::read(mounted.get(), &answer, 1) == 1);
  if (answer == 'y') {
    auto stuck = execute(world, command({"true"}));
    REQUIRE_FALSE(stuck.code);
    CHECK(stuck.code.error().code == fault::timed_out);
    auto plan = command({"true"});
    plan.cwd = "/";
    auto other = execute(world, std::move(plan));
    CHECK(*other.code == 0);
  } else {
    WARN("no FUSE here");
  }
  ::kill(server, SIGKILL);
  ::waitpid(server, nullptr, 0);
}

TEST_CASE("a signal reaches the command", "[lxc]") {
  running world{"signal"};
  int out[2];
  REQUIRE(::pipe2(out, O_CLOEXEC) == 0);
  unique_fd reader{out[0]};
  auto plan = command({"sh", "-c", "trap 'exit 7' USR1; echo ready; while :; do sleep 0.05; done"});
  plan.stdio[1].reset(out[1]);
  auto session = world.driver->exec("c1", world.run.leader, std::move(plan));
  REQUIRE(session);
  CHECK(read_until(reader.get(), "ready") == "ready\n");
  CHECK_FALSE((*session)->signal(0));
  REQUIRE((*session)->signal(SIGUSR1));
  REQUIRE(readable((*session)->done_fd()));
  CHECK(*(*session)->result() == 7);
  CHECK((*session)->signal(SIGUSR1)); // too late, harmless
}

TEST_CASE("a command dies when nobody holds its session any more", "[lxc]") {
  running world{"orphan"};
  int out[2];
  REQUIRE(::pipe2(out, O_CLOEXEC) == 0);
  unique_fd reader{out[0]};
  auto plan = command({"sleep", "5000"});
  plan.stdio[1].reset(out[1]);
  auto session = world.driver->exec("c1", world.run.leader, std::move(plan));
  REQUIRE(session);
  session->reset();
  REQUIRE(readable(reader.get()));
  CHECK(read_all(reader.get()).empty()); // end of file: the only writer has gone
}

TEST_CASE("a command with an operation outlives its session, and the last of what it says is kept", "[lxc]") {
  running world{"outlives"};
  int out[2];
  REQUIRE(::pipe2(out, O_CLOEXEC) == 0);
  auto plan = command({"sh", "-c", "yes | head -c 5000000; echo; echo last; exec sleep 5000"});
  plan.operation = "op1";
  plan.note = "what is known of it";
  plan.ends[1].reset(out[0]);
  plan.stdio[1].reset(out[1]);
  auto session = world.driver->exec("c1", world.run.leader, std::move(plan));
  REQUIRE(session);
  CHECK(world.driver->list_execs() == std::vector<std::string>{"op1"});
  session->reset();

  std::string text;
  while (!text.ends_with("last\n")) { // it may still be at it: who does not attend leaves it what it keeps
    auto look = world.driver->find_exec("op1", false);
    REQUIRE(look);
    CHECK(look->note == "what is known of it");
    text = look->output;
  }
  auto found = world.driver->find_exec("op1", true);
  REQUIRE(found);
  CHECK(found->output == text);
  CHECK(found->output.size() <= 1 << 20);
  CHECK(found->lost + found->output.size() == 5000006);
  CHECK(found->ends[1]);
  CHECK_FALSE(found->ends[0]);
  REQUIRE(found->session->signal(SIGTERM));
  REQUIRE(readable(found->session->done_fd()));
  CHECK(*found->session->result() == 128 + SIGTERM);

  found = world.driver->find_exec("op1", false); // its end is kept until it was taken note of
  REQUIRE(found);
  REQUIRE(readable(found->session->done_fd()));
  CHECK(*found->session->result() == 128 + SIGTERM);
  found->session->forget();
  REQUIRE(read_all(found->session->done_fd()).empty()); // its helper has ended
  CHECK(world.driver->list_execs().empty());
  CHECK(world.driver->find_exec("op1", true).error().code == fault::not_found);
}

TEST_CASE("a terminal that nobody reads holds its command not up, and a recording has its bound", "[lxc]") {
  running world{"unattended"};
  auto plan = command({"sh", "-c", "stty -onlcr; yes | head -c 3000000; echo ready; read x; exit 4"});
  plan.interactive = plan.unattended = true;
  plan.operation = "op2";
  auto session = world.driver->exec("c1", world.run.leader, std::move(plan));
  REQUIRE(session);
  std::string text;
  while (text.find("ready") == text.npos) text = world.driver->find_exec("op2", false)->output;
  auto found = world.driver->find_exec("op2", true);
  REQUIRE(found);
  CHECK(::write(found->session->pty(), "\n", 1) == 1);
  REQUIRE(readable(found->session->done_fd()));
  CHECK(*found->session->result() == 4);
  found->session->forget();

  auto recorded = command({"sh", "-c", "yes | head -c 300000; echo err >&2"});
  recorded.operation = "op3";
  recorded.record = 100000;
  auto path = (world.place / "recording").string();
  unique_fd out{::open(path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600)};
  recorded.stdio[1].reset(::dup(out.get()));
  auto running = world.driver->exec("c1", world.run.leader, std::move(recorded));
  REQUIRE(running);
  REQUIRE(readable((*running)->done_fd()));
  CHECK(*(*running)->result() == 0);
  (*running)->forget();
  CHECK(::lseek(out.get(), 0, SEEK_END) == 100000);
}

TEST_CASE("an interactive command has a terminal of the container", "[lxc]") {
  running world{"pty"};
  auto plan = command({"sh", "-c", "tty; stty size; ls -ln $(tty); read line; echo got $line; stty size; exit 3"});
  plan.interactive = true;
  plan.width = 90;
  plan.height = 30;
  auto session = world.driver->exec("c1", world.run.leader, std::move(plan));
  INFO((session ? "" : session.error().message));
  REQUIRE(session);
  int pty = (*session)->pty();
  REQUIRE(pty >= 0);
  auto first = read_until(pty, "/dev/pts/");
  first += read_until(pty, "30 90");
  CHECK(first.find("/dev/pts/") != std::string::npos);
  CHECK(first.find("30 90") != std::string::npos);
  REQUIRE((*session)->resize(100, 40));
  REQUIRE(::write(pty, "words\n", 6) == 6);
  auto rest = read_until(pty, "40 100");
  CHECK(rest.find("got words") != std::string::npos);
  CHECK(rest.find("40 100") != std::string::npos);
  REQUIRE(readable((*session)->done_fd()));
  CHECK(*(*session)->result() == 3);

  plan = command({"sh", "-c", "echo up; sleep 5000"});
  plan.interactive = true;
  auto ctrl_c = world.driver->exec("c1", world.run.leader, std::move(plan));
  REQUIRE(ctrl_c);
  read_until((*ctrl_c)->pty(), "up");
  REQUIRE(::write((*ctrl_c)->pty(), "\x03", 1) == 1); // the terminal makes it a SIGINT
  REQUIRE(readable((*ctrl_c)->done_fd()));
  CHECK(*(*ctrl_c)->result() == 128 + SIGINT);
}

TEST_CASE("the console has one seat, and what nobody reads holds nobody up", "[lxc]") {
  lxc_world world{"console"};
  auto started = world.driver->start(world.plan());
  REQUIRE(started);
  auto seat = world.driver->console("c1", 80, 24);
  REQUIRE(seat);
  int fd = (*seat)->pty();
  // liblxc may let it sit down only after some of it was said.
  pollfd heard{fd, POLLIN, 0};
  std::string seen;
  for (int i = 0; i < 1000 && seen.find("first") == seen.npos; ++i) {
    world.shell(started->leader, "echo first > /dev/console");
    if (::poll(&heard, 1, 10) == 0) continue;
    char part[4096];
    auto got = ::read(fd, part, sizeof part);
    if (got <= 0) break;
    seen.append(part, static_cast<size_t>(got));
  }
  CHECK(seen.find("first") != seen.npos);
  auto second = world.driver->console("c1", 0, 0);
  REQUIRE(second);
  REQUIRE(readable((*second)->done_fd()));
  CHECK((*second)->result().value_or(0) != 0);
  int status = -1; // more than any buffer on the way holds
  world.shell(started->leader, "dd if=/dev/zero bs=65536 count=64 2>/dev/null > /dev/console", &status);
  CHECK(status == 0);
  CHECK(world.driver->console_log("c1", false));
  REQUIRE((*seat)->resize(100, 50));
  ::shutdown(fd, SHUT_RDWR);
  REQUIRE(readable((*seat)->done_fd()));
  CHECK((*seat)->result());
  auto third = world.driver->console("c1", 0, 0); // the seat is free again
  REQUIRE(third);
  pollfd end{(*third)->done_fd(), POLLIN, 0}, said{(*third)->pty(), POLLIN, 0};
  for (int i = 0; i < 1000 && ::poll(&said, 1, 10) == 0; ++i) world.shell(started->leader, "echo again > /dev/console");
  CHECK(said.revents != 0);
  CHECK(::poll(&end, 1, 0) == 0);
}
