// Solves an instance of the ROADEF/EURO 2012 challenge with the rebalancer's solver. roadef_bench.py runs and checks
// it.
//   bench_roadef MODEL ASSIGNMENT CPU_SECONDS SEED
// Prints the cost, and on a second line the machine of each process.

#include "scheduling/local_search.hpp"

#include <ctime>
#include <fstream>
#include <iostream>
#include <string>

using troupe::assignment_problem;

namespace {

struct number_file {
  explicit number_file(const char* path) : in{path} { in.exceptions(std::ios::failbit); }
  std::ifstream in;

  template <class Number = uint32_t>
  Number one() {
    Number out;
    in >> out;
    return out;
  }
  template <class Number = int64_t>
  std::vector<Number> many(size_t count) {
    std::vector<Number> out(count);
    for (auto& each : out) in >> each;
    return out;
  }
};

assignment_problem read_problem(number_file model, number_file start) {
  assignment_problem out;
  out.resources.resize(model.one());
  for (auto& resource : out.resources) resource = {model.one() != 0, model.one<double>()};
  out.hosts.resize(model.one());
  for (auto& host : out.hosts) {
    host.site = model.one();
    host.zone = model.one();
    host.limit = host.capacity = model.many(out.resources.size());
    host.target = model.many(out.resources.size());
    host.move_costs = model.many<int32_t>(out.hosts.size());
  }
  out.groups.resize(model.one());
  for (auto& group : out.groups)
    group = {.is_exclusive = true, .zones_min = model.one(), .needs = model.many<uint32_t>(model.one())};
  out.items.resize(model.one());
  for (auto& item : out.items) {
    item.group = model.one();
    item.demand = model.many(out.resources.size());
    item.move_cost = model.one();
    item.host = start.one();
  }
  out.proportions.resize(model.one());
  for (auto& one : out.proportions) one = {model.one(), model.one(), model.one<double>(), model.one<double>()};
  auto weights = model.many<int32_t>(3);
  for (auto& item : out.items) item.move_cost *= weights[0];
  out.group_move_weight = weights[1];
  for (auto& host : out.hosts)
    for (auto& cost : host.move_costs) cost *= weights[2];
  return out;
}

} // namespace

int main(int count, char** arguments) {
  if (count != 5) return std::cerr << "usage: bench_roadef MODEL ASSIGNMENT CPU_SECONDS SEED\n", 2;
  auto problem = read_problem(number_file{arguments[1]}, number_file{arguments[2]});
  double ticks = std::stod(arguments[3]) * CLOCKS_PER_SEC; // of the process, so reading the files counts
  auto found = troupe::improve_assignment(
      problem, [&](uint64_t) { return static_cast<double>(std::clock()) / ticks; }, std::stoull(arguments[4]));
  std::cout << static_cast<int64_t>(found.cost) << '\n';
  for (auto host : found.hosts) std::cout << host << ' ';
  std::cout << '\n';
}
