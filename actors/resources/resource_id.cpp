#include "actors/resources/resource_id.hpp"

#include "messages/try.hpp"
#include "persist/tables.hpp"

namespace troupe {

table table_of(const resource_kind& kind) { return *table_named(kind.table); }

const resource_kind* kind_in(table where) {
  auto kinds = resource_kinds();
  auto at = std::ranges::find(kinds, std::string_view{row_of(where).name}, &resource_kind::table);
  return at == kinds.end() ? nullptr : &*at;
}

const resource_kind& guarding_kind(const resource_kind& kind) {
  return kind.access == permissions::of_parent ? guarding_kind(*find_resource_kind(kind.parent)) : kind;
}

resource_id resource_id::of_key(const resource_kind& kind, std::string_view key) {
  auto next = [&] {
    auto part = key.substr(0, key.find('/'));
    key.remove_prefix(std::min(part.size() + 1, key.size()));
    return std::string{part};
  };
  resource_id out{&kind, kind.in_project() ? next() : "", {}};
  while (!key.empty()) out.names.push_back(next());
  return out;
}

std::string resource_id::key() const {
  auto out = kind->in_project() ? project + '/' : "";
  auto lineage = kind->lineage();
  for (size_t i = 0; i < names.size(); ++i)
    out += (i < lineage.size() ? lineage[i]->canonical_name(names[i]) : names[i]) + '/';
  if (names.size() == lineage.size()) out.pop_back();
  return out;
}

std::string resource_id::full_url() const {
  return url() + (kind->in_project() && project != "default" ? "?project=" + project : "");
}

resource_id resource_id::below(std::string name) const {
  auto out = *this;
  out.names.push_back(std::move(name));
  return out;
}

bool resource_id::is_visible(const principal& who, std::string_view through) const {
  auto& guard = guarding_kind(*kind);
  if (guard.access == permissions::administrators) return who.may("admin", the_server());
  if (guard.type == "project") return who.may("can_view", the_project(names[0]));
  return who.may("can_view", guard_in(through));
}

entity resource_id::guard_in(std::string_view through) const {
  auto& guard = guarding_kind(*kind);
  entity as{std::string{guard.type}, guard.in_project() ? std::string{through} : "", names[0]};
  for (size_t i = 1; i < guard.lineage().size(); ++i) as.name += '/' + names[i];
  return as;
}

outcome<void> resource_id::check_ancestors(const snapshot& records) const {
  if (kind->parent.empty()) return {};
  auto* parent = find_resource_kind(kind->parent);
  resource_id above{parent, project, {names.begin(), names.begin() + std::ssize(parent->lineage())}};
  TRY(above.load(records));
  return {};
}

outcome<std::string> resource_id::load(const snapshot& records) const {
  TRY(check_ancestors(records));
  auto bytes = names.back().empty() ? std::nullopt : records.get(table_of(*kind), key());
  if (!bytes) return fail(fault::not_found, std::string{kind->title} + " not found");
  return std::string{*bytes};
}

} // namespace troupe
