#include "cli/apply/commands.hpp"
#include "cli/base/fields.hpp"
#include "cli/list/list.hpp"
#include "cli/remote/remote.hpp"
#include "messages/try.hpp"
#include "runtime/base/uuid.hpp"

namespace troupe {

using nlohmann::json;

namespace {

constexpr column id_columns[] = {
    field_column('t', "TYPE", "type"),
    field_column('n', "NAME", "name"),
    field_column('p', "PROJECT", "project"),
    field_column('i', "ID", "id"),
    {'v', "VERSION", [](const json& one) { return std::to_string(one.value("version", uint64_t{0})); }},
    field_column('u', "URL", "url", false),
};

} // namespace

outcome<void> run_id(const invocation& call) {
  auto there = TRY(find_remote(call, call.text("NAME")));
  if (is_uuid(there.name))
    if (auto found = there.on.at.get("/1.0/ids/" + there.name))
      return print_list(call, id_columns, json::array({*found}));
  auto all =
      TRY(there.on.at.get(call.flag("--all-projects") ? "/1.0/ids?all-projects=true" : there.on.url("/1.0/ids")));
  auto shown = json::array();
  std::ranges::copy_if(all, std::back_inserter(shown), [&](const json& one) {
    auto name = text_of(one, "name");
    return there.name.empty() || there.name == name || there.name == text_of(one, "type") + '/' + name;
  });
  if (shown.empty() && !there.name.empty())
    return fail(fault::not_found, "No resource has the name or ID \"" + there.name + '"');
  return print_list(call, id_columns, shown);
}

} // namespace troupe
