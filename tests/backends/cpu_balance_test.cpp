#include "backends/host/cpu_balance.hpp"
#include "tests/support/catch.hpp"

#include <random>

namespace troupe {
namespace {

// Two nodes of 16 cores. CPU n and n + 32 are the threads of a core.
struct simulated_cpus {
  simulated_cpus() {
    std::vector<host_cpu> cpus(64);
    for (int id = 0; auto& cpu : cpus) cpu = {id, id % 32, node_of(id)}, ++id;
    balance.set_usable(cpus);
  }
  static int node_of(int cpu) { return cpu % 32 / 16; }

  void start(const std::string& name, cpu_claim claim) {
    if (claim.count > 0) claim.cpus = balance.choose(claim);
    balance.add(name, claim);
    running[name] = claim.cpus;
  }
  void stop(const std::string& name) {
    balance.remove(name);
    running.erase(name);
  }
  void rebalance() {
    balance.rebalance([&](const std::string& name, const cpu_claim& claim) {
      REQUIRE(std::set(claim.cpus.begin(), claim.cpus.end()).size() == running.at(name).size());
      running[name] = claim.cpus;
      return true;
    });
  }
  std::vector<int> loads() const {
    std::vector<int> out(64);
    for (const auto& [name, cpus] : running)
      for (int cpu : cpus) ++out.at(static_cast<size_t>(cpu));
    return out;
  }

  cpu_balance balance;
  std::map<std::string, std::vector<int>> running;
};

} // namespace

TEST_CASE_METHOD(simulated_cpus, "16 containers of 4 CPUs use all 64, each on one node, and whole cores first") {
  for (int i = 0; i < 8; ++i) start("web" + std::to_string(i), {4});
  for (size_t core = 0; core < 32; ++core) CHECK(loads()[core] + loads()[core + 32] == 1);
  for (int i = 0; i < 8; ++i) start("db" + std::to_string(i), {4});
  CHECK(loads() == std::vector<int>(64, 1));
  for (const auto& [name, cpus] : running) CHECK(std::ranges::count(cpus, node_of(cpus[0]), node_of) == 4);
}

TEST_CASE_METHOD(simulated_cpus, "containers make way for pinned ones, and stay on their nodes") {
  start("free", {4, {1}});
  auto taken = running["free"];
  start("pinned", {.cpus = taken});
  rebalance();
  CHECK(running["pinned"] == taken);
  CHECK(std::ranges::max(loads()) == 1);
  CHECK(std::ranges::count(running["free"], 1, node_of) == 4);
}

TEST_CASE_METHOD(simulated_cpus, "after any starts and stops, the loads of CPUs differ by one at most") {
  std::mt19937 random{GENERATE(1U, 2U, 3U)};
  for (int step = 0; step < 200; ++step) {
    auto name = std::to_string(random() % 40);
    running.contains(name) ? stop(name) : start(name, {1 + random() % (step % 10 == 0 ? 64 : 8)});
    rebalance();
    REQUIRE(std::ranges::max(loads()) - std::ranges::min(loads()) <= 1);
  }
}

} // namespace troupe
