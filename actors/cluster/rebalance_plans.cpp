#include "actors/cluster/rebalance_plans.hpp"

#include "actors/cluster/move_plans.hpp"
#include "actors/cluster/placement.hpp"
#include "actors/config/instance_kinds.hpp"
#include "actors/config/server_keys.hpp"
#include "actors/instances/plans/instance_relocation.hpp"
#include "actors/instances/plans/migrating_disks.hpp"
#include "actors/records/expander.hpp"
#include "actors/records/move_records.hpp"
#include "runtime/base/text.hpp"

#include <cmath>

namespace troupe {
namespace {

/// Instances with the same text can be on the same members, as far as `placer::equipped_for` knows.
std::string equipment_of(schema::InstanceSpec::Reader spec, const device_map& devices) {
  auto out = text(spec.getProject()) + '\n' + text(spec.getArchitecture());
  for (auto& [name, device] : devices)
    for (auto* option : {"pool", "source", "network"}) out.append(1, '\n').append(get(device, option));
  return out;
}

class rebalance_reader {
public:
  rebalance_reader(const snapshot& records, int64_t now)
      : records_{records}, now_{now}, cooldown_{server_text(records, "cluster.rebalance.cooldown")} {}

  rebalance_input read(const std::map<member_id, load_record>& loads) {
    for (size_t index = 0; index < placer_.members().size(); ++index) {
      auto& member = placer_.model().members[index];
      auto measured = loads.find(member.id);
      if (measured == loads.end()) member.is_available = false;
      if (!member.is_available) continue;
      measured->second.read([&](schema::MemberLoad::Reader load) {
        member.load = load_in(load);
        for (auto usage : load.getInstances()) add_running(index, usage);
      });
    }
    out_.cluster = std::move(placer_.model());
    return std::move(out_);
  }

private:
  void add_running(size_t member, schema::MemberLoad::Instance::Reader usage) {
    auto id = placer_.members()[member].id;
    auto spec = load<schema::InstanceSpec>(records_, table::instances, view(usage.getKey()));
    if (!spec) return;
    spec->read([&](schema::InstanceSpec::Reader s) {
      if (member_at(view(s.getLocation())) != id) return;
      auto effective = expand_(s);
      bool moves_live = check_live_move(s.getType(), effective) && disks_for_member(records_, s);
      if (auto* why = obstacle(s, effective, moves_live)) return void(++out_.unmovable[why]);
      auto& equipped = equipped_[equipment_of(s, effective.devices)];
      if (!equipped) equipped = std::make_shared<std::vector<bool>>(placer_.equipped_for(wish_of(records_, s)));
      if (!(*equipped)[member]) return void(++out_.unmovable["Its member would not get it without --target"]);
      auto model = instance_model_of(s.getType(), effective, id);
      model.moves_live = moves_live;
      model.memory_used = usage.getMemory();
      model.cpu_used = usage.getCpu();
      add_group(placer_.model(), records_, model.group);
      out_.instances.push_back({std::move(model), equipped});
      out_.keys.push_back(text(usage.getKey()));
    });
  }

  /// Why the instance may not move, or nullptr.
  const char* obstacle(schema::InstanceSpec::Reader spec, const expansion& effective, bool moves_live) {
    auto key = in_project(view(spec.getProject()), view(spec.getName()));
    auto mode = get(effective.config, "cluster.rebalance");
    if (mode == "never") return "cluster.rebalance is never";
    if (get(effective.config, "cluster.evacuate") == "stop") return "cluster.evacuate is stop";
    if (!moves_live && mode != "restart") return "A move would restart it; cluster.rebalance=restart allows that";
    if (expand_.members().status_of(spec).read([](auto s) { return s.getState(); }) !=
        schema::InstanceStatus::State::RUNNING)
      return "It is frozen, or is starting or stopping";
    if (find_move(records_, key)) return "It is being moved";
    if (is_cooling_down(key)) return "It has moved recently (cluster.rebalance.cooldown)";
    if (is_bound_to_host(records_, spec)) return "It uses a device or a custom volume that cannot move";
    return check_may_depart(records_, spec) ? nullptr : "It has backups";
  }

  bool is_cooling_down(const std::string& key) const {
    auto moved_at = parse_number<int64_t>(records_.get(table::counters, last_move_key(key)).value_or(""));
    auto end = moved_at ? later_by(*moved_at, cooldown_).value_or(0) : 0;
    return end > std::max(now_, moved_at.value_or(0)); // another member's clock may be ahead
  }

  const snapshot& records_;
  int64_t now_;
  std::string cooldown_;
  placer placer_{records_};
  expander expand_{records_};
  std::map<std::string, std::shared_ptr<const std::vector<bool>>> equipped_; // by `equipment_of`
  rebalance_input out_;
};

double rounded(double value, double per_unit) { return std::round(value * per_unit) / per_unit; }

void fill_loads(schema::RebalancePlan::Load::Builder into, const member_loads& loads) {
  into.setMemory(rounded(loads[0], 10));
  into.setCpu(rounded(loads[1], 10));
  into.setReservedMemory(rounded(loads[2], 10));
}

void fill_move(schema::RebalancePlan::Move::Builder into, const rebalance_input& input,
               const rebalance_plan::move& move) {
  auto& key = input.keys[move.instance];
  auto& instance = input.instances[move.instance].model;
  into.setProject(key.substr(0, key.find('/')));
  into.setName(key.substr(key.find('/') + 1));
  into.setFrom(input.cluster.member(instance.member)->name);
  into.setTo(input.cluster.member(move.to)->name);
  into.setLive(instance.moves_live);
  into.setReason(move.reason);
  into.setGain(rounded(move.gain, 1e4));
}

} // namespace

rebalance_input read_rebalance_input(const snapshot& records, const std::map<member_id, load_record>& loads,
                                     schema::RebalancePost::Reader request, int64_t now) {
  auto given_or = [&](uint32_t given, const char* key) {
    return given > 0 ? given : static_cast<uint32_t>(server_number(records, key));
  };
  auto out = rebalance_reader{records, now}.read(loads);
  out.limits = {given_or(request.getBatch(), "cluster.rebalance.batch"),
                static_cast<double>(given_or(request.getThreshold(), "cluster.rebalance.threshold"))};
  return out;
}

rebalance_record plan_rebalancing(const rebalance_input& input) {
  auto plan = plan_rebalance(input.cluster, input.instances, input.limits);
  return rebalance_record::make([&](schema::RebalancePlan::Builder out) {
    out.setImbalanceBefore(rounded(plan.imbalance_before, 1e4));
    out.setImbalanceAfter(rounded(plan.imbalance_after, 1e4));
    auto moves = out.initMoves(static_cast<unsigned>(plan.moves.size()));
    for (unsigned i = 0; i < moves.size(); ++i) fill_move(moves[i], input, plan.moves[i]);
    auto members = out.initMembers(static_cast<unsigned>(plan.members.size()));
    for (unsigned i = 0; auto& one : plan.members) {
      members[i].setName(input.cluster.member(one.id)->name);
      fill_loads(members[i].initBefore(), one.before);
      fill_loads(members[i++].initAfter(), one.after);
    }
    auto unmovable = out.initUnmovable(static_cast<unsigned>(input.unmovable.size()));
    for (unsigned i = 0; auto& [reason, instances] : input.unmovable) {
      unmovable[i].setReason(reason);
      unmovable[i++].setInstances(instances);
    }
  });
}

} // namespace troupe
