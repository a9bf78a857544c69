#include "cli/base/fields.hpp"
#include "cli/cluster/runs.hpp"
#include "cli/list/text.hpp"
#include "cli/remote/chosen_server.hpp"
#include "messages/percent.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

#include <iostream>

namespace troupe {
namespace {

constexpr column forecast_columns[] = {
    field_column('e', "PROJECT", "project"),
    field_column('n', "INSTANCE", "name"),
    field_column('m', "MEMBER", "member"),
    {'s', "STATE",
     [](const nlohmann::json& one) { return std::string{one.value("running", false) ? "RUNNING" : "STOPPED"}; }},
    {'f', "FAILOVER", [](const nlohmann::json& one) { return upper(text_of(one, "outcome")); }},
    field_column('t', "TO", "target"),
    field_column('r', "REASON", "reason"),
};

void print_forecast_summary(const nlohmann::json& forecast) {
  std::cout << "If these fail: " << printable(listed(forecast, "members", ", ")) << '\n';
  if (forecast.value("database_quorum", false) && forecast.value("cloud_quorum", false))
    std::cout << "No quorum would be lost\n";
  for (const auto& problem : forecast.at("problems"))
    std::cout << "Problem: " << printable(problem.get<std::string>()) << '\n';
}

} // namespace

outcome<void> run_cluster_what_if(const invocation& call) {
  auto there = TRY(find_remote(call, joined(call.words, ",")));
  auto forecast = TRY(there.on.at.get("/1.0/cluster/what-if?members=" + percent_encoded(trimmed(there.name, ",")) +
                                      "&failure-domain=" + percent_encoded(call.text("--failure-domain"))));
  const auto& format = call.text("--format");
  bool whole = format == "json" || format == "yaml";
  if (!whole && format != "csv") print_forecast_summary(forecast);
  TRY(print_list(call, forecast_columns, whole ? forecast : forecast["instances"]));
  if (!forecast["problems"].empty()) call.exit_code = 1;
  return {};
}

} // namespace troupe
