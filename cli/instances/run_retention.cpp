#include "cli/base/fields.hpp"
#include "cli/instances/runs.hpp"
#include "cli/list/list.hpp"
#include "cli/list/local_time.hpp"
#include "cli/remote/remote.hpp"
#include "messages/try.hpp"

#include <iostream>
#include <nlohmann/json.hpp>

namespace troupe {

using nlohmann::json;

namespace {

std::string tiers_cell(const json& one) {
  auto out = listed(one, "kept_by", " ");
  return out.empty() ? "(goes)" : out;
}

constexpr column retention_columns[] = {
    {'n', "SNAPSHOT", [](const json& one) { return one.value("name", ""); }},
    {'c', "CREATED AT", [](const json& one) { return local_time(one.value("created_at", "")); }, true,
     [](const json& one) { return one.value("created_at", ""); }},
    {'k', "KEPT BY", tiers_cell},
};

} // namespace

outcome<void> run_retention_show(const invocation& call) {
  auto found = TRY(find_remote(call, call.text("INSTANCE")));
  std::string query;
  for (std::string tier : {"hourly", "daily", "weekly", "monthly"})
    if (auto count = call.text("--keep-" + tier); !count.empty())
      query += (query.empty() ? "keep-" : "&keep-") + tier + "=" + percent_encoded(count);
  auto all = TRY(found.on.at.get(found.on.url("/1.0/instances/" + percent_encoded(found.name) + "/retention", query)));
  if (all.empty())
    std::cerr
        << found.name
        << " has no scheduled snapshots; snapshots.schedule creates them, and retention ignores other snapshots\n";
  return print_old_list(call, retention_columns, all);
}

outcome<void> run_retention_apply(const invocation& call) {
  auto found = TRY(find_remote(call, call.text("INSTANCE")));
  auto url = found.on.url("/1.0/instances/" + percent_encoded(found.name) + "/retention");
  auto done = found.on.at.change("POST", url, nullptr);
  return done ? outcome<void>{} : tl::unexpected{done.error()};
}

} // namespace troupe
