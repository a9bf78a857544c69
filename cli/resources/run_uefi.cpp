#include "cli/list/output.hpp"
#include "cli/resources/kinds.hpp"
#include "cli/resources/runs.hpp"
#include "cli/resources/verbs.hpp"
#include "messages/try.hpp"

#include <iostream>
#include <nlohmann/json.hpp>

namespace troupe {
namespace {

constexpr yaml_field uefi_fields[] = {{"variables", yaml_shape::any}};
constexpr int usual_uefi_attributes = 7; // non-volatile, and accessible both during and after boot

outcome<resource> find_uefi_variables(const invocation& call) {
  auto vm = TRY(named<instance_kind>(call));
  return resource{vm.on, vm.path + "/uefi-vars", "UEFI variables of", vm.name, uefi_fields};
}

tl::unexpected<error> no_uefi_variable(const std::string& name) {
  return fail(fault::not_found, "UEFI variable not found: " + name);
}

} // namespace

outcome<void> run_uefi_show(const invocation& call) {
  std::cout << to_yaml(TRY(read_resource(TRY(find_uefi_variables(call)))));
  return {};
}

outcome<void> run_uefi_edit(const invocation& call) { return edit_resource(TRY(find_uefi_variables(call))); }

outcome<void> run_uefi_get(const invocation& call) {
  auto all = TRY(read_resource(TRY(find_uefi_variables(call))))["variables"];
  auto variable = all.find(call.text("VARIABLE"));
  if (variable == all.end()) return no_uefi_variable(call.text("VARIABLE"));
  std::cout << to_yaml(*variable);
  return {};
}

outcome<void> run_uefi_set(const invocation& call) {
  auto pairs = TRY(read_pairs(call.words));
  return change_resource(TRY(find_uefi_variables(call)), [&](nlohmann::json& writable) -> outcome<void> {
    for (auto& [name, data] : pairs.items()) {
      auto& variable = writable["variables"][name];
      if (variable.is_null()) variable["attr"] = usual_uefi_attributes;
      variable["data"] = data;
    }
    return {};
  });
}

outcome<void> run_uefi_unset(const invocation& call) {
  auto& name = call.text("VARIABLE");
  return change_resource(TRY(find_uefi_variables(call)), [&](nlohmann::json& writable) -> outcome<void> {
    auto& all = writable["variables"];
    if (!all.contains(name)) return no_uefi_variable(name);
    all.erase(name);
    return {};
  });
}

} // namespace troupe
