#include "cli/base/fields.hpp"
#include "cli/events/runs.hpp"
#include "cli/list/list.hpp"
#include "cli/remote/chosen_server.hpp"
#include "messages/try.hpp"

#include <nlohmann/json.hpp>

namespace troupe {

using nlohmann::json;

namespace {

std::string subjects_cell(const json& one) {
  auto out = listed(one["filter"], "subjects", " ");
  return out.empty() ? ">" : out;
}

constexpr column subscription_columns[] = {
    {'n', "NAME", [](const json& one) { return one.value("name", ""); }},
    {'s', "SUBJECTS", subjects_cell},
    {'a', "ACKNOWLEDGED", [](const json& one) { return one.value("acknowledged", ""); }},
    {'l', "LAG", [](const json& one) { return std::to_string(one.value("lag", uint64_t{0})); }},
    {'c', "CONNECTED", [](const json& one) { return std::string{one.value("connected", false) ? "YES" : "NO"}; }},
    {'o', "OWNER", [](const json& one) { return one.value("owner", ""); }},
};

} // namespace

outcome<void> run_subscription_list(const invocation& call) {
  auto all = TRY(get_there(call, "/1.0/events/subscriptions?recursion=1"));
  return print_old_list(call, subscription_columns, all);
}

} // namespace troupe
