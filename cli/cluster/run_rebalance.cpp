#include "cli/base/fields.hpp"
#include "cli/base/interrupt.hpp"
#include "cli/cluster/runs.hpp"
#include "cli/list/text.hpp"
#include "cli/remote/chosen_server.hpp"
#include "cli/tasks/task.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

#include <iomanip>
#include <iostream>
#include <sstream>

namespace troupe {

using nlohmann::json;

namespace {

constexpr const char* rebalance_path = "/1.0/cluster/rebalance";

std::string points_of(const json& object, const char* field) {
  std::ostringstream out;
  out << std::fixed << std::setprecision(2) << object.value(field, 0.0);
  return out.str();
}

constexpr column rebalance_columns[] = {
    field_column('e', "PROJECT", "project"),
    field_column('n', "INSTANCE", "name"),
    field_column('f', "FROM", "from"),
    field_column('t', "TO", "to"),
    {'m', "MODE", [](const json& move) { return std::string{move.value("live", false) ? "live" : "restart"}; }},
    {'g', "GAIN", [](const json& move) { return points_of(move, "gain"); }},
    {'r', "REASON", [](const json& move) { return text_of(move, "reason"); }},
};

outcome<json> rebalance_options(const invocation& call) {
  auto out = json::object();
  for (std::string name : {"batch", "threshold"}) {
    auto& given = call.text("--" + name);
    if (given.empty()) continue;
    auto number = parse_number<uint32_t>(given).value_or(0);
    if (number == 0) return call.misuse("--" + name + " must be a whole number above 0");
    out[name] = number;
  }
  return out;
}

outcome<json> fetch_or_run_plan(const invocation& call) {
  auto options = TRY(rebalance_options(call));
  auto on = TRY(chosen_server(call));
  if (call.flag("--run")) {
    interrupt stop;
    auto operation = TRY(do_task(on, stop, "Rebalancing", "POST", rebalance_path, options));
    return operation["metadata"]["plan"];
  }
  std::string query;
  for (auto& [name, value] : options.items()) query += (query.empty() ? '?' : '&') + name + '=' + dump_json(value);
  return on.at.get(rebalance_path + query);
}

void print_rebalance_summary(const json& plan, bool has_run) {
  auto moves = plan.value("moves", json::array()).size();
  std::cout << "Imbalance: " << points_of(plan, "imbalance_before") << " points";
  if (moves > 0) std::cout << ", and " << points_of(plan, "imbalance_after") << " after these moves";
  std::cout << '\n';
  for (auto& one : plan.value("unmovable", json::array()))
    std::cout << "Not movable: " << one.value("instances", 0) << " (" << printable(text_of(one, "reason")) << ")\n";
  if (moves == 0) std::cout << "No move is needed, or possible\n";
  if (moves > 0 && !has_run) std::cout << "Nothing was moved; --run makes the moves\n";
}

} // namespace

outcome<void> run_cluster_rebalance(const invocation& call) {
  auto plan = TRY(fetch_or_run_plan(call));
  auto& format = call.text("--format");
  bool whole = format == "json" || format == "yaml";
  if (whole || !plan["moves"].empty()) TRY(print_list(call, rebalance_columns, whole ? plan : plan["moves"]));
  if (!whole && format != "csv") print_rebalance_summary(plan, call.flag("--run"));
  return {};
}

} // namespace troupe
