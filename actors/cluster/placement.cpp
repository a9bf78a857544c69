#include "actors/cluster/placement.hpp"

#include "actors/cluster/member_groups.hpp"
#include "actors/config/project_keys.hpp"
#include "actors/images/images.hpp"
#include "actors/messaging/warnings.hpp"
#include "actors/projects/allowed_members.hpp"
#include "actors/records/architecture.hpp"
#include "actors/records/image_records.hpp"
#include "actors/records/leases.hpp"
#include "actors/records/location.hpp"
#include "actors/records/member_parts.hpp"
#include "actors/records/names.hpp"
#include "actors/records/project_homes.hpp"
#include "messages/architecture_table.hpp"
#include "messages/rights.hpp"

namespace troupe {
namespace {

std::optional<message<schema::ImageSpec>> named_image(const snapshot& records, const std::string& project,
                                                      schema::InstanceSource::Reader source) {
  auto home = home_of(records, project, feature::images);
  auto name = text(source.getFingerprint().size() > 0 ? source.getFingerprint() : source.getAlias());
  if (view(source.getType()) != "image" || source.getServer().size() > 0 || !check_alias_name(name))
    return std::nullopt;
  if (auto alias = load<schema::ImageAliasEntry>(records, table::aliases, in_project(home, name)))
    name = alias->read([](auto a) { return text(a.getTarget()); });
  auto fingerprint = full_fingerprint(records, home, name);
  return fingerprint ? load<schema::ImageSpec>(records, table::images, in_project(home, *fingerprint)) : std::nullopt;
}

bool names_member(const placement_wish& wish) { return !wish.target.empty() && wish.target.front() != '@'; }

std::string refusal_by_state(const member_facts& member) {
  if (member.is_witness) return "is a witness";
  if (!member.online) return "is offline";
  if (member.state == member_state::JOINING) return "is still joining";
  if (member.state == member_state::LEAVING) return "is leaving";
  return is_evacuated(member) ? "is evacuated" : "";
}

std::string refusal_by_choice(const member_facts& member, const placement_wish& wish,
                              const std::vector<std::string>& allowed) {
  auto scheduler =
      member.record.read([](auto m) { return std::string{get(to_map(m.getConfig()), "scheduler.instance", "all")}; });
  if (member.id == wish.not_on) return "already has the instance";
  if (auto refusal = refusal_by_groups(member, allowed); !refusal.empty()) return refusal;
  if (names_member(wish)) return {};
  if (!wish.target.empty() && !is_in_group(member, wish.target.substr(1)))
    return "is not in group " + wish.target.substr(1);
  if (scheduler == "manual") return "accepts only instances that are targeted at it (scheduler.instance)";
  if (scheduler == "group" && wish.target.empty() && allowed.empty())
    return "accepts only instances that are targeted at it or its groups (scheduler.instance)";
  return {};
}

// What does not exist at all is refused where the instance is made.
bool lacks_shared(const snapshot& records, const member_facts& member, const record_key& thing) {
  return records.get(thing.first, thing.second) && !has_shared(records, member, thing);
}

std::string refusal_by_needs(const snapshot& records, const member_facts& member, const placement_wish& wish) {
  auto architecture = member.record.read([](auto m) { return text(m.getArchitecture()); });
  if (!wish.architecture.empty() && !runs_containers_of(architecture, wish.architecture))
    return "is " + architecture + ", not " + std::string{canonical_architecture(wish.architecture)};
  std::set<std::string> coming;
  for (auto& [key, volume] : wish.following)
    if (!holder_of(records, member.id, place_of(volume).pool).empty()) coming.insert(key);
  if (auto good = check_volumes_at(records, wish.project, wish.devices, member.location(), coming); !good)
    return "lacks a volume (" + good.error().message + ')';
  if (names_member(wish)) return {}; // it knows best what it has
  for (auto& [name, device] : wish.devices) {
    std::string pool{get(device, "pool")}, network{get(device, "network")};
    if (!pool.empty() && lacks_shared(records, member, {table::pools, pool})) return "lacks storage pool " + pool;
    if (!pool.empty() &&
        has_open_warning(records, member.location(), warnings::pool_unavailable, url_of_shared({table::pools, pool})))
      return "cannot open storage pool " + pool;
    if (!network.empty() && lacks_shared(records, member, {table::networks, in_project("default", network)}))
      return "lacks network " + network;
  }
  return {};
}

outcome<std::vector<member_facts>> members_in_question(const snapshot& records, const principal& who,
                                                       const placement_wish& wish) {
  if (names_member(wish))
    return check_may_target(records, who, wish.project)
        .and_then([&] { return member_named(records, wish.target); })
        .map([](member_facts one) { return std::vector{std::move(one)}; });
  if (!wish.target.empty())
    if (auto group = find_member_group(records, wish.target.substr(1)); !group) return tl::unexpected{group.error()};
  return all_members(records);
}

} // namespace

placement_wish wish_of(const snapshot& records, const std::string& project, schema::CreateInstance::Reader post) {
  placement_wish out{project};
  std::vector<std::string> profiles{"default"};
  if (names_architecture(text(post.getArchitecture()))) out.architecture = text(post.getArchitecture());
  if (auto image = named_image(records, project, post.getSource()))
    image->read([&](schema::ImageSpec::Reader i) {
      out.architecture = text(i.getArchitecture());
      profiles = profiles_of_image(records, project, i);
    });
  out.devices = expand(records, project, post.hasProfiles() ? to_vector(post.getProfiles()) : profiles, {},
                       to_map(post.getDevices()))
                    .devices;
  out.following = following_volumes(records, project, "", out.devices);
  return out;
}

placement_wish wish_of(const snapshot& records, schema::InstanceSpec::Reader instance) {
  return {text(instance.getProject()),
          {},
          text(instance.getArchitecture()),
          expand(records, instance).devices,
          member_at(view(instance.getLocation())),
          following_volumes(records, instance)};
}

outcome<member_facts> placement_result::chosen() const {
  constexpr size_t named_max = 5;
  const candidate* best = nullptr;
  for (auto& one : members)
    if (one.refusal.empty() && (!best || one.instances < best->instances)) best = &one;
  if (best) return best->member;
  if (members.size() == 1)
    return fail(members[0].member.online ? fault::wrong_state : fault::unavailable,
                "Cluster member \"" + members[0].member.name + "\" " + members[0].refusal);
  std::string why;
  for (size_t i = 0; i < std::min(members.size(), named_max); ++i)
    why += (i == 0 ? ": " : "; ") + members[i].member.name + ' ' + members[i].refusal;
  return fail(fault::wrong_state,
              "No cluster member can take the instance" + why +
                  (members.size() > named_max ? "; see troupe placement explain for the other members" : ""));
}

outcome<placement_result> place_instance(const snapshot& records, const principal& who, const placement_wish& wish,
                                         const std::map<member_id, size_t>& coming) {
  auto all = check_clustered(records).and_then([&] { return members_in_question(records, who, wish); });
  if (!all) return tl::unexpected{all.error()};
  auto allowed = allowed_groups(records, wish.project);
  placement_result out;
  for (auto& member : *all) {
    auto refusal = refusal_by_choice(member, wish, allowed);
    if (refusal.empty()) refusal = refusal_by_state(member);
    if (refusal.empty()) refusal = refusal_by_needs(records, member, wish);
    auto instances = instances_on(records, member.location()) + (coming.contains(member.id) ? coming.at(member.id) : 0);
    out.members.push_back({std::move(member), instances, std::move(refusal)});
  }
  return out;
}

} // namespace troupe
