#include "actors/cluster/placement.hpp"

#include "actors/cluster/lost_pools.hpp"
#include "actors/cluster/member_groups.hpp"
#include "actors/cluster/placement_records.hpp"
#include "actors/config/project_keys.hpp"
#include "actors/images/images.hpp"
#include "actors/messaging/warnings.hpp"
#include "actors/projects/allowed_members.hpp"
#include "actors/records/architecture.hpp"
#include "actors/records/image_records.hpp"
#include "actors/records/leases.hpp"
#include "actors/records/location.hpp"
#include "actors/records/member_parts.hpp"
#include "actors/records/move_records.hpp"
#include "actors/records/names.hpp"
#include "actors/records/project_homes.hpp"
#include "messages/architecture_table.hpp"
#include "messages/rights.hpp"
#include "messages/try.hpp"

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
  auto scheduler = scheduler_of(member);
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
  for (auto& [name, device] : wish.devices)
    if (wish.model.moves_live && is_custom_disk(device)) coming.insert(volume_key_of(records, wish.project, device));
  for (auto& [key, volume] : wish.following)
    if (!holder_of(records, member.id, place_of(volume).pool).empty()) coming.insert(key);
  if (auto good = check_volumes_at(records, wish.project, wish.devices, member.location(), coming); !good)
    return "lacks a volume (" + good.error().message + ')';
  if (names_member(wish)) return {}; // it knows best what it has
  auto lost = pools_lost_by(records, member.id);
  for (auto& [name, device] : wish.devices) {
    std::string pool{get(device, "pool")}, network{get(device, "network")};
    if (!pool.empty() && lacks_shared(records, member, {table::pools, pool})) return "lacks storage pool " + pool;
    if (std::ranges::count(lost, pool) > 0) return "cannot reach storage pool " + pool;
    if (!pool.empty() &&
        has_open_warning(records, member.location(), warnings::pool_unavailable, url_of_shared({table::pools, pool})))
      return "cannot open storage pool " + pool;
    if (!network.empty() && lacks_shared(records, member, {table::networks, in_project("default", network)}))
      return "lacks network " + network;
  }
  return {};
}

std::string refusal_of_member(const snapshot& records, const member_facts& member, const placement_wish& wish,
                              const std::vector<std::string>& allowed) {
  auto refusal = refusal_by_choice(member, wish, allowed);
  if (refusal.empty()) refusal = refusal_by_state(member);
  return refusal.empty() ? refusal_by_needs(records, member, wish) : refusal;
}

/// The eligible member with the lowest score among those that compete with `best`.
const member_rating* lowest_scored(const std::vector<member_rating>& all, const member_rating* best) {
  auto* out = best;
  for (auto& one : all)
    if (one.refusal.empty() && one.lacks == best->lacks && one.distance == best->distance && one.scores &&
        (!out->scores || one.scores->total() < out->scores->total()))
      out = &one;
  return out;
}

// Looking up the pools and networks of all members would be half of a placement's time. The choice depends on only two.
void refuse_until_decided(placement_result& all, const std::function<std::string(const member_facts&)>& refusal_of) {
  auto is_refused = [&](const member_rating* one) {
    auto index = static_cast<size_t>(one - all.ratings.data());
    all.ratings[index].refusal = refusal_of(all.members[index]);
    return !one->refusal.empty();
  };
  while (auto* best = best_rated(all.ratings))
    if (!is_refused(lowest_scored(all.ratings, best)) && !is_refused(best)) return;
}

outcome<void> check_target(const snapshot& records, const principal& who, const placement_wish& wish) {
  TRY(check_clustered(records));
  if (!names_member(wish))
    return wish.target.empty() ? outcome<void>{} : find_member_group(records, wish.target.substr(1)).map([](auto&&) {});
  TRY(check_may_target(records, who, wish.project));
  return member_named(records, wish.target).map([](auto&&) {});
}

/// The instance that the request copies, if it copies one of the same project.
std::optional<spec_record> copied_instance(const snapshot& records, const std::string& project,
                                           schema::InstanceSource::Reader source) {
  auto name = text(source.getSource());
  name.resize(std::min(name.size(), name.find('/')));
  bool is_here = source.getProject().size() == 0 || view(source.getProject()) == project;
  if (view(source.getType()) != "copy" || !is_here || !check_instance_name(name)) return std::nullopt;
  return load<schema::InstanceSpec>(records, table::instances, in_project(project, name));
}

} // namespace

placement_wish wish_of(const snapshot& records, const std::string& project, schema::CreateInstance::Reader post) {
  placement_wish out{project};
  std::vector<std::string> profiles{"default"};
  auto config = to_map(post.getConfig());
  auto type = post.getType();
  if (names_architecture(text(post.getArchitecture()))) out.architecture = text(post.getArchitecture());
  if (auto image = named_image(records, project, post.getSource()))
    image->read([&](schema::ImageSpec::Reader i) {
      out.architecture = text(i.getArchitecture());
      profiles = profiles_of_image(records, project, i);
    });
  if (auto original = copied_instance(records, project, post.getSource()))
    original->read([&](schema::InstanceSpec::Reader s) {
      config.merge(to_map(s.getConfig()));
      profiles = to_vector(s.getProfiles());
      type = s.getType();
    });
  auto effective = expand(records, project, post.hasProfiles() ? to_vector(post.getProfiles()) : profiles, config,
                          to_map(post.getDevices()));
  if (is_true(get(effective.config, "boot.emulation"))) out.architecture.clear();
  out.model = instance_model_of(type, effective, 0);
  out.devices = std::move(effective.devices);
  out.following = following_volumes(records, project, "", out.devices);
  return out;
}

placement_wish wish_of(const snapshot& records, schema::InstanceSpec::Reader instance) {
  auto effective = expand(records, instance);
  return {.project = effective.project,
          .architecture = is_true(get(effective.config, "boot.emulation")) ? "" : text(instance.getArchitecture()),
          .devices = effective.devices,
          .following = following_volumes(records, instance),
          .model = instance_model_of(instance.getType(), effective, member_at(view(instance.getLocation())))};
}

std::string scheduler_of(const member_facts& member) {
  return member.record.read(
      [](auto m) { return std::string{get(to_map(m.getConfig()), "scheduler.instance", "all")}; });
}

outcome<member_facts> placement_result::chosen() const {
  constexpr size_t named_max = 5;
  if (auto* best = best_rated(ratings)) return members[static_cast<size_t>(best - ratings.data())];
  if (members.size() == 1)
    return fail(members[0].online ? fault::wrong_state : fault::unavailable,
                "Cluster member \"" + members[0].name + "\" " + ratings[0].refusal);
  std::string why;
  for (size_t i = 0; i < std::min(members.size(), named_max); ++i)
    why += (i == 0 ? ": " : "; ") + members[i].name + ' ' + ratings[i].refusal;
  return fail(fault::wrong_state,
              "No cluster member can take the instance" + why +
                  (members.size() > named_max ? "; see troupe placement explain for the other members" : ""));
}

std::vector<member_id> placement_result::nearest_to_rules() const {
  std::map<rule_distance, std::vector<member_id>> by_distance;
  for (auto& one : ratings)
    if (one.refusal.empty()) by_distance[one.distance].push_back(one.member);
  return by_distance.empty() ? std::vector<member_id>{} : std::move(by_distance.begin()->second);
}

placer::placer(const snapshot& records)
    : records_{records}, members_{all_members(records)}, model_{cluster_model_of(records, members_)} {
  for (auto& move : all_moves(records)) {
    auto spec = load<schema::InstanceSpec>(records, table::instances, move_key(move).substr(move_prefix.size()));
    auto [to, phase] = move.read([](auto m) { return std::pair{m.getTo(), m.getPhase()}; });
    auto from = spec ? member_at(location_in(table::instances, spec->bytes())) : to;
    if (from == to || phase > move_phase::TRANSFERRING) continue;
    expect(spec->read([&](auto s) { return instance_model_of(s.getType(), expand(records, s), from); }), to);
  }
}

outcome<placement_result> placer::place(const principal& who, const placement_wish& wish) {
  TRY(check_target(records_, who, wish));
  add_group(model_, records_, wish.model.group);
  if (wish.model.moves_live && !std::exchange(has_cpu_features_, true)) add_cpu_features(model_, records_);
  auto ratings = rate_members(model_, wish.model);
  auto allowed = allowed_groups(records_, wish.project);
  auto refusal_of = [&](const member_facts& member) {
    return member.id == wish.model.member ? "already has the instance"
                                          : refusal_of_member(records_, member, wish, allowed);
  };
  bool checks_all = wish.explains || wish.model.member != 0;
  placement_result out;
  out.members.reserve(members_.size());
  out.ratings.reserve(members_.size());
  for (size_t i = 0; i < members_.size(); ++i) {
    if (names_member(wish) && members_[i].name != wish.target) continue;
    auto refusal = checks_all || !model_.members[i].is_available ? refusal_of(members_[i]) : "";
    if (!refusal.empty() || wish.waives_rules) ratings[i].refusal = std::move(refusal);
    out.members.push_back(members_[i]);
    out.ratings.push_back(std::move(ratings[i]));
  }
  if (!checks_all) refuse_until_decided(out, refusal_of);
  if (!wish.explains) return out;
  auto* best = best_rated(out.ratings);
  for (auto& one : out.ratings) out.reasons.push_back(explain_rating(model_, wish.model, one, best));
  return out;
}

void placer::expect(const instance_model& instance, member_id on) {
  add_group(model_, records_, instance.group);
  auto counted = instance;
  // A new instance may never come to exist, so it must not open a second member to a compact group.
  if (auto* group = model_.group_of(instance);
      group && instance.member == 0 && !group->is_spread && !group->instances.empty())
    counted.group.clear();
  model_.expect(counted, on);
}

std::vector<bool> placer::equipped_for(const placement_wish& wish) const {
  auto allowed = allowed_groups(records_, wish.project);
  std::vector<bool> out;
  for (auto& member : members_) out.push_back(refusal_of_member(records_, member, wish, allowed).empty());
  return out;
}

} // namespace troupe
