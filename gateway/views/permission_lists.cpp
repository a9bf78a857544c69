#include "gateway/views/permission_lists.hpp"

#include "actors/access/entities.hpp"

namespace troupe {

std::map<permission, std::vector<std::string>> givers(const snapshot& records) {
  std::map<permission, std::vector<std::string>> out;
  records.scan(table::auth_groups, "", [&](std::string_view name, std::string_view) {
    auto given = rights_of(records, {std::string{name}});
    for (auto& one : given.all()) out[one].emplace_back(name);
    return true;
  });
  return out;
}

void each_permission(const principal& who, const snapshot& records, std::string_view type, std::string_view project,
                     const std::function<void(const permission&)>& visit) {
  for (auto& row : entity_types()) {
    if (!type.empty() && row.type != type) continue;
    each_entity(records, row.type, [&](const entity& thing) {
      bool wanted = project.empty() || thing.project == project;
      if (!wanted || !who.may("can_view", thing)) return true;
      for (auto& entitlement : entitlements())
        if (entitlement.type == row.type) visit({thing, std::string{entitlement.name}});
      return true;
    });
  }
}

message<schema::Permission> record_of(const permission& one) {
  return message<schema::Permission>::make([&](schema::Permission::Builder p) {
    p.setEntityType(one.on.type);
    p.setUrl(url_of(one.on));
    p.setEntitlement(one.entitlement);
  });
}

} // namespace troupe
