#include "tests/backends/qemu_fixture.hpp"
#include "tests/support/catch.hpp"
#include "tests/support/provided.hpp"

#include "backends/instance/machine_states.hpp"
#include "backends/instance/qemu/job_watch.hpp"
#include "backends/instance/qemu/machine_layout.hpp"

#include <fcntl.h>
#include <thread>

using namespace troupe;
using namespace troupe::qemu;
using namespace troupe::test;
using std::chrono::milliseconds;

namespace {

machine_states& states_of(qemu_world& world) {
  auto* states = machine_states::of(*world.driver);
  REQUIRE(states);
  return *states;
}

/// What the machine answers to a byte typed at its serial port.
std::string answer_to(instance_driver& driver, char typed, const std::string& key = "vm1") {
  auto console = driver.console(key, 80, 25);
  REQUIRE(console);
  REQUIRE(::write((*console)->pty(), &typed, 1) == 1);
  return read_until((*console)->pty(), std::string{typed});
}

unique_fd open_at(const std::string& path, int flags) {
  unique_fd file{::open(path.c_str(), flags | O_CLOEXEC, 0600)};
  REQUIRE(file);
  return file;
}

void end_machine(qemu_world& world, const boot_result& run, const std::string& key = "vm1") {
  REQUIRE(world.driver->kill(key, run.leader));
  REQUIRE(readable(run.monitor_pidfd.get()));
  CHECK(world.driver->sweep(key).empty());
}

std::string content_of(const std::filesystem::path& path) {
  std::ifstream file{path, std::ios::binary};
  return {std::istreambuf_iterator<char>{file}, {}};
}

/// The machine "vm2", which "vm1" becomes; in its own thread, as on its own host.
class receiving {
public:
  explicit receiving(qemu_world& world, machine_states::arrival what) : plan_{world.plan()} {
    auto volume = world.place / "vm2";
    std::filesystem::create_directories(volume);
    world.make_disk(volume / "root.img", 8 << 20);
    plan_.key = "vm2";
    plan_.root.path = volume;
    plan_.drives[0].file = volume / "root.img";
    auto& states = states_of(world);
    auto told = std::move(what.ready);
    what.ready = [this, told](unique_fd disk, unique_fd memory, auto&&) -> outcome<void> {
      if (auto good = told ? told({}, {}, {}) : outcome<void>{}; !good) return good;
      std::lock_guard hold{lock_};
      disk_ = std::move(disk);
      memory_ = std::move(memory);
      ready_ = true;
      changed_.notify_all();
      return {};
    };
    states.expect("vm2", std::move(what));
    thread_ = std::thread{[this, &states] { result = states.start_arriving(plan_); }};
  }
  ~receiving() { join(); }
  void join() {
    if (thread_.joinable()) thread_.join();
  }
  std::pair<unique_fd, unique_fd> streams() {
    std::unique_lock hold{lock_};
    REQUIRE(changed_.wait_for(hold, std::chrono::seconds{30}, [this] { return ready_; }));
    return {std::move(disk_), std::move(memory_)};
  }

  outcome<boot_result> result = fail(fault::internal, "Not over yet");

private:
  boot_plan plan_;
  std::mutex lock_;
  std::condition_variable changed_;
  unique_fd disk_, memory_;
  bool ready_ = false;
  std::thread thread_;
};

const std::string good_layout =
    R"({"type":"pc-q35-7.2","memory":67108864,"cpus":1,"cpus_now":2,"cpus_most":2,"ports":8,"places":{"dev-root":"0","dev-eth0":"port7"},"processor":["avx2","sse4.1","vendor=GenuineIntel"]})";

} // namespace

TEST_CASE("a virtual machine is saved and goes on from there, with what was plugged in meanwhile", "[qemu]") {
  if (!has_qemu()) return;
  qemu_world world{"saved"};
  auto plan = world.plan();
  auto run = world.driver->start(plan);
  REQUIRE(run);
  CHECK(answer_to(*world.driver, 'x').ends_with("x"));
  drive_plan more;
  more.device = "more";
  more.file = world.place / "more.img";
  more.bus = "virtio-blk";
  world.make_disk(more.file, 1 << 20);
  REQUIRE(world.driver->plug({"vm1", run->leader, {}}, more));

  auto more_cpus = plan.config;
  more_cpus["limits.cpu"] = "2";
  REQUIRE(world.driver->limit("vm1", more_cpus, {}));

  auto path = world.place / "state";
  auto& states = states_of(world);
  auto saved = states.save("vm1", open_at(path, O_RDWR | O_CREAT));
  INFO((saved ? "" : saved.error().message));
  REQUIRE(saved);
  CHECK((*world.driver->find("vm1"))->frozen);
  REQUIRE(world.driver->unfreeze("vm1")); // whoever changes his mind
  CHECK(answer_to(*world.driver, 'y') == "y");
  REQUIRE(states.save("vm1", open_at(path, O_RDWR | O_TRUNC)));
  end_machine(world, *run);

  auto other = states.start_from(plan, open_at(path, O_RDONLY));
  REQUIRE_FALSE(other);
  CHECK(other.error().code == fault::wrong_state);
  CHECK(other.error().message.find("\"more\"") != std::string::npos);

  plan.drives.push_back(more);
  auto again = states.start_from(plan, open_at(path, O_RDONLY));
  INFO((again ? "" : again.error().message));
  REQUIRE(again);
  CHECK((*world.driver->find("vm1"))->frozen);
  REQUIRE(world.driver->unfreeze("vm1"));
  CHECK(answer_to(*world.driver, 'z') == "z"); // and no greeting, which comes with a boot
  CHECK(world.driver->console_log("vm1", false)->find("hello") == std::string::npos);
  end_machine(world, *again);
}

TEST_CASE("a state that cannot be written leaves a virtual machine that goes on", "[qemu]") {
  if (!has_qemu()) return;
  qemu_world world{"full"};
  auto run = world.driver->start(world.plan());
  REQUIRE(run);
  auto full = states_of(world).save("vm1", open_at("/dev/full", O_RDWR));
  REQUIRE_FALSE(full);
  REQUIRE(world.driver->unfreeze("vm1"));
  CHECK(answer_to(*world.driver, 'x').ends_with("x"));
  CHECK(states_of(world).save("vm2", open_at("/dev/null", O_RDWR)).error().code == fault::wrong_state);
  end_machine(world, *run);
}

TEST_CASE("a virtual machine moves while it runs, and its disk with it", "[qemu]") {
  if (!has_qemu()) return;
  qemu_world world{"moved"};
  auto text = std::string(300'000, 'a') + std::string(5 << 20, '\0') + "the end of it";
  text.resize(8 << 20);
  world.put(world.place / "vm1/root.img", text);
  auto run = world.driver->start(world.plan());
  REQUIRE(run);
  CHECK(answer_to(*world.driver, 'x').ends_with("x"));
  auto& states = states_of(world);
  auto description = states.describe("vm1");
  REQUIRE(description);
  receiving there{world, {*description, {}}};
  auto [disk, memory] = there.streams();
  uint64_t moved = 0;
  auto sent = states.send("vm1", std::move(disk), std::move(memory), [&](uint64_t bytes) { moved += bytes; });
  INFO((sent ? "" : sent.error().message));
  REQUIRE(sent);
  there.join();
  INFO((there.result ? "" : there.result.error().message));
  REQUIRE(there.result);
  CHECK(moved > 0);
  CHECK(content_of(world.place / "vm2/root.img") == text);
  CHECK((*world.driver->find("vm2"))->frozen);
  REQUIRE(world.driver->unfreeze("vm2"));
  CHECK(answer_to(*world.driver, 'z', "vm2") == "z"); // and no greeting, which comes with a boot
  end_machine(world, *there.result, "vm2");

  world.driver.reset(); // who sent it dies before he hears what became of it
  world.driver = world.make();
  CHECK_FALSE((*world.driver->find("vm1"))->frozen);
  CHECK(answer_to(*world.driver, 'y') == "y");
  end_machine(world, *run);
}

TEST_CASE("a virtual machine whose move fails goes on where it was, and nothing is left elsewhere", "[qemu]") {
  if (!has_qemu()) return;
  qemu_world world{"unmoved"};
  auto run = world.driver->start(world.plan());
  REQUIRE(run);
  CHECK(answer_to(*world.driver, 'x').ends_with("x"));
  auto& states = states_of(world);
  auto description = *states.describe("vm1");
  SECTION("nobody sends it") {
    receiving there{world,
                    {description, [](auto&&...) -> outcome<void> { return fail(fault::cancelled, "Not any more"); }}};
    there.join();
    REQUIRE_FALSE(there.result);
    CHECK(there.result.error().message == "Not any more");
  }
  SECTION("the disk's stream breaks") {
    receiving there{world, {description, {}}};
    auto [disk, memory] = there.streams();
    disk.reset();
    auto sent = states.send("vm1", open_at("/dev/null", O_RDWR), std::move(memory), {});
    CHECK_FALSE(sent);
    there.join();
    CHECK_FALSE(there.result);
  }
  SECTION("the memory's stream breaks") {
    receiving there{world, {description, {}}};
    auto [disk, memory] = there.streams();
    auto sent = states.send("vm1", std::move(disk), open_at("/dev/full", O_RDWR), [](uint64_t) {});
    CHECK_FALSE(sent);
    memory.reset();
    there.join();
    CHECK_FALSE(there.result);
  }
  CHECK_FALSE(std::filesystem::exists(world.place / "run/vm2"));
  CHECK_FALSE((*world.driver->find("vm1"))->frozen);
  CHECK(answer_to(*world.driver, 'y') == "y");
  CHECK(states.start_arriving(world.plan()).error().code == fault::not_found);
  end_machine(world, *run);
}

TEST_CASE("what is no saved state starts nothing", "[qemu]") {
  if (!has_qemu()) return;
  qemu_world world{"nostate"};
  for (const std::string& content :
       {std::string{}, std::string(100'000, 'x'), good_layout + "\n" + std::string(100'000, 'x')}) {
    world.put(world.place / "state", content);
    auto started = states_of(world).start_from(world.plan(), open_at(world.place / "state", O_RDONLY));
    REQUIRE_FALSE(started);
    CHECK_FALSE(std::filesystem::exists(world.place / "run/vm1"));
  }
}

TEST_CASE("a layout is read as it was written, and nothing else is one", "[qemu]") {
  auto layout = parse_layout(good_layout);
  REQUIRE(layout);
  CHECK(to_text(*parse_layout(to_text(*layout))) == to_text(*layout));
  CHECK(layout->places.at("dev-eth0") == "port7");
  const std::pair<const char*, const char*> changes[] = {{"pc-q35-7.2", "q35,accel=kvm"},
                                                         {"67108864", "-1"},
                                                         {"67108864", "1000"},
                                                         {"67108864", "99999999999999999"},
                                                         {"\"cpus\":1", "\"cpus\":0"},
                                                         {"\"cpus\":1", "\"x\":1"},
                                                         {"\"cpus\":1", "\"cpus\":3"},
                                                         {"\"cpus_now\":2", "\"cpus_now\":3"},
                                                         {"port7", "port8"},
                                                         {"port7", "pcie.0"},
                                                         {"\"0\"", "0"},
                                                         {"\"places\":{", "\"p\":{"},
                                                         {"\"avx2\"", "\"avx2,x=on\""},
                                                         {"\"avx2\"", "7"}};
  for (auto [from, to] : changes) {
    auto text = good_layout;
    text.replace(text.find(from), std::string_view{from}.size(), to);
    INFO(text);
    auto bad = parse_layout(text);
    REQUIRE_FALSE(bad);
    CHECK(bad.error().code == fault::corrupt);
  }
}

TEST_CASE("a layout says whether the VM was emulated, also one of an older release", "[qemu]") {
  auto with = [](std::string_view from, std::string_view to) {
    auto text = good_layout;
    return parse_layout(text.replace(text.find(from), from.size(), to));
  };
  CHECK(parse_layout(good_layout)->emulated);
  CHECK(parse_layout(good_layout)->vhost_ready.empty());
  CHECK_FALSE(with("avx2", "kvmclock")->emulated);
  auto recorded = with("{", R"({"emulated":false,"vhost_ready":["dev-eth0"],)");
  REQUIRE(recorded);
  recorded = parse_layout(to_text(*recorded));
  CHECK_FALSE(recorded->emulated);
  CHECK(recorded->vhost_ready == std::set<std::string>{"dev-eth0"});
  CHECK_FALSE(with("{", R"({"vhost_ready":["dev-other"],)"));
  CHECK_FALSE(with("{", R"({"vhost_ready":[7],)"));
}

TEST_CASE("a machine fits its state with the same devices in the same kind of place", "[qemu]") {
  auto layout = parse_layout(good_layout);
  REQUIRE(layout);
  CHECK(check_fit(*layout, {{"dev-root", ""}, {"dev-eth0", "port"}}));
  for (auto& devices :
       std::vector<std::map<std::string, std::string>>{{{"dev-root", ""}},
                                                       {{"dev-root", "port"}, {"dev-eth0", "port"}},
                                                       {{"dev-root", ""}, {"dev-eth0", ""}},
                                                       {{"dev-root", ""}, {"dev-eth0", "port"}, {"dev-x", ""}}})
    CHECK(check_fit(*layout, devices).error().code == fault::wrong_state);
}

TEST_CASE("a machine keeps its processor, or does not go on", "[qemu]") {
  const abilities had{"avx2", "sse4.1", "vendor=GenuineIntel"};
  CHECK(same_processor(had, had)->empty());
  CHECK(*same_processor(had, {"avx2", "avx512f", "sha-ni", "sse4.1", "vendor=GenuineIntel"}) ==
        ",avx512f=off,sha-ni=off");
  CHECK(same_processor({}, had)->empty()); // a state of an older daemon
  CHECK(same_processor(had, {})->empty()); // an architecture of which QEMU does not tell
  auto older = same_processor(had, {"sse4.1", "vendor=GenuineIntel"});
  REQUIRE_FALSE(older);
  CHECK(older.error().code == fault::unsupported);
  CHECK(older.error().message.ends_with("lacks avx2"));
  CHECK(
      same_processor(had, {"avx2", "sse4.1", "vendor=AuthenticAMD"}).error().message.ends_with("vendor=GenuineIntel"));
}

TEST_CASE("a state of another processor starts nothing, and says what is missing", "[qemu]") {
  if (!has_qemu()) return;
  qemu_world world{"processor"};
  auto run = world.driver->start(world.plan());
  REQUIRE(run);
  auto& states = states_of(world);
  auto layout = parse_layout(*states.describe("vm1"));
  REQUIRE(layout);
  REQUIRE(layout->processor.contains("sse2"));
  layout->processor.insert("avx1024");
  receiving there{world, {to_text(*layout), {}}};
  there.join();
  REQUIRE_FALSE(there.result);
  CHECK(there.result.error().message.ends_with("lacks avx1024"));
  end_machine(world, *run);
}

TEST_CASE("a job may pause as often as it likes before its end is heard", "[qemu]") {
  job_watch jobs;
  for (int i = 0; i < 200; ++i)
    for (auto* status : {"paused", "running"}) jobs.hear("JOB_STATUS_CHANGE", {{"id", "mirror"}, {"status", status}});
  jobs.hear("JOB_STATUS_CHANGE", {{"id", "mirror"}, {"status", "ready"}});
  CHECK(jobs.await("mirror", {"ready"}, milliseconds{0}) == "ready");
}

TEST_CASE("who waits for a job of QEMU's hears of states that have passed, and not of an earlier job", "[qemu]") {
  job_watch jobs;
  jobs.hear("JOB_STATUS_CHANGE", {{"id", "mirror"}, {"status", "ready"}});
  jobs.hear("JOB_STATUS_CHANGE", {{"id", "mirror"}, {"status", "standby"}});
  jobs.hear("MIGRATION", 7);
  jobs.hear("MIGRATION", {{"status", {1}}});
  CHECK(jobs.await("mirror", {"concluded", "ready"}, milliseconds{0}) == "ready");
  jobs.forget("mirror");
  CHECK(jobs.await("mirror", {"ready"}, milliseconds{0}).empty());
  std::thread later{[&] { jobs.hear("MIGRATION", {{"status", "completed"}}); }};
  CHECK(jobs.await(job_watch::migration, {"completed"}, milliseconds{60'000}) == "completed");
  later.join();
}
