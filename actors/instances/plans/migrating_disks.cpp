#include "actors/instances/plans/migrating_disks.hpp"

#include "actors/config/device_options.hpp"
#include "actors/config/instance_kinds.hpp"
#include "actors/records/cluster_features.hpp"
#include "actors/records/leases.hpp"
#include "actors/records/shared_pools.hpp"
#include "actors/storage/volume_plans.hpp"
#include "actors/storage/volume_taking.hpp"
#include "actors/storage/volume_transfer.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

#include <nlohmann/json.hpp>

namespace troupe {
namespace {

constexpr uint32_t live_disks_format = 14;

bool is_written_by_guest(const config_map& disk, const std::optional<volume_record>& volume) {
  return !is_true(get(disk, "readonly")) && !(volume && content_of(*volume) == "iso");
}

outcome<volume_record> movable_volume(const snapshot& records, const volume_place& where) {
  auto record = TRY(find_volume(records, where));
  if (instances_with_volume(records, where).size() > 1)
    return fail(fault::in_use, "another instance has its volume too");
  return check_no_backups(records, record).map([&] { return record; });
}

// The steps are in the order of their devices' names, as the sender gets them.
void add_disk_step(saga& plan, saga_step step, const std::string& device, bool is_mirrored) {
  auto& own = *std::ranges::find(plan.before, "instance.receive", &saga_step::kind);
  auto disks = following_disks(own);
  disks[device] = is_mirrored;
  own.args["disks"] = dump_json(nlohmann::json(disks));
  step.args["device"] = device;
  if (step.args.contains("disk_holder")) {
    auto shared = shared_disks(own);
    shared.insert(device);
    own.args["shared_disks"] = dump_json(nlohmann::json(shared));
  }
  if (is_mirrored) step.args["mirrored"] = "true";
  plan.before.insert(std::ranges::find(plan.before, "instance.boot", &saga_step::kind), std::move(step));
}

} // namespace

outcome<migrating_disks> disks_for_member(const snapshot& records, schema::InstanceSpec::Reader instance) {
  auto effective = expand(records, instance);
  TRY(check_live_move(instance.getType(), effective));
  migrating_disks out;
  for (auto& [name, device] : effective.devices) {
    if (get(device, "type") != "disk" || device_type_of(device).can_migrate(device)) continue;
    device_ref it{name, device};
    if (!all_members_have_format(records, live_disks_format))
      return it.unsupported("the live migration of a VM with more disks needs a newer release on all cluster members");
    if (is_custom_disk(device) && !is_read_on_all_members(records, effective.project, device))
      out[name] = TRY(it.named(movable_volume(records, volume_of_disk(records, effective.project, device))));
  }
  return out;
}

void add_departing_disks(saga_step& departure, const snapshot& records, const migrating_disks& disks) {
  std::set pools{departure.args.at("pool")};
  for (const auto& [device, record] : disks) pools.insert(place_of(record).pool);
  std::erase_if(pools, [&](auto& pool) {
    return !can_take_volumes(records, own_member(records), member_at(departure.args.at("to")), pool);
  });
  if (is_true(departure.args.at("live")) && all_members_have_format(records, handover_format))
    departure.args["handed_over"] = joined(pools, "/");
  if (disks.empty()) return;
  auto all = nlohmann::json::object();
  for (auto& [device, record] : disks) {
    auto where = place_of(record);
    all[device] = {{"project", where.project},
                   {"pool", where.pool},
                   {"name", where.name},
                   {"volumes", joined(volume_with_snapshots(records, record), ",")}};
    if (hands_over(departure, where.pool)) all[device]["shared"] = "true";
  }
  departure.args["disks"] = dump_json(all);
}

std::vector<std::pair<std::string, saga_step>> departing_disks(const saga_step& departure) {
  std::vector<std::pair<std::string, saga_step>> out;
  auto all = parse_json(get(departure.args, "disks", "{}"));
  for (auto& [device, args] : all.items()) {
    out.emplace_back(device, saga_step{departure.kind, args.get<config_map>()});
    out.back().second.args.insert({{"custom", "true"}, {"to", std::string{get(departure.args, "to")}}});
  }
  return out;
}

outcome<void> add_arriving_disks(saga& plan, const snapshot& records, schema::InstanceSpec::Reader instance,
                                 schema::InstanceArrival::Reader arrival) {
  auto devices = to_vector(arrival.getDisks());
  auto disks = TRY(disks_for_member(records, instance));
  if (!std::ranges::equal(disks, devices, {}, &migrating_disks::value_type::first))
    return fail(fault::busy, "The disks of the instance have changed meanwhile; try again");
  auto effective = expand(records, instance);
  for (auto& [device, record] : disks) {
    auto step = add_moved_volume(plan, records, record);
    bool is_shared = std::ranges::count(to_vector(arrival.getHandedOver()), place_of(record).pool) > 0;
    if (is_shared) {
      receive_as_twin(step, records, member_of(record));
      take_after_commit(plan, records, record);
    }
    add_disk_step(plan, step, device, is_shared || is_written_by_guest(effective.devices.at(device), record));
  }
  also_admit(plan, [disks](const snapshot& now) -> outcome<batch> {
    for (auto& entry : disks) TRY(movable_volume(now, place_of(entry.second)));
    return batch{};
  });
  return {};
}

outcome<std::vector<std::string>> disks_to_create(const snapshot& records, const principal& who,
                                                  const instance_draft& wanted) {
  std::vector<std::string> out;
  auto effective = expand(records, wanted.project, wanted.profiles, wanted.config, wanted.devices);
  for (auto& [name, device] : effective.devices) {
    if (!is_custom_disk(device) || is_folder(device)) continue;
    auto where = volume_of_disk(records, wanted.project, device);
    auto volume = find_volume(records, where);
    device_ref it{name, device};
    if (volume && is_written_by_guest(device, *volume))
      return it.failed(
          {fault::already_exists, "a live migration creates the storage volume \"" + where.name +
                                      "\" on the target, which has one of that name; delete or rename that one"});
    if (volume) continue;
    if (!who.may("can_create_storage_volumes", the_project(wanted.project)))
      return it.failed({fault::forbidden, "receiving its volume requires permission to create storage volumes"});
    TRY(it.named(check_new_volume(records, where)));
    out.push_back(name);
  }
  return out;
}

void add_created_disks(saga& plan, const admitted_instance& it) {
  for (auto& name : it.arriving_disks) {
    auto& device = it.effective.devices.at(name);
    add_disk_step(plan, receive_described_volume(volume_of_disk(it.records, it.project.name, device)), name,
                  is_written_by_guest(device, std::nullopt));
  }
}

std::map<std::string, bool> following_disks(const saga_step& receive) {
  return parse_json(get(receive.args, "disks", "{}")).get<std::map<std::string, bool>>();
}

std::set<std::string> shared_disks(const saga_step& receive) {
  auto out = parse_json(get(receive.args, "shared_disks", "[]")).get<std::set<std::string>>();
  if (receive.args.contains("disk_holder")) out.emplace();
  return out;
}

bool hands_over(const saga_step& departure, std::string_view pool) {
  return std::ranges::count(split(get(departure.args, "handed_over"), '/'), pool) > 0;
}

void receive_as_twin(saga_step& receive, const snapshot& records, member_id from) {
  receive.args["disk_holder"] = holder_of(records, from, receive.args.at("pool"));
  receive.args.erase("snapshots");
}

} // namespace troupe
