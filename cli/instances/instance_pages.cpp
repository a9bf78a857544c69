#include "cli/instances/instance_pages.hpp"

#include "messages/percent.hpp"
#include "messages/try.hpp"

#include <nlohmann/json.hpp>
#include <set>

namespace troupe {
namespace {

constexpr size_t instances_per_page = 1000;

} // namespace

outcome<void> each_instance(const remote& on, bool all_projects, int recursion,
                            const std::function<void(nlohmann::json)>& take) {
  auto position = [&](const nlohmann::json& instance) {
    return (all_projects ? instance.value("project", "") + '/' : "") + instance.value("name", "");
  };
  std::set<std::string> seen;
  for (std::string after;;) {
    auto query = "recursion=" + std::to_string(recursion) + "&limit=" + std::to_string(instances_per_page) +
                 (after.empty() ? "" : "&after=" + percent_encoded(after));
    auto page =
        TRY(on.at.get(all_projects ? "/1.0/instances?all-projects=true&" + query : on.url("/1.0/instances", query)));
    // A server without pages answers with the whole list again.
    bool is_last = page.size() != instances_per_page ||
                   std::ranges::any_of(page, [&](const auto& one) { return position(one) <= after; });
    if (!is_last) after = position(page.back());
    for (auto& instance : page)
      if (seen.insert(position(instance)).second) take(std::move(instance));
    if (is_last) return {};
  }
}

} // namespace troupe
