#include "actors/cluster/healing.hpp"

#include "actors/cluster/evacuation.hpp"
#include "actors/cluster/placement.hpp"
#include "actors/config/server_keys.hpp"
#include "actors/messaging/warnings.hpp"
#include "actors/records/leases.hpp"
#include "actors/records/location.hpp"

namespace troupe {
namespace {

constexpr std::chrono::seconds healing_pause_max{600};
constexpr size_t heirs_max = 3; // that are asked in one round

bool heals(const snapshot& records) { return server_number(records, "cluster.healing_threshold") > 0; }

// Those with the fewest instances first.
outcome<std::vector<member_facts>> heirs_of(const member_job& job, schema::InstanceSpec::Reader instance) {
  auto records = job.with.db.read();
  auto effective = expand(records, instance);
  if (get(effective.config, "cluster.evacuate", "auto") == "auto" && is_bound_to_host(effective.devices))
    return fail(fault::wrong_state, "The instance uses a host device or a custom volume");
  auto all = place_instance(records, job.head->who, wish_of(records, instance));
  if (auto any = all.and_then(&placement_result::chosen); !any) return tl::unexpected{any.error()};
  std::ranges::stable_sort(all->members, {}, &placement_result::candidate::instances);
  std::vector<member_facts> out;
  for (auto& one : all->members)
    if (one.refusal.empty() && out.size() < heirs_max) out.push_back(one.member);
  return out;
}

outcome<void> heal_instance(const member_job& job, member_id lost, schema::InstanceSpec::Reader instance) {
  auto name = text(instance.getName()), key = in_project(job.head->project, name);
  auto heirs = heirs_of(job, instance);
  if (!heirs) return tl::unexpected{heirs.error()};
  outcome<void> done;
  for (auto& heir : *heirs) {
    job.tell("healing_progress", "Moving \"" + key + "\" to \"" + heir.name + '"');
    done = job.run(heir.id, "POST", "/internal/cluster/takeovers", {{"name", name}});
    auto records = job.with.db.read();
    if (!is_revoked(find_lease(records, lost))) return {}; // its member is back
    if (done || other_owner(records, key) != lost) break;  // it has moved, also if its start has failed
  }
  return done;
}

} // namespace

lease_watch::sighting& lease_watch::see(const snapshot& records, const std::string& location, time now) {
  auto& known = seen_[location];
  if (auto lease = *records.get(table::leases, location); lease != known.lease) known = {std::string{lease}, now, now};
  return known;
}

void lease_watch::revoke_expired(batch& into, const snapshot& records, time now) {
  for (auto& location : keys_of(records, table::leases)) {
    auto& known = see(records, location, now);
    auto lease = lease_record::from_bytes(known.lease);
    std::chrono::seconds holds{lease.read([](auto l) { return l.getSeconds(); })};
    if (is_revoked(lease) || now - known.since < holds || !heals(records)) continue;
    into.conditions.push_back({table::leases, location, known.lease});
    into.writes.push_back(put(table::leases, location, changed(lease, [](auto l) { l.setRevoked(true); })));
    into.events.push_back(member_event({}, shown_location(records, location), "cluster-member-lease-revoked"));
  }
}

std::vector<member_id> lease_watch::due_for_healing(const snapshot& records, time now) {
  std::vector<member_id> out;
  for (auto& location : keys_of(records, table::leases)) {
    auto& known = see(records, location, now);
    if (!is_revoked(lease_record::from_bytes(known.lease)) || now < known.next_try || !heals(records)) continue;
    known.next_try = now + known.pause;
    known.pause = std::min(2 * known.pause, healing_pause_max);
    out.push_back(member_at(location));
  }
  return out;
}

std::vector<spec_record> instances_to_heal(const snapshot& records, member_id lost) {
  std::vector<spec_record> out;
  for (auto& [where, key] : things_at(records, location_of_member(lost))) {
    auto spec = where == table::instances ? load<schema::InstanceSpec>(records, where, key) : std::nullopt;
    auto may_go = [&](schema::InstanceSpec::Reader s) {
      return !holder_of(records, lost, text(s.getPool())).empty() &&
             get(expand(records, s).config, "cluster.evacuate") != "stop";
    };
    if (spec && spec->read(may_go)) out.push_back(std::move(*spec));
  }
  return out;
}

outcome<void> heal_instances(const member_job& job, member_id lost) {
  std::string failures;
  auto all = instances_to_heal(job.with.db.read(), lost);
  for (auto& spec : all)
    spec.read([&](schema::InstanceSpec::Reader s) {
      auto project = text(s.getProject()), url = url_of_in("instances", project, view(s.getName()));
      auto done = heal_instance(job.in(project), lost, s);
      if (done) return resolve_warning(job.with, warnings::not_healed, project, url);
      raise_warning(job.with, warnings::not_healed, project, url, done.error().message);
      failures += (failures.empty() ? "" : "; ") + in_project(project, view(s.getName())) + ": " + done.error().message;
    });
  return failures.empty() ? outcome<void>{}
                          : fail(fault::backend_failed, "Some instances did not fail over: " + failures);
}

} // namespace troupe
