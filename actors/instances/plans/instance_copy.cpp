#include "actors/instances/plans/instance_copy.hpp"

#include "actors/instances/host/exclusive_disks.hpp"
#include "actors/instances/plans/instance_relocation.hpp"
#include "actors/instances/plans/instance_snapshot.hpp"
#include "actors/instances/plans/recorded_idmap.hpp"
#include "actors/projects/instance_admission.hpp"
#include "actors/projects/policy.hpp"
#include "actors/records/expander.hpp"
#include "actors/records/instance_records.hpp"
#include "actors/records/location.hpp"
#include "actors/records/project_shares.hpp"
#include "actors/records/refresh_guard.hpp"
#include "actors/storage/pools.hpp"
#include "backends/instance/qemu/guest_hardware.hpp"
#include "messages/may_read.hpp"
#include "messages/try.hpp"
#include "runtime/base/size.hpp"
#include "runtime/base/uuid.hpp"

#include <algorithm>

namespace troupe {
namespace {

bool is_same(const snapshot_record& a, const snapshot_record& b) {
  auto marks = [](const snapshot_record& each) {
    return each.read([](auto s) { return std::pair{text(s.getName()), s.getCreatedAt()}; });
  };
  return marks(a) == marks(b);
}

bool has(const std::vector<snapshot_record>& all, const snapshot_record& one) {
  return std::any_of(all.begin(), all.end(), [&](auto& each) { return is_same(each, one); });
}

// Those that the original has no more go, those that are missing come.
void refresh_snapshots(saga& plan, const snapshot& records, const instance_facts& me, const project_facts& in,
                       const std::string& pool, const std::vector<snapshot_record>& wanted) {
  auto there = snapshots_of(records, me.project, me.name);
  auto key_of = [&](const snapshot_record& each) {
    return snapshot_key(me.project, me.name, each.read([](auto s) { return text(s.getName()); }));
  };
  for (auto& taken : there) {
    if (has(wanted, taken)) continue;
    remove_snapshot(plan, records, me, *plan.head, taken);
  }
  for (auto& taken : wanted) {
    if (has(there, taken)) continue;
    auto copy = copy_snapshot(records, in, pool, taken);
    plan.before.push_back(copy.step);
    plan.commit.writes.push_back(put(table::snapshots, key_of(taken), copy.record));
  }
}

// `Reader` is that of an instance or of a snapshot.
template <class Reader>
void read_settings(original& into, Reader from) {
  into.description = text(from.getDescription());
  into.profiles = to_vector(from.getProfiles());
  into.config = to_map(from.getConfig());
  if (into.config.contains("volatile.base_image")) into.base_image = into.config["volatile.base_image"];
  into.disk_idmap = get(into.config, disk_idmap_key);
  std::erase_if(into.config, [](auto& entry) {
    return entry.first.starts_with("volatile.") && entry.first != qemu::machine_type_key;
  });
  into.devices = to_map(from.getDevices());
  into.notes = read_notes(from.getVolumeNotes());
}

// The files of a source that has grown would not fit into the copy's former size.
outcome<void> grow_root(refreshing& to, const snapshot& records, const instance_facts& me, const device_map& wanted) {
  const std::string size{root_disk(wanted) ? get(*root_disk(wanted), "size") : ""};
  if (to.size.empty() || parse_size(size).value_or(0) <= parse_size(to.size).value_or(0)) return {};
  auto draft = to.record.read([&](schema::InstanceSpec::Reader is) {
    instance_draft out{
        me.project, me.name, me.type, to_vector(is.getProfiles()), to_map(is.getConfig()), to_map(is.getDevices()),
        me.id()};
    for (auto& [name, device] : expand(records, is).devices)
      if (is_root(device)) (out.devices[name] = device)["size"] = size;
    return out;
  });
  auto it = TRY(admit(records, to.plan->head->who, std::move(draft)));
  it.bind(*to.plan);
  to.record = changed(to.record, [&](schema::InstanceSpec::Builder b) { it.write(b, it.wanted().config); });
  to.size = size;
  return {};
}

} // namespace

outcome<original> find_original(const snapshot& records, const header& head, schema::InstanceSource::Reader source) {
  auto project = source.getProject().size() ? text(source.getProject()) : head.project;
  auto whole = text(source.getSource());
  auto slash = whole.find('/');
  auto name = whole.substr(0, slash);
  auto spec = load<schema::InstanceSpec>(records, table::instances, in_project(project, name));
  if (!spec || !head.who.may("can_view", {"instance", project, name}))
    return fail(fault::not_found, "Instance \"" + name + "\" not found");
  if (!may_read(head.who, {"instance", project, name})) return fail(fault::forbidden, "not authorized");
  if (is_tenant(head.who)) TRY(check_not_suspended(records, project));
  if (auto here = check_not_elsewhere(records, in_project(project, name)); !here) return tl::unexpected{here.error()};
  original found;
  found.instance = {table::instances, in_project(project, name)};
  spec->read([&](schema::InstanceSpec::Reader s) {
    found.pool = text(s.getPool());
    found.base_image = get(to_map(s.getConfig()), "volatile.base_image");
    found.type = s.getType();
    found.stateful = s.getStateful();
  });
  found.volume = volume_word(found.type, instance_key(project, name));
  if (slash == whole.npos) {
    auto runs = spec->read([&](auto s) { return find_copied(records, s); });
    if (!runs) return tl::unexpected{runs.error()};
    found.runs = *runs;
    spec->read([&](auto s) { read_settings(found, s); });
    if (!source.getInstanceOnly() && !source.getContainerOnly()) found.snapshots = snapshots_of(records, project, name);
    return found;
  }
  auto taken = load<schema::SnapshotSpec>(records, table::snapshots, in_project(project, whole));
  if (!taken) return fail(fault::not_found, "Snapshot \"" + whole + "\" not found");
  found.volume = volume_of(*taken);
  found.taken_at = taken->read([](auto s) { return s.getCreatedAt(); });
  found.stateful = taken->read([](auto s) { return s.getStateful(); });
  taken->read([&](auto s) { read_settings(found, s); });
  return found;
}

void inherit_settings(instance_draft& copy, const original& from) {
  copy.config.insert(from.config.begin(), from.config.end());
  if (get(copy.config, "oci.dns.aliases") == get(from.config, "oci.dns.aliases"))
    copy.config.erase("oci.dns.aliases"); // or the copy would get the original's clients
  bool has_root = static_cast<bool>(root_disk(copy.devices));
  for (auto& [name, device] : from.devices)
    if (!has_root || !is_root(device)) copy.devices.emplace(name, device);
}

device_map with_root_in(const device_map& effective, device_map devices, const std::string& pool) {
  auto at = std::find_if(effective.begin(), effective.end(), [](auto& each) { return is_root(each.second); });
  if (at == effective.end() || get(at->second, "pool") == pool) return devices;
  auto moved = at->second;
  moved["pool"] = pool;
  devices.insert_or_assign(at->first, std::move(moved));
  return devices;
}

snapshot_copy copy_snapshot(const snapshot& records, const project_facts& in, const std::string& pool,
                            const snapshot_record& taken) {
  auto copy = changed(taken, [&](schema::SnapshotSpec::Builder s) {
    auto is = s.asReader();
    auto own = to_map(is.getDevices());
    auto effective = expand_at(records, in.home_of(feature::profiles), to_vector(is.getProfiles()), {}, own).devices;
    auto devices = with_root_in(effective, std::move(own), pool);
    s.setPool(pool);
    s.setVolume(make_uuid_v4());
    fill(s.initDevices(static_cast<unsigned>(devices.size())), devices);
  });
  auto from_pool = taken.read([](auto s) { return text(s.getPool()); });
  return {copy, copy_step(pool, volume_of(copy), from_pool, volume_of(taken))};
}

outcome<refreshing> begin_refresh(const instance_facts& me, const std::shared_ptr<const header>& head,
                                  const device_map& wanted, config_map context) {
  auto records = me.services.db.read();
  auto spec = load<schema::InstanceSpec>(records, table::instances, me.id());
  if (!spec) return fail(fault::not_found, "Instance not found");
  if (!head->who.may("can_edit", {"instance", me.project, me.name}))
    return fail(fault::forbidden, "Refreshing an instance requires permission to edit it");
  if (!is_down(me.state)) return fail(fault::wrong_state, "A running instance cannot be refreshed; stop it first");
  refreshing out;
  spec->read([&](schema::InstanceSpec::Reader is) {
    out.pool = text(is.getPool());
    out.size = get(*root_disk(expand(records, is).devices), "size");
  });
  out.volume = me.volume() + "." + make_uuid_v4();
  out.plan = instance_saga(me, head, "instance.refresh", "Refreshing instance");
  auto& commit = out.plan->commit;
  commit.conditions.push_back(unchanged(records, table::instances, me.id()));
  out.record = changed(*spec, [](schema::InstanceSpec::Builder b) {
    auto config = to_map(b.asReader().getConfig());
    config["volatile.apply_template"] = "copy";
    if (b.getType() == schema::InstanceType::VIRTUAL_MACHINE) config[qemu::generation_key] = make_uuid_v4();
    fill(b.initConfig(static_cast<unsigned>(config.size())), config);
    b.setStateful(false);
  });
  TRY(grow_root(out, records, me, wanted));
  commit.writes.push_back(put_record(me, out.record));
  commit.events.push_back(lifecycle_event(*head, "instance", me.name, "instance-updated", me.url(), context));
  add_replacement(*out.plan, me, out.pool, out.volume);
  return out;
}

outcome<std::shared_ptr<saga>> plan_refresh(const instance_facts& me, const envelope<schema::CreateInstance>& request) {
  return request.body.read([&](schema::CreateInstance::Reader post) -> outcome<std::shared_ptr<saga>> {
    auto source = post.getSource();
    auto records = me.services.db.read();
    auto from = find_original(records, *request.head, source);
    auto wanted = to_map(post.getDevices());
    if (from && me.is_vm() && !root_disk(wanted)) wanted = from->devices; // its disk cannot be smaller
    auto begun = begin_refresh(me, request.head, wanted, {{"refreshed_from", text(source.getSource())}});
    if (!begun) return tl::unexpected{begun.error()};
    if (!from) return tl::unexpected{from.error()};
    auto in = find_project(records, me.project);
    if (auto good = from->snapshots.empty() ? outcome<void>{} : check_snapshots_allowed(in); !good)
      return tl::unexpected{good.error()};
    if (from->type != me.type)
      return fail(fault::invalid, "An instance can be refreshed only from an instance of the same type");
    if (from->volume == me.volume()) return fail(fault::invalid, "An instance cannot be refreshed from itself");
    for (const auto& [name, device] : from->devices)
      if (is_exclusive_disk(device))
        return fail(fault::unsupported,
                    "A refresh would leave out the exclusive disk \"" + name + "\"; make a new copy");
    refresh_source known{id_of_record(records, from->instance).id, dates_of_snapshots(records, from->instance)};
    TRY(check_refresh_source(records, {table::instances, me.id()}, known));
    auto& plan = *begun->plan;
    plan.commit.writes.push_back(record_original({table::instances, me.id()}, known.id));
    plan.commit.writes.push_back(put_record(me, with_recorded_idmap(begun->record, from->disk_idmap)));
    copy_at_rest(plan, from->runs, copy_step(begun->pool, begun->volume, from->pool, from->volume, begun->size));
    bool whole = view(source.getSource()).find('/') == std::string_view::npos;
    if (whole && !source.getInstanceOnly() && !source.getContainerOnly())
      refresh_snapshots(plan, records, me, in, begun->pool, from->snapshots);
    return begun->plan;
  });
}

} // namespace troupe
