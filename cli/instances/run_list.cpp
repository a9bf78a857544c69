#include "cli/instances/columns.hpp"
#include "cli/instances/filter.hpp"
#include "cli/instances/instance_pages.hpp"
#include "cli/instances/runs.hpp"
#include "cli/list/location.hpp"
#include "cli/remote/remote.hpp"
#include "messages/try.hpp"

#include <nlohmann/json.hpp>

namespace troupe {

using nlohmann::json;

namespace {

constexpr const char* usual = "ns46tS";

/// The remote may stand before the words that name instances: "office:", or "office:web".
outcome<remote> take_remote(const invocation& call, std::vector<std::string>& words) {
  auto found = find_remote(call, words.empty() || words[0].find('=') != std::string::npos ? "" : words[0]);
  if (!found) return tl::unexpected{found.error()};
  if (!words.empty() && words[0].find('=') == std::string::npos) {
    words[0] = found->name;
    if (words[0].empty()) words.erase(words.begin());
  }
  return found->on;
}

/// Instances tell it themselves, which saves a request.
bool comes_from_cluster(const remote& on, const json& instances) {
  if (!instances.empty()) return have_locations(instances);
  auto cluster = on.at.get("/1.0/cluster");
  return cluster && cluster->is_object() && cluster->value("enabled", false);
}

} // namespace

outcome<void> run_list(const invocation& call) {
  auto words = call.words;
  auto on = take_remote(call, words);
  if (!on) return tl::unexpected{on.error()};
  auto filter = instance_filter::parse(words);
  if (!filter) return tl::unexpected{filter.error()};
  auto with_columns = call;
  auto& letters = with_columns.values["--columns"];
  bool everywhere = call.flag("--all-projects");
  if (letters.empty()) letters = std::string{everywhere ? "e" : ""} + (call.flag("--fast") ? "nsacPt" : usual);
  auto& format = call.text("--format");
  bool whole = format == "json" || format == "yaml" || wants_state(letters) || filter->needs_state();
  const bool is_for_people = format.empty() || format.starts_with("table") || format.starts_with("compact");
  auto shown = json::array(), first = json::array();
  TRY(each_instance(*on, everywhere, whole ? 2 : 1, [&](json instance) {
    if (first.empty()) first.push_back(instance);
    if (!filter->matches(instance)) return;
    if (is_for_people) add_summary_to_status(instance);
    shown.push_back(std::move(instance));
  }));
  if (call.text("--columns").empty() && comes_from_cluster(*on, first)) letters += 'L';
  auto printed = print_list(with_columns, instance_columns(), shown);
  call.exit_code = with_columns.exit_code;
  return printed;
}

} // namespace troupe
