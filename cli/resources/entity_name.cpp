#include "cli/resources/entity_name.hpp"

#include "cli/http/server.hpp"
#include "cli/resources/kinds.hpp"

#include <algorithm>
#include <nlohmann/json.hpp>

namespace troupe {
namespace {

const entity_kind* find_kind(std::string_view kind) {
  auto at = std::ranges::find(entity_kinds(), kind, &entity_kind::kind);
  return at == entity_kinds().end() ? nullptr : &*at;
}

outcome<nlohmann::json> get_entity(const server& daemon, const entity_kind& known, const entity_name& of) {
  auto project = of.project.empty() ? "" : "?project=" + percent_encoded(of.project);
  return daemon.get(known.collection + "/" + percent_encoded(of.name) + project);
}

} // namespace

const std::vector<entity_kind>& entity_kinds() {
  static const auto all = [] {
    std::vector<entity_kind> out{{"instance", "/1.0/instances", true},
                                 {"image", "/1.0/images", false, true},
                                 {"security", "/1.0/certificates", true, true, true},
                                 {"certificate", "/1.0/certificates", true, true}};
    for (auto* row : command_kinds())
      if (row->parent.empty()) out.push_back({row->event_prefix(), std::string{row->collection()}, row->in_project()});
    return out;
  }();
  return all;
}

std::string entity_name::of_operations() const {
  auto* known = find_kind(kind);
  return known && !known->in_project ? kind + "/" + name : of_events();
}

outcome<entity_name> find_entity(const server& daemon, const std::string& typed, const std::string& project) {
  entity_name out{"instance", project.empty() ? "default" : project, typed};
  auto first = typed.find('/');
  if (first != typed.npos) {
    out.kind = typed.substr(0, first);
    out.name = typed.substr(first + 1);
    if (auto second = typed.find('/', first + 1); second != typed.npos) {
      out.project = typed.substr(first + 1, second - first - 1);
      out.name = typed.substr(second + 1);
    }
  }
  if (out.kind.empty() || out.name.empty())
    return fail(fault::invalid,
                "\"" + typed + "\" is not a resource name: use an instance name, KIND/NAME or KIND/PROJECT/NAME");
  auto* known = find_kind(out.kind);
  if (!known) out.as_typed = typed;
  if (!known || !known->by_fingerprint) return out;
  if (auto found = get_entity(daemon, *known, out)) out.name = found->value("fingerprint", out.name);
  return out;
}

outcome<void> check_entity(const server& daemon, const entity_name& of) {
  auto* known = find_kind(of.kind);
  if (!known) return {};
  auto found = get_entity(daemon, *known, of);
  if (found || found.error().code != fault::not_found || known->may_be_unknown) return {};
  return fail(fault::not_found, "There is no " + of.kind + " " + of.name +
                                    (of.project.empty() ? "" : " in project " + of.project) +
                                    ", and no history of one");
}

} // namespace troupe
