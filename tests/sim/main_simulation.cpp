#include "runtime/base/text.hpp"
#include "runtime/limits.hpp"
#include "runtime/log.hpp"
#include "tests/sim/backup_year.hpp"
#include "tests/sim/damage_round.hpp"
#include "tests/sim/document_rounds.hpp"
#include "tests/sim/faults.hpp"
#include "tests/sim/invariants.hpp"
#include "tests/sim/loss_round.hpp"
#include "tests/sim/scripted_cases.hpp"
#include "tests/sim/setup.hpp"
#include "tests/sim/watcher.hpp"

#include <cstring>
#include <filesystem>
#include <fstream>
#include <openssl/rand.h>
#include <sched.h>
#include <set>
#include <spdlog/sinks/base_sink.h>
#include <sys/mount.h>
#include <sys/personality.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

// simulation SEED [--documents | --backups | --losses | --damage] [--trace]: runs one seed. See
// docs/internals/simulation.md.

using namespace troupe;
using namespace troupe::sim;

namespace {

void must(int result, const std::string& what) { require(result == 0, what + ": " + std::strerror(errno)); }

void replace_proc_file(const std::string& name, const char* content) {
  auto fixed = "/run" / std::filesystem::path{name}.filename();
  std::ofstream{fixed} << content;
  must(mount(fixed.c_str(), ("/proc/" + name).c_str(), nullptr, MS_BIND, nullptr), "Cannot replace " + name);
}

// Containers that are keyed by pointers then have the same order in each run.
void restart_with_fixed_addresses(char** argv) {
  const int now = personality(0xffffffff);
  if ((now & ADDR_NO_RANDOMIZE) != 0) return;
  must(personality(now | ADDR_NO_RANDOMIZE) < 0, "Cannot turn off the randomization of addresses");
  must(execv("/proc/self/exe", argv), "Cannot restart the simulation");
}

// The run leaves nothing behind, and reads nothing that changes with the real host's load, mounts or devices.
void isolate() {
  must(unshare(CLONE_NEWNS | CLONE_NEWNET), "The simulation needs root for its namespaces");
  must(mount(nullptr, "/", nullptr, MS_REC | MS_PRIVATE, nullptr), "Cannot make the mounts private");
  must(mount("tmpfs", "/run", "tmpfs", 0, "mode=755,size=4g"), "Cannot mount a tmpfs");
  must(mkdir(root_directory.c_str(), 0755), "Cannot create " + root_directory);
  replace_proc_file("stat", "cpu 0 0 0 0 0 0 0 0 0 0\n");
  replace_proc_file("meminfo", "MemTotal: 67108864 kB\nMemAvailable: 60000000 kB\n");
  replace_proc_file("cpuinfo", "");
  replace_proc_file("self/mountinfo", "1 0 0:1 / / rw - tmpfs tmpfs rw\n");
  replace_proc_file("sys/kernel/random/boot_id", "00000000-0000-4000-8000-000000000000\n");
  for (const auto* path : {"/etc", "/sys", "/var/log"})
    must(mount("tmpfs", path, "tmpfs", 0, "mode=755"), "Cannot mount a tmpfs");
  std::filesystem::create_directories("/sys/devices/system/cpu");
  std::ofstream{"/sys/devices/system/cpu/online"} << "0-1\n";
  std::ofstream{"/etc/passwd"} << "root:x:0:0::/:\nceph:x:1:1::/:\n";
  std::ofstream{"/etc/nsswitch.conf"} << "passwd: files\n";
  static_cast<void>(raise_open_files());
}

// OpenSSL's own generator also mixes in the process ID.
void seed_openssl() {
  static const RAND_METHOD method{
      .bytes = [](unsigned char* into, int size) -> int { return getrandom(into, size, 0) >= 0; }};
#pragma GCC diagnostic ignored "-Wdeprecated-declarations"
  RAND_set_rand_method(&method);
}

struct log_to_trace final : spdlog::sinks::base_sink<std::mutex> {
  void sink_it_(const spdlog::details::log_msg& entry) override {
    std::string line{entry.payload.begin(), entry.payload.end()};
    trace("* log: " + line);
    require(!line.starts_with("Internal error") && !line.starts_with("The event catalog lacks"), line);
  }
  void flush_() override {}
};

void follow_script() {
  chosen_scenario() = {.has_cloud = true};
  form_cluster();
  run_scripted_cases();
  check_watcher();
  std::printf("passed: %016lx script\n", hash_of_run());
}

void print_success(const std::string& succeeded) {
  check_watcher();
  std::printf("passed: %016lx%s\n", hash_of_run(), succeeded.c_str());
}

void simulate(uint64_t seed) {
  form_cluster();
  auto end = now() + 25s;
  bool have_faults_ended = false;
  start_fiber(nullptr, [&] {
    inject_faults(end, seed);
    have_faults_ended = true;
  });
  auto requests = run_workload(end);
  wait_until([&] { return have_faults_ended; }, 1h);
  check_final_state(requests);
  check_watcher();
  std::printf("passed: %016lx", hash_of_run());
  for (auto& one : requests)
    if (one.told == request_record::result::succeeded) std::printf(" %s", one.verb.c_str());
  for (auto& point : faults_so_far().crash_points) std::printf(" @%s", point.c_str());
  std::printf("\n");
}

} // namespace

int main(int argc, char** argv) {
  restart_with_fixed_addresses(argv);
  std::setvbuf(stdout, nullptr, _IOLBF, 0);
  auto seed = parse_number<uint64_t>(argc > 1 ? argv[1] : "");
  std::set<std::string_view> options{argv + std::min(argc, 2), argv + argc};
  bool traces = options.erase("--trace") > 0, has_documents = options.erase("--documents") > 0,
       has_backups = options.erase("--backups") > 0, has_loss = options.erase("--losses") > 0,
       has_damage = options.erase("--damage") > 0;
  require(seed && options.empty(), "Usage: simulation SEED [--documents | --backups | --losses | --damage] [--trace]");
  isolate();
  log().sinks() = {std::make_shared<log_to_trace>()};
  log().set_level(spdlog::level::info);
  begin_world(*seed, traces);
  seed_openssl();
  run_world([&] {
    start_watcher();
    if (has_documents) return print_success(run_document_rounds(*seed % 10 == 9));
    if (has_backups) return print_success(run_backup_year(*seed == 0 ? 50 : 365));
    if (has_loss) return print_success(run_loss_round());
    if (has_damage) return print_success(run_damage_round(*seed));
    *seed == 0 ? follow_script() : simulate(*seed);
  });
  _exit(0);
}
