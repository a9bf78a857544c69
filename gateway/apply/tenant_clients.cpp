#include "gateway/apply/tenant_clients.hpp"

#include "actors/access/identities.hpp"
#include "actors/records/project_homes.hpp"
#include "actors/records/records.hpp"
#include "gateway/trust/trust.hpp"
#include "messages/certificate.capnp.h"
#include "messages/percent.hpp"

namespace troupe {
namespace {

bool is_only_for(schema::AuthGroup::Reader group, const std::string& project) {
  auto name = percent_encoded(project);
  for (auto permission : group.getPermissions()) {
    auto url = text(permission.getUrl());
    if (url != "/1.0/projects/" + name && (url + '&').find("?project=" + name + '&') == std::string::npos) return false;
  }
  return group.getPermissions().size() > 0;
}

template <class Schema, class Select>
std::vector<record_key> records_where(const snapshot& records, table where, const Select& select) {
  std::vector<record_key> out;
  records.scan(where, "", [&](std::string_view key, std::string_view bytes) {
    if (select(message<Schema>::from_bytes(bytes))) out.emplace_back(where, key);
    return true;
  });
  return out;
}

} // namespace

std::vector<record_key> records_of_tenant(const snapshot& records, const std::string& project) {
  auto out = records_where<schema::Certificate>(records, table::certificates, [&](const auto& certificate) {
    return certificate.read(
        [&](auto it) { return it.getRestricted() && to_vector(it.getProjects()) == std::vector{project}; });
  });
  auto groups = records_where<schema::AuthGroup>(records, table::auth_groups, [&](const auto& group) {
    return group.read([&](auto it) { return is_only_for(it, project); });
  });
  auto identities = records_where<schema::Identity>(records, table::identities, [&](const auto& identity) {
    auto names = effective_groups(records, identity);
    return !names.empty() && std::ranges::all_of(names, [&](auto& name) {
      return std::ranges::count(groups, name, &record_key::second) > 0;
    });
  });
  for (const auto* more : {&identities, &groups}) out.insert(out.end(), more->begin(), more->end());
  if (auto bridge = in_project("default", project);
      project_config(records, project).contains(project_owner_key) && records.get(table::networks, bridge))
    out.emplace_back(table::networks, bridge);
  return out;
}

} // namespace troupe
