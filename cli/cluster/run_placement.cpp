#include "cli/base/fields.hpp"
#include "cli/cluster/runs.hpp"
#include "cli/list/text.hpp"
#include "cli/remote/chosen_server.hpp"
#include "cli/remote/image_source.hpp"
#include "messages/try.hpp"

#include <iostream>

namespace troupe {

using nlohmann::json;

namespace {

constexpr column placement_columns[] = {
    {'n', "MEMBER", [](const json& one) { return text_of(one, "name"); }},
    {'e', "ELIGIBLE", [](const json& one) { return std::string{one.value("eligible", false) ? "YES" : "NO"}; }},
    {'i', "INSTANCES", [](const json& one) { return std::to_string(one.value("instances", 0)); }},
    {'r', "REASON", [](const json& one) { return text_of(one, "reason"); }},
};

outcome<json> ask_placement(const invocation& call) {
  auto image = call.text("IMAGE");
  bool only_remote = image.ends_with(':') && !call.flag("REMOTE");
  auto on = only_remote ? find_remote(call, std::exchange(image, "")).map([](auto found) { return found.on; })
                        : chosen_server(call);
  if (!on) return tl::unexpected{on.error()};
  auto source = image.empty() ? outcome<json>{json{{"type", "none"}}} : image_source(call, image, *on);
  if (!source) return source;
  json instance{{"source", *source}};
  if (call.flag("--vm")) instance["type"] = "virtual-machine";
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
