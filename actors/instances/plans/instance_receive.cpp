#include "actors/instances/plans/instance_receive.hpp"

#include "actors/config/instance_kinds.hpp"
#include "actors/config/volatile_keys.hpp"
#include "actors/images/instance_image.hpp"
#include "actors/instances/plans/arrivals.hpp"
#include "actors/instances/plans/instance_copy.hpp"
#include "actors/instances/plans/snapshot_order.hpp"
#include "actors/projects/policy.hpp"
#include "actors/records/expander.hpp"
#include "actors/records/instance_records.hpp"
#include "actors/records/names.hpp"
#include "messages/architecture_table.hpp"
#include "messages/json_text.hpp"
#include "messages/rights.hpp"
#include "messages/time.hpp"
#include "runtime/base/encoding.hpp"
#include "runtime/base/uuid.hpp"

#include <algorithm>
#include <nlohmann/json.hpp>

namespace troupe {
namespace {

std::string name_of(const snapshot_record& each) {
  return each.read([](auto s) { return text(s.getName()); });
}

bool is_same(const snapshot_record& there, const offered_snapshot& offer) {
  return there.read([&](auto s) { return is_same_snapshot(view(s.getName()), s.getCreatedAt(), offer); });
}

to_instance whom_of(const saga_step& step) {
  return {std::string{get(step.args, "project")}, std::string{get(step.args, "name")}};
}

// What the sender's host decided does not count here.
config_map without_volatile(config_map config) {
  std::erase_if(config, [](auto& entry) { return entry.second.empty() || is_servers_own(entry.first); });
  return config;
}

outcome<snapshot_record> judge(const snapshot& records, const project_facts& in, const std::string& pool,
                               schema::InstanceType type, const offered_snapshot& offer) {
  if (offer.stateful && type == schema::InstanceType::CONTAINER)
    return fail(fault::unsupported,
                "Stateful snapshots of containers are not supported: " + std::string{no_container_states});
  if (auto good = check_profiles(records, in, offer.profiles); !good) return tl::unexpected{good.error()};
  auto config = without_volatile(offer.config);
  auto effective = expand_at(records, in.home_of(feature::profiles), offer.profiles, {}, offer.devices).devices;
  auto devices = with_root_in(effective, offer.devices, pool);
  if (auto good = judge_snapshot(records, {in.name, "", type, offer.profiles, config, devices}); !good)
    return tl::unexpected{good.error()};
  auto* architecture = architecture_numbered(offer.architecture);
  return snapshot_record::make([&](schema::SnapshotSpec::Builder s) {
    s.setName(offer.name);
    s.setArchitecture(architecture ? std::string{architecture->name} : host_architecture());
    s.setEphemeral(offer.ephemeral);
    s.setStateful(offer.stateful);
    s.setCreatedAt(offer.created_at);
    s.setLastUsedAt(offer.last_used_at);
    s.setExpiresAt(offer.expires_at);
    s.setPool(pool);
    fill(s.initProfiles(static_cast<unsigned>(offer.profiles.size())), offer.profiles);
    fill(s.initConfig(static_cast<unsigned>(config.size())), config);
    fill(s.initDevices(static_cast<unsigned>(devices.size())), devices);
  });
}

snapshot_record in_received_volume(const snapshot_record& record, const saga_step& step, size_t number) {
  auto volume = received_volume(step, number).substr(std::string_view{"snapshots/"}.size());
  return changed(record, [&](schema::SnapshotSpec::Builder s) { s.setVolume(volume); });
}

// From another member of the cluster: they have their records here already.
outcome<std::vector<snapshot_record>> same_snapshots(const snapshot& records, const saga_step& step,
                                                     const std::vector<offered_snapshot>& offers) {
  auto whom = whom_of(step);
  auto all = snapshots_of(records, whom.project, whom.name);
  if (!std::equal(all.begin(), all.end(), offers.begin(), offers.end(),
                  [](auto& there, auto& offer) { return is_same(there, offer); }))
    return fail(fault::busy, "The snapshots of the instance have changed meanwhile; try again");
  for (size_t i = 0; i < all.size(); ++i) all[i] = in_received_volume(all[i], step, i);
  return all;
}

} // namespace

outcome<void> check_migration(schema::InstanceSource::Reader source, schema::InstanceType type) {
  if (source.getLive() && type == schema::InstanceType::CONTAINER)
    return fail(fault::unsupported, "Live migration of containers is not supported; stop it, or use --stateless");
  auto mode = view(source.getMode());
  if (mode == "push") return {};
  if (mode != "pull") return fail(fault::invalid, "The migration mode must be pull or push");
  auto secrets = to_map(source.getSecrets());
  if (!view(source.getOperation()).starts_with("https://"))
    return fail(fault::invalid, "The operation of the source must be an https:// URL");
  if (source.getCertificate().size() == 0)
    return fail(fault::invalid, "The certificate of the source server is missing");
  for (auto name : {"control", "fs"})
    if (get(secrets, name).empty())
      return fail(fault::invalid, "The secret \"" + std::string{name} + "\" of the source is missing");
  return {};
}

bool comes_running(schema::CreateInstance::Reader post) {
  return view(post.getSource().getType()) == "migration" && post.getSource().getLive() && !post.getStateful();
}

saga_step receive_step(const to_instance& whom, const std::string& pool, const std::string& volume,
                       const std::string& size, bool with_snapshots, const std::string& base) {
  saga_step step{
      "instance.receive",
      {{"project", whom.project}, {"name", whom.name}, {"pool", pool}, {"volume", volume}, {"series", make_uuid_v4()}}};
  if (with_snapshots) step.args.emplace("snapshots", "true");
  if (!size.empty()) step.args.emplace("size", size);
  if (!base.empty()) step.args.emplace("base", base);
  return step;
}

// Records travel as hexadecimal digits in arguments, which are text.
void receive_running(saga& plan, const to_instance& whom, saga_step receive, const spec_record& spec) {
  config_map who{{"project", whom.project}, {"name", whom.name}, {"type", "virtual-machine"}};
  auto boot = who;
  boot.insert({{"action", "arrive"}, {"spec", to_hex(spec.bytes())}});
  receive.args.emplace("live", "true");
  plan.before.push_back(expect_step(whom));
  plan.before.push_back(std::move(receive));
  plan.before.push_back({"instance.boot", boot});
  who.emplace("arrived", "true");
  plan.after.push_back({"instance.wake", who});
}

saga_step settle_step(const to_instance& whom, const std::string& pool, bool live,
                      const std::vector<snapshot_record>& there_before) {
  std::string volumes;
  for (auto& each : there_before) volumes += (volumes.empty() ? "" : ",") + volume_of(each);
  saga_step step{"instance.settle",
                 {{"project", whom.project}, {"name", whom.name}, {"pool", pool}, {"volumes", std::move(volumes)}}};
  if (live) step.args.emplace("live", "true");
  return step;
}

outcome<std::vector<snapshot_record>> judge_offer(const snapshot& records, const saga_step& step,
                                                  const std::vector<offered_snapshot>& offers, size_t kept_most) {
  if (is_true(get(step.args, "same"))) return same_snapshots(records, step, offers);
  std::vector<snapshot_record> taken;
  if (offers.empty()) return taken;
  auto whom = whom_of(step);
  auto in = find_project(records, whom.project);
  if (auto good = check_snapshots_allowed(in); !good) return tl::unexpected{good.error()};
  if (auto good = check_offered_names(offers); !good) return tl::unexpected{good.error()};
  auto there = snapshots_of(records, whom.project, whom.name);
  auto type = get(step.args, "volume").starts_with("virtual-machines/") ? schema::InstanceType::VIRTUAL_MACHINE
                                                                        : schema::InstanceType::CONTAINER;
  auto profiles = get(step.args, "profiles"); // that the snapshots get instead of their own
  snapshot_order order;
  for (auto& offered : offers) {
    auto offer = offered;
    if (!profiles.empty()) offer.profiles = parse_json(profiles).get<std::vector<std::string>>();
    bool may_keep = static_cast<size_t>(&offered - offers.data()) < kept_most;
    auto same = std::ranges::find_if(there, [&](auto& each) { return is_same(each, offer); });
    if (may_keep && same != there.end()) {
      order.next_date(same->read([](auto s) { return s.getCreatedAt(); }));
      continue;
    }
    offer.created_at = order.next_date(offer.created_at);
    auto record = judge(records, in, std::string{get(step.args, "pool")}, type, offer);
    if (!record) return fail(record.error().code, "Snapshot \"" + offer.name + "\": " + record.error().message);
    taken.push_back(in_received_volume(*record, step, taken.size()));
  }
  return taken;
}

batch received_snapshots(const snapshot& records, const header& head, const saga_step& step,
                         const std::vector<snapshot_record>& taken, const std::vector<offered_snapshot>& offers) {
  batch out;
  auto whom = whom_of(step);
  auto url = "/1.0/instances/" + whom.name + "/snapshots/";
  bool with_snapshots = !get(step.args, "snapshots").empty();
  for (auto& each : snapshots_of(records, whom.project, whom.name)) {
    if (!with_snapshots || std::any_of(offers.begin(), offers.end(), [&](auto& offer) { return is_same(each, offer); }))
      continue;
    auto key = snapshot_key(whom.project, whom.name, name_of(each));
    out.conditions.push_back(unchanged(records, table::snapshots, key));
    out.writes.push_back(erase(table::snapshots, key));
    out.events.push_back(
        lifecycle_event(head, "instance", whom.name, "instance-snapshot-deleted", url + name_of(each)));
  }
  for (auto& each : taken)
    out.writes.push_back(put(table::snapshots, snapshot_key(whom.project, whom.name, name_of(each)), each));
  return out;
}

outcome<std::shared_ptr<saga>> plan_receive_again(const instance_facts& me,
                                                  const envelope<schema::CreateInstance>& request) {
  return request.body.read([&](schema::CreateInstance::Reader post) -> outcome<std::shared_ptr<saga>> {
    auto source = post.getSource();
    auto begun = begin_refresh(me, request.head, to_map(post.getDevices()));
    if (!begun) return tl::unexpected{begun.error()};
    if (source.getLive())
      return fail(fault::unsupported, "Cannot combine --refresh with live migration; use --stateless");
    if (auto good = check_migration(source, me.type); !good) return tl::unexpected{good.error()};
    to_instance whom{me.project, me.name};
    bool with_snapshots = !source.getInstanceOnly() && !source.getContainerOnly();
    auto& plan = *begun->plan;
    plan.may_cancel = true;
    plan.input = std::make_shared<const spec_record>(begun->record); // the sender adds its ID map
    plan.before.push_back(receive_step(whom, begun->pool, begun->volume, begun->size, with_snapshots, me.key()));
    if (auto config = to_map(post.getConfig()); is_uuid(config["volatile.uuid"]))
      plan.before.back().args.emplace("source_uuid", config["volatile.uuid"]);
    plan.after.push_back(
        settle_step(whom, begun->pool, false, snapshots_of(me.services.db.read(), me.project, me.name)));
    return begun->plan;
  });
}

} // namespace troupe
