#include "cli/base/fields.hpp"
#include "cli/cluster/runs.hpp"
#include "cli/list/local_time.hpp"
#include "cli/list/text.hpp"
#include "cli/remote/chosen_server.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"

#include <iostream>

namespace troupe {

using nlohmann::json;

namespace {

std::string if_measured(const json& member, const char* field, const char* unit) {
  return member.value("measured", false) ? dump_json(member.value(field, json{})) + unit : "";
}

std::string health_state(const json& member) {
  if (!member.value("online", false)) return "OFFLINE";
  return member.value("joining", false) ? "JOINING" : "ONLINE";
}

constexpr column health_columns[] = {
    field_column('n', "NAME", "name"),
    field_column('a', "ADDRESS", "address"),
    {'s', "STATE", health_state},
    {'v', "VOTER", [](const json& one) { return std::string{one.value("voter", false) ? "YES" : "NO"}; }},
    {'l', "LAG", [](const json& one) { return if_measured(one, "lag", ""); }},
    {'c', "CLOCK SKEW", [](const json& one) { return if_measured(one, "clock_skew_ms", " ms"); }},
};

void print_health_summary(const json& health) {
  auto margin = health.value("quorum_margin", 0);
  std::cout << "Status:      " << printable(text_of(health, "status")) << '\n';
  if (margin >= 0)
    std::cout << "Leader:      " << printable(text_of(health, "leader"))
              << "\nVoters:      " << health.value("voters", 0) << ", of which " << margin << " can fail\n";
  std::cout << "Certificate: valid until " << local_time(text_of(health, "certificate_expires_at")) << '\n';
  for (auto& problem : health.value("problems", json::array()))
    std::cout << "Problem:     " << printable(text_of(problem, "message")) << '\n';
}

} // namespace

outcome<void> run_cluster_health(const invocation& call) {
  auto health = TRY(get_there(call, "/1.0/cluster/health"));
  auto& format = call.text("--format");
  bool whole = format == "json" || format == "yaml";
  if (!whole && format != "csv") print_health_summary(health);
  TRY(print_list(call, health_columns, whole ? health : health["members"]));
  if (text_of(health, "status") != "healthy") call.exit_code = 1;
  return {};
}

} // namespace troupe
