#include "actors/access/access_change.hpp"
#include "actors/access/entities.hpp"
#include "actors/resources/hooks.hpp"
#include "messages/json.hpp"

#include <algorithm>

namespace troupe {
namespace {

constexpr size_t permissions_max = 10'000;

outcome<permission> read_permission(const snapshot& records, schema::Permission::Reader from) {
  auto on = TRY(entity_of(view(from.getEntityType()), view(from.getUrl())));
  if (view(from.getEntityType()).empty()) return fail(fault::invalid, "A permission needs an \"entity_type\"");
  if (!find_entitlement(on.type, view(from.getEntitlement())))
    return fail(fault::invalid,
                "Entity type \"" + on.type + "\" has no entitlement \"" + text(from.getEntitlement()) + '"');
  if (!exists(records, on)) return fail(fault::not_found, "There is no \"" + text(from.getUrl()) + '"');
  return permission{std::move(on), text(from.getEntitlement())};
}

/// Canonical, none twice.
outcome<rights> read_permissions(const snapshot& records, capnp::List<schema::Permission>::Reader list) {
  if (list.size() > permissions_max) return fail(fault::too_large, "A group can have 10,000 permissions");
  std::vector<permission> out;
  for (auto each : list) out.push_back(TRY(read_permission(records, each)));
  return rights{std::move(out)};
}

outcome<void> validate_group(resource_change& change) {
  auto had = rights_of(change.records, {change.name()});
  TRY(check_gift(change.who(), had));
  if (!change.sets("permissions")) return {};
  auto group = change.after.as<schema::AuthGroup>();
  auto given = TRY(read_permissions(change.records, group.getPermissions()));
  auto list = group.initPermissions(count(given.all()));
  for (unsigned i = 0; i < list.size(); ++i) {
    auto& one = given.all()[i];
    list[i].setEntityType(one.on.type);
    list[i].setUrl(url_of(one.on));
    list[i].setEntitlement(one.entitlement);
  }
  if (!given.cover(had)) change.event_context.emplace(narrowed_mark, "true");
  return check_gift(change.who(), given);
}

/// Replaces the group by `after` in all records of the table, or removes it if `after` is empty.
template <class Record>
void replace_in_lists(const snapshot& records, table where, saga& plan, const std::string& group,
                      const std::string& after, std::string_view type, std::string_view action) {
  records.scan(where, "", [&](std::string_view key, std::string_view bytes) {
    auto record = message<Record>::from_bytes(bytes);
    auto groups = record.read([](auto r) { return to_vector(r.getGroups()); });
    auto at = std::find(groups.begin(), groups.end(), group);
    if (at == groups.end()) return true;
    after.empty() ? void(groups.erase(at)) : void(*at = after);
    std::string name{key};
    plan.commit.conditions.push_back(unchanged(records, where, name));
    plan.commit.writes.push_back(troupe::put(where, name, changed(record, [&](auto r) {
                                               fill(r.initGroups(static_cast<unsigned>(groups.size())), groups);
                                             })));
    if (after.empty()) plan.commit.events.push_back(access_event(plan, type, name, action, true));
    return true;
  });
}

outcome<void> apply_group(resource_change& change) {
  if (change.creates() || change.updates()) return {};
  auto after = change.is(change_verb::RENAME) ? change.new_name() : "";
  replace_in_lists<schema::Identity>(change.records, table::identities, change.plan, change.name(), after, "identity",
                                     "identity-updated");
  replace_in_lists<schema::IdentityProviderGroup>(change.records, table::identity_provider_groups, change.plan,
                                                  change.name(), after, "identity_provider_group",
                                                  "identity-provider-group-updated");
  return {};
}

// A permission is removed together with its entity (actors/store/permission_upkeep.hpp), so a group holds nothing.
references references_of_group(expander& expand, std::string_view, std::string_view bytes) {
  references out;
  group_record::from_bytes(bytes).read([&](schema::AuthGroup::Reader group) {
    for (auto each : group.getPermissions())
      if (auto on = entity_of(view(each.getEntityType()), view(each.getUrl())))
        if (auto record = record_of(expand.records(), *on)) out.needs.emplace(record->where, record->key);
  });
  return out;
}

/// The keys of the group's members in the table, as far as the caller may see them.
template <class Record>
std::vector<std::string> members_in(const resource_view& group, table where, const char* type) {
  std::vector<std::string> out;
  auto name = text(group.spec.as<schema::AuthGroup>().getName());
  group.records.scan(where, "", [&](std::string_view key, std::string_view bytes) {
    auto groups = message<Record>::from_bytes(bytes).read([](auto r) { return to_vector(r.getGroups()); });
    if (std::ranges::count(groups, name) > 0 && group.who.may("can_view", {type, {}, std::string{key}}))
      out.emplace_back(key);
    return true;
  });
  return out;
}

std::vector<std::string> identities_in(const resource_view& group) {
  return members_in<schema::Identity>(group, table::identities, "identity");
}

std::vector<std::string> provider_groups_in(const resource_view& group) {
  return members_in<schema::IdentityProviderGroup>(group, table::identity_provider_groups, "identity_provider_group");
}

void show_group(const resource_view& group, std::string& json) {
  std::map<std::string, std::vector<std::string>> by_method;
  for (auto& key : identities_in(group))
    by_method[key.substr(0, key.find('/'))].push_back(key.substr(key.find('/') + 1));
  json += R"(,"identities":{)";
  for (auto& [method, ids] : by_method) write_string_list(json, method, ids);
  json += '}';
  write_string_list(json, "identity_provider_groups", provider_groups_in(group));
}

void show_group_on_bus(const resource_view& group, capnp::DynamicStruct::Builder out) {
  set_strings(out, "identities", identities_in(group));
  set_strings(out, "providerGroups", provider_groups_in(group));
}

} // namespace

resource_hooks group_hooks() {
  return {
      .spec = capnp::Schema::from<schema::AuthGroup>(),
      .post = capnp::Schema::from<schema::AuthGroup>(),
      .put = capnp::Schema::from<schema::AuthGroupPut>(),
      .example =
          R"({"name": "auditors", "permissions": [{"entity_type": "server", "url": "/1.0", "entitlement": "viewer"}]})",
      .validate_name = [](auto& change) { return check_access_name("Group", change.new_name()); },
      .validate = validate_group,
      .apply = apply_group,
      .names = references_of_group,
      .shows_used_by = false,
      .show = show_group,
      .show_on_bus = show_group_on_bus};
}

} // namespace troupe
