#include "cli/list/findings.hpp"
#include "cli/list/output.hpp"
#include "cli/list/text.hpp"
#include "cli/networks/runs.hpp"
#include "cli/resources/kinds.hpp"

#include <algorithm>
#include <iostream>

namespace troupe {

using nlohmann::json;

namespace {

std::string match_text(const json& match) {
  auto out = "rule " + std::to_string(match.value("index", 0) + 1) + " of ACL " + text_of(match, "acl");
  const auto rule = match.value("rule", json::object());
  const char* separator = ": ";
  for (auto& field : rule.items())
    if (auto value = text_of(rule, field.key()); !value.empty())
      out += std::exchange(separator, " ") + field.key() + '=' + value;
  return out;
}

void print_decision_step(const json& step) {
  const json reasons{{"default", "no rule matches, so the default action applies"},
                     {"baseline", "DHCP, DNS and core ICMP with the host are always allowed"},
                     {"unfiltered", "no ACL applies"}};
  auto matches = step.value("rules", json::array());
  auto nic = text_of(step, "nic"), reason = text_of(reasons, text_of(step, "reason"));
  if (reason.empty() && !matches.empty()) reason = match_text(matches[0]);
  std::cout << printable("  " + text_of(step, "direction") + (nic.empty() ? "" : " of " + nic) + ": " +
                         text_of(step, "action") + " (" + reason + ')')
            << '\n';
  for (size_t i = 1; i < matches.size(); ++i)
    std::cout << "    also matches " << printable(match_text(matches[i])) << '\n';
}

} // namespace

outcome<void> show_acl_log(const resource& acl, const invocation&) {
  http_call request{.target = acl.on.url(acl.path + "/log")};
  auto reply = TRY(acl.on.at.http().send(request));
  if (reply.status != 200) return acl.on.at.request(request).map([](const json&) {});
  for (auto line : split_nonempty(reply.body, '\n')) std::cout << printable(line) << '\n';
  return {};
}

outcome<void> explain_acl_decision(const resource& network, const invocation& call) {
  auto is_icmp = lower(call.text("PROTOCOL")).starts_with("icmp");
  const std::pair<const char*, const char*> parameters[] = {{"source", "SOURCE"},
                                                            {"destination", "DESTINATION"},
                                                            {"protocol", "PROTOCOL"},
                                                            {is_icmp ? "icmp-type" : "destination-port", "PORT"},
                                                            {"source-port", "--source-port"},
                                                            {"icmp-code", "--icmp-code"}};
  std::string query;
  for (auto [parameter, argument] : parameters)
    query += (query.empty() ? "" : "&") + std::string{parameter} + '=' + percent_encoded(call.text(argument));
  auto decision = TRY(network.on.at.get(network.on.url(network.path + "/acl-decision", query)));
  if (print_as_data(call, decision)) return {};
  std::cout << printable(text_of(decision, "action")) << '\n';
  if (auto note = text_of(decision, "note"); !note.empty()) std::cout << "  " << printable(note) << '\n';
  for (auto& step : decision.value("steps", json::array())) print_decision_step(step);
  return {};
}

outcome<void> show_balancer_health(const resource& balancer, const invocation& call) {
  auto state = TRY(balancer.on.at.get(balancer.on.url(balancer.path + "/state")));
  if (print_as_data(call, state)) return {};
  std::vector<std::vector<std::string>> rows;
  for (auto& backend : state["backend_health"].items())
    for (auto& port : backend.value().value("ports", json::array()))
      rows.push_back({backend.key(), text_of(backend.value(), "address"),
                      text_of(port, "protocol") + '/' + std::to_string(port.value("port", 0)),
                      upper(text_of(port, "status"))});
  print_table({"BACKEND", "ADDRESS", "PORT", "STATUS"}, rows);
  return {};
}

outcome<void> run_network_doctor(const invocation& call) {
  auto found = TRY(find_remote(call, call.text("INSTANCE")));
  if (!found.name.empty() && call.flag("--network")) return call.misuse("Specify either INSTANCE or --network");
  auto on = found.on.targeted(call);
  auto findings = TRY(
      on.at.get(found.name.empty() ? on.url("/1.0/network-doctor", "network=" + percent_encoded(call.text("--network")))
                                   : on.url("/1.0/instances/" + percent_encoded(found.name) + "/network-doctor")));
  report_findings(call, findings);
  if (findings.empty() && call.text("--format") == "text") std::cout << "There are no managed networks\n";
  return {};
}

} // namespace troupe
