#include "cli/base/fields.hpp"
#include "cli/cluster/runs.hpp"
#include "cli/list/text.hpp"
#include "cli/remote/chosen_server.hpp"
#include "cli/remote/image_source.hpp"
#include "messages/try.hpp"

#include <cmath>
#include <iostream>

namespace troupe {

using nlohmann::json;

namespace {

std::string score_of(const json& member, const char* field) {
  return member.value("scored", false) ? std::to_string(std::lround(member.value(field, 0.0))) : "";
}

constexpr column placement_columns[] = {
    {'n', "MEMBER", [](const json& one) { return text_of(one, "name"); }},
    {'e', "ELIGIBLE", [](const json& one) { return std::string{one.value("eligible", false) ? "YES" : "NO"}; }},
    {'i', "INSTANCES", [](const json& one) { return std::to_string(one.value("instances", 0)); }},
    {'r', "REASON", [](const json& one) { return text_of(one, "reason"); }},
    {'s', "SCORE", [](const json& one) { return score_of(one, "score"); }},
    {'m', "MEMORY", [](const json& one) { return score_of(one, "memory"); }},
    {'c', "CPU", [](const json& one) { return score_of(one, "cpu"); }},
    {'d', "DISK", [](const json& one) { return score_of(one, "disk"); }},
};

outcome<json> ask_placement(const invocation& call) {
  auto image = call.text("IMAGE");
  bool only_remote = image.ends_with(':') && !call.flag("REMOTE");
  auto on = only_remote ? find_remote(call, std::exchange(image, "")).map([](auto found) { return found.on; })
                        : chosen_server(call);
  if (!on) return tl::unexpected{on.error()};
  auto found = image.empty() ? found_image{{{"type", "none"}}} : TRY(find_image_source(call, image, *on));
  json instance{{"source", found.source}};
  if (call.flag("--vm") || found.is_vm) instance["type"] = "virtual-machine";
  for (auto& setting : call.all("--config")) {
    auto equals = setting.find('=');
    if (equals == 0 || equals == setting.npos) return call.misuse('"' + setting + "\" is not KEY=VALUE");
    instance["config"][setting.substr(0, equals)] = setting.substr(equals + 1);
  }
  if (auto& profiles = call.all("--profile"); !profiles.empty()) instance["profiles"] = profiles;
  return on->at.change("POST", on->targeted(call).url("/1.0/cluster/placement"), instance);
}

} // namespace

outcome<void> run_placement_explain(const invocation& call) {
  auto answer = TRY(ask_placement(call));
  auto& format = call.text("--format");
  bool whole = format == "json" || format == "yaml";
  TRY(print_list(call, placement_columns, whole ? answer : answer["members"]));
  if (whole || format == "csv") return {};
  auto chosen = text_of(answer, "chosen");
  std::cout << (chosen.empty() ? "No member" : printable(chosen)) << " would get the instance\n";
  return {};
}

} // namespace troupe
