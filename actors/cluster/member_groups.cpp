#include "actors/cluster/member_groups.hpp"

#include "actors/cluster/member_change.hpp"
#include "actors/records/cpu_model.hpp"
#include "actors/records/lifecycle_event.hpp"
#include "actors/records/names.hpp"
#include "actors/records/project_homes.hpp"
#include "messages/config_key.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

using group_verb = member_group_change::verb;

struct group_facts {
  std::string name, description; // no name: there is no such group
  std::vector<std::string> members;
  config_map config = {};
};

constexpr config_key group_keys[] = {
    {cpu_model_key, forms::text, "host", "", {.choices = "host common"}},
    {"user.*", forms::text, "", ""},
};

group_facts read_group(const shown_group& group) {
  return group.read([](auto g) {
    return group_facts{text(g.getName()), text(g.getDescription()), to_vector(g.getMembers()), to_map(g.getConfig())};
  });
}

group_facts group_after(const group_facts& before, const member_group_change& request) {
  auto given = read_group(request.body);
  if (request.what == group_verb::remove) return {};
  if (request.what == group_verb::create) return given;
  if (request.what == group_verb::rename) return {given.name, before.description, before.members, before.config};
  given.name = before.name;
  // Clients that know no config of groups must not remove it.
  if (request.what == group_verb::patch || !request.body.read([](auto body) { return body.hasConfig(); }))
    given.config.insert(before.config.begin(), before.config.end());
  if (request.what == group_verb::patch)
    request.body.read([&](schema::ClusterGroup::Reader body) {
      if (!body.hasDescription()) given.description = before.description;
      if (!body.hasMembers()) given.members = before.members;
    });
  return given;
}

outcome<void> check_name_may_go(const snapshot& records, const std::string& name) {
  if (name == default_group) return fail(fault::invalid, "The cluster group \"default\" cannot be renamed or deleted");
  for (auto& project : keys_of(records, table::projects))
    for (auto& allowed : words_of(get(project_config(records, project), "restricted.cluster.groups")))
      if (allowed == name)
        return fail(fault::in_use, "The cluster group is currently in use by project \"" + project + '"');
  return {};
}

outcome<void> check_group_change(const snapshot& records, group_verb what, const group_facts& before,
                                 const group_facts& after) {
  if (what == group_verb::remove || what == group_verb::rename)
    if (auto good = check_name_may_go(records, before.name); !good) return good;
  if (what == group_verb::remove && !before.members.empty())
    return fail(fault::in_use, "Only a cluster group without members can be deleted");
  if (what == group_verb::create || what == group_verb::rename) {
    if (auto good = check_plain_name("Cluster group", after.name); !good) return good;
    if (records.get(table::member_groups, after.name))
      return fail(fault::already_exists, "The cluster group already exists");
  }
  for (auto& name : after.members)
    if (auto member = member_named(records, name); !member) return fail(fault::invalid, member.error().message);
  for (auto& [key, value] : after.config)
    if (auto good = check_entry({.owner = "cluster group", .keys = group_keys}, key, value); !good) return good;
  return check_text("description", after.description);
}

outcome<void> regroup(batch& into, const member_facts& member, const group_facts& before, const group_facts& after) {
  bool was_in = is_in_group(member, before.name),
       is_in = std::count(after.members.begin(), after.members.end(), member.name) > 0;
  if (was_in == is_in && (!is_in || before.name == after.name)) return {};
  auto groups = member.record.read([](auto m) { return to_vector(m.getGroups()); });
  std::erase(groups, before.name);
  if (is_in) groups.push_back(after.name);
  if (groups.empty())
    return fail(fault::invalid, "Cluster member \"" + member.name + "\" must be in at least one group");
  change_member(into, member, [&](schema::MemberSpec::Builder m) {
    fill(m.initGroups(static_cast<unsigned>(groups.size())), groups);
  });
  return {};
}

message<schema::Event> member_group_event(header head, group_verb what, const group_facts& before,
                                          const group_facts& after) {
  constexpr const char* actions[] = {"created", "updated", "updated", "renamed", "deleted"};
  auto& name = after.name.empty() ? before.name : after.name;
  head.project.clear();
  return lifecycle_event(
      head, "cluster-group", name, std::string{"cluster-group-"} + actions[static_cast<size_t>(what)],
      "/1.0/cluster/groups/" + name, what == group_verb::rename ? config_map{{"old_name", before.name}} : config_map{});
}

} // namespace

bool is_in_group(const member_facts& member, std::string_view group) {
  auto groups = member.record.read([](auto m) { return to_vector(m.getGroups()); });
  return std::find(groups.begin(), groups.end(), group) != groups.end();
}

outcome<shown_group> find_member_group(const snapshot& records, const std::string& name) {
  auto record = check_plain_name("Cluster group", name) ? load<schema::MemberGroup>(records, table::member_groups, name)
                                                        : std::nullopt;
  if (!record) return fail(fault::not_found, "Cluster group \"" + name + "\" not found");
  std::vector<std::string> names;
  for (auto& one : all_members(records))
    if (is_in_group(one, name)) names.push_back(one.name);
  return shown_group::make([&](schema::ClusterGroup::Builder g) {
    g.setName(name);
    auto config = record->read([&](auto r) {
      g.setDescription(r.getDescription());
      return to_map(r.getConfig());
    });
    fill(g.initConfig(static_cast<unsigned>(config.size())), config);
    if (get(config, cpu_model_key) == "common") {
      auto features = common_cpu_of(records, {name}).features;
      fill(g.initCpuFeatures(static_cast<unsigned>(features.size())), features);
    }
    fill(g.initMembers(static_cast<unsigned>(names.size())), names);
  });
}

outcome<batch> plan_member_group(const snapshot& records, const header& head, const member_group_change& request) {
  if (auto good = check_clustered(records); !good) return tl::unexpected{good.error()};
  auto found = request.what == group_verb::create ? shown_group{} : find_member_group(records, request.name);
  if (!found) return tl::unexpected{found.error()};
  if (!request.etag.empty() && request.etag != etag_of(found->bytes()))
    return fail(fault::precondition, "The cluster group was changed in the meantime (ETag does not match)");
  auto before = read_group(*found), after = group_after(before, request);
  std::erase_if(after.config, [](auto& entry) { return entry.second.empty(); });
  if (auto good = check_group_change(records, request.what, before, after); !good) return tl::unexpected{good.error()};
  batch out{{}, {}, {member_group_event(head, request.what, before, after)}};
  mark_roster(out, records);
  if (!before.name.empty() && before.name != after.name) out.writes.push_back(erase(table::member_groups, before.name));
  if (!before.name.empty() && !after.name.empty())
    out.renames.push_back({table::member_groups, before.name, after.name});
  if (!after.name.empty())
    out.writes.push_back(put(table::member_groups, after.name, message<schema::MemberGroup>::make([&](auto g) {
                               g.setDescription(after.description);
                               if (!after.config.empty())
                                 fill(g.initConfig(static_cast<unsigned>(after.config.size())), after.config);
                             })));
  for (auto& one : all_members(records))
    if (auto good = regroup(out, one, before, after); !good) return tl::unexpected{good.error()};
  return out;
}

} // namespace troupe
