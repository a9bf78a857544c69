#include "actors/config/instance_nics.hpp"
#include "actors/config/volatile_keys.hpp"
#include "actors/instances/plans/instance_backup.hpp"
#include "actors/instances/plans/instance_copy.hpp"
#include "actors/instances/plans/instance_snapshot.hpp"
#include "actors/instances/plans/pool_change.hpp"
#include "actors/projects/allowed_members.hpp"
#include "actors/projects/instance_admission.hpp"
#include "actors/records/instance_records.hpp"
#include "actors/records/names.hpp"
#include "actors/records/network_records.hpp"
#include "actors/records/ovn_records.hpp"
#include "actors/records/project_shares.hpp"
#include "actors/records/root_volumes.hpp"
#include "actors/resources/secrets.hpp"
#include "actors/storage/pools.hpp"
#include "actors/storage/volume_options.hpp"
#include "messages/rights.hpp"
#include "messages/try.hpp"

namespace troupe {
namespace {

// Where an instance goes; what the request does not name stays as it is.
struct destination {
  std::string project, name, pool;
  std::string id() const { return in_project(project, name); }
  std::string key() const { return instance_key(project, name); }
};

struct planned_move {
  const instance_facts& me;
  destination from, to;
  bool leave_snapshots = false;
  schema::RenameInstance::Reader post = {};

  std::string source() const { return volume_word(me.type, from.key()); }
  std::string target() const { return volume_word(me.type, to.key()); }
  bool changes_pool() const { return from.pool != to.pool; }
  bool changes_project() const { return from.project != to.project; }
  bool changes_key() const { return from.id() != to.id(); }
};

planned_move read_move(const instance_facts& me, const spec_record& spec, schema::RenameInstance::Reader post) {
  destination from{me.project, me.name, spec.read([](auto is) { return text(is.getPool()); })}, to = from;
  if (post.getProject().size()) to.project = text(post.getProject());
  if (post.getName().size()) to.name = text(post.getName());
  auto devices = to_map(post.getDevices());
  if (const auto* root = root_disk(devices)) to.pool = get(*root, "pool", to.pool);
  if (post.getPool().size()) to.pool = text(post.getPool());
  return {me, from, to, post.getInstanceOnly() || post.getContainerOnly(), post};
}

outcome<void> check_member_allowed(const snapshot& records, const std::string& project, member_id on) {
  auto member = find_member(records, on);
  if (!member) return {};
  auto refusal = refusal_by_groups(*member, allowed_groups(records, project));
  if (refusal.empty()) return {};
  return fail(fault::forbidden, "Cluster member \"" + member->name + "\" " + refusal);
}

outcome<void> check_destination(const snapshot& records, const planned_move& m, const principal& who) {
  if (auto good = check_instance_name(m.to.name); !good) return good;
  if (!m.changes_pool() && !m.changes_key())
    return fail(fault::invalid, "The instance is already in that pool and project");
  if (!records.get(table::pools, m.to.pool))
    return fail(fault::not_found, "Storage pool \"" + m.to.pool + "\" does not exist");
  if (m.changes_project() &&
      (!records.get(table::projects, m.to.project) || !who.may("can_create_instances", the_project(m.to.project))))
    return fail(fault::not_found, "Project not found");
  if (is_tenant(who)) TRY(check_not_suspended(records, m.to.project));
  if (m.changes_key() && records.get(table::instances, m.to.id()))
    return fail(fault::already_exists, "Name \"" + m.to.name + "\" already in use");
  return {};
}

void apply_overrides(instance_draft& draft, schema::RenameInstance::Reader post) {
  if (post.hasProfiles()) draft.profiles = to_vector(post.getProfiles());
  for (const auto& [name, device] : to_map(post.getDevices())) draft.devices[name] = device;
  for (const auto& [key, value] : to_map(post.getConfig())) {
    if (is_servers_own(key)) continue;
    draft.config.erase(key);
    if (!value.empty()) draft.config[key] = value;
  }
}

// Another range of IDs is chosen only by an update.
outcome<void> check_same_ids(const admitted_instance& it) {
  for (std::string key : {"security.idmap.isolated", "security.idmap.base", "security.idmap.size"})
    if (get(it.before->config, key, "false") != get(it.effective.config, key, "false"))
      return fail(fault::unsupported, "A move cannot change " + key + "; change that before or after it");
  return {};
}

// As it is, with its root disk in the other pool.
instance_draft draft_of(const snapshot& records, const planned_move& m, const spec_record& spec) {
  return spec.read([&](schema::InstanceSpec::Reader is) {
    instance_draft out{m.to.project,
                       m.to.name,
                       is.getType(),
                       to_vector(is.getProfiles()),
                       to_map(is.getConfig()),
                       to_map(is.getDevices()),
                       m.from.id()};
    apply_overrides(out, m.post);
    if (m.changes_pool() || m.changes_project() || has_overrides(m.post)) {
      auto effective = expand(records, m.to.project, out.profiles, {}, out.devices).devices;
      for (const auto& former : expand(records, is).devices) // its new profiles may have no root disk
        if (is_root(former.second) && root_disk(effective) == nullptr)
          effective.insert(*out.devices.insert(former).first);
      out.devices = with_root_in(effective, std::move(out.devices), m.to.pool);
    }
    if (!m.changes_project()) return out;
    out.snapshots = !m.leave_snapshots && !snapshots_of(records, m.from.project, m.from.name).empty();
    out.backups = !backups_of(records, m.from.project, m.from.name).empty();
    return out;
  });
}

outcome<admitted_instance> admit_move(const snapshot& records, const planned_move& m, const spec_record& spec,
                                      const principal& who, member_id on) {
  return check_destination(records, m, who)
      .and_then([&] { return m.changes_project() ? check_member_allowed(records, m.to.project, on) : outcome<void>{}; })
      .and_then([&] { return admit(records, who, draft_of(records, m, spec)); });
}

// A volume that keeps its pool is renamed; to another pool it is copied, and the old one goes behind the commit.
void move_root(saga& plan, const planned_move& m, const std::string& size, const config_map& options) {
  if (!m.changes_pool()) {
    plan.before.push_back({"volume.rename", {{"pool", m.to.pool}, {"from", m.source()}, {"to", m.target()}}});
    return;
  }
  plan.before.push_back(with_options(copy_step(m.to.pool, m.target(), m.from.pool, m.source(), size), options));
  plan.after.push_back({"volume.destroy", {{"pool", m.from.pool}, {"volume", m.source()}}});
}

void resize_root(saga& plan, const planned_move& m, const admitted_instance& it) {
  const auto* former = root_disk(it.before->devices);
  if (std::string was{former != nullptr ? get(*former, "size") : ""}; was != it.root("size"))
    plan.before.insert(
        plan.before.begin(),
        {"volume.limit", {{"pool", m.from.pool}, {"volume", m.source()}, {"size", it.root("size")}, {"was", was}}});
}

void move_snapshots(saga& plan, const planned_move& m, const admitted_instance& it) {
  if (m.leave_snapshots) return forget_snapshots(plan, it.records, m.me);
  for (auto& taken : snapshots_of(it.records, m.from.project, m.from.name)) {
    auto name = taken.read([](auto s) { return text(s.getName()); });
    if (m.post.getOverrideSnapshotProfiles())
      taken = changed(taken, [&](auto s) { fill(s.initProfiles(count(it.wanted().profiles)), it.wanted().profiles); });
    auto record = taken;
    if (m.changes_pool()) {
      auto copy = copy_snapshot(it.records, it.project, m.to.pool, taken);
      plan.before.push_back(copy.step);
      plan.after.push_back({"volume.destroy", {{"pool", m.from.pool}, {"volume", volume_of(taken)}}});
      record = copy.record;
    }
    if (m.changes_key())
      plan.commit.writes.push_back(erase(table::snapshots, snapshot_key(m.from.project, m.from.name, name)));
    plan.commit.writes.push_back(put(table::snapshots, snapshot_key(m.to.project, m.to.name, name), record));
  }
}

spec_record moved_record(const planned_move& m, const admitted_instance& it, const spec_record& spec) {
  auto config = it.wanted().config;
  if (m.to.name != m.from.name) config.try_emplace("volatile.apply_template", "rename");
  settle_volatile(m.to.name, config, with_ports(it.records, it.effective)); // cloud-init knows it by another id then
  return changed(spec, [&](schema::InstanceSpec::Builder b) {
    b.setName(m.to.name);
    b.setProject(m.to.project);
    b.setPool(m.to.pool);
    it.write(b, config);
  });
}

void move_records(saga& plan, const planned_move& m, const admitted_instance& it, const spec_record& spec) {
  auto& commit = plan.commit;
  commit.conditions.push_back(unchanged(it.records, table::instances, m.from.id()));
  if (m.changes_key()) {
    commit.conditions.push_back(absent(table::instances, m.to.id()));
    commit.writes = {erase(table::instances, m.from.id()), erase(table::statuses, m.from.id()),
                     put(table::statuses, m.to.id(), m.me.status)};
    commit.renames.push_back({table::instances, m.from.id(), m.to.id()}); // rights on it follow
  }
  commit.writes.push_back(put(table::instances, m.to.id(), moved_record(m, it, spec)));
}

// At the commit, because the ports change by themselves shortly after a stop.
void keep_ovn_addresses(saga& plan, const planned_move& m) {
  plan.admit = [inner = plan.admit, from = m.from.id(), to = m.to.id()](const snapshot& now) {
    auto out = inner ? inner(now) : batch{};
    if (out) rename_ovn_ports(*out, now, from, to);
    return out;
  };
}

// Who watches one project sees it come or go; within a project it has another name, or another pool.
void tell(saga& plan, const planned_move& m, const header& head) {
  auto url = "/1.0/instances/" + m.to.name;
  auto& events = plan.commit.events;
  if (m.changes_project()) {
    auto arrived = head;
    arrived.project = m.to.project;
    copy_declared_secrets(plan.commit, m.me.services.db.read(), m.from.project, m.to.project);
    events.push_back(lifecycle_event(arrived, "instance", m.to.name, "instance-created", url,
                                     {{"type", std::string{word_of(m.me.type)}}, {"storage-pool", m.to.pool}}));
    events.push_back(lifecycle_event(head, "instance", m.from.name, "instance-deleted", m.me.url()));
  } else if (m.changes_key()) {
    events.push_back(
        lifecycle_event(head, "instance", m.to.name, "instance-renamed", url, {{"old_name", m.from.name}}));
  } else {
    events.push_back(
        lifecycle_event(head, "instance", m.to.name, "instance-updated", url, {{"storage-pool", m.to.pool}}));
  }
}

} // namespace

outcome<void> check_rename(const instance_facts& me, const envelope<schema::RenameInstance>& request, uint32_t member) {
  auto records = me.services.db.read();
  auto spec = me.spec();
  if (!spec) return fail(fault::not_found, "Instance not found");
  return request.body.read([&](auto post) {
    return admit_move(records, read_move(me, *spec, post), *spec, request.head->who, member).map([](auto&&) {});
  });
}

outcome<std::shared_ptr<saga>> plan_rename(const instance_facts& me, const envelope<schema::RenameInstance>& request) {
  auto records = me.services.db.read();
  auto spec = load<schema::InstanceSpec>(records, table::instances, me.id());
  if (!spec) return fail(fault::not_found, "Instance not found");
  return request.body.read([&](schema::RenameInstance::Reader post) -> outcome<std::shared_ptr<saga>> {
    if (post.hasTarget())
      return fail(fault::unsupported,
                  "Migrations can be started only through the REST API, because they use websockets");
    auto m = read_move(me, *spec, post);
    auto& head = *request.head;
    bool moves = m.changes_pool() || m.changes_project();
    bool live = me.is_vm() && post.getLive() && m.changes_pool() && !m.changes_key() && !has_overrides(post) &&
                (me.state == instance_state::RUNNING || me.state == instance_state::FROZEN);
    if (!is_down(me.state) && !live)
      return fail(fault::wrong_state, moves ? "A running instance cannot be moved; stop it first"
                                            : "Renaming of running instance not allowed");
    auto it = admit_move(records, m, *spec, head.who, own_member(records));
    if (!it) return tl::unexpected{it.error()};
    if (has_overrides(post)) TRY(check_same_ids(*it));
    auto plan = moves ? instance_saga(me, request.head, "instance.move", "Moving instance")
                      : instance_saga(me, request.head, "instance.rename", "Renaming instance");
    plan->resources = resources_of(me.type, m.to.project, m.to.name);
    it->bind(*plan);
    if (m.changes_key()) keep_ovn_addresses(*plan, m);
    auto notes = notes_of(*spec);
    auto options = m.changes_pool() ? TRY(adopt_options(records, m.to.pool, notes.config)) : config_map{};
    move_root(*plan, m, it->root("size"), options);
    if (!m.changes_pool() && has_overrides(post)) resize_root(*plan, m, *it);
    if (live) plan->before.back().args.emplace("empty_disk", "true");
    move_records(*plan, m, *it, with_notes(*spec, notes));
    move_snapshots(*plan, m, *it);
    if (live) add_pool_change(*plan, me, m.to.pool);
    tell(*plan, m, head);
    if (m.changes_key()) {
      move_backups(*plan, records, me, m.to.project, m.to.name);
      plan->after.push_back(forget_step({me.project, me.name}, me.type, m.to.key()));
    }
    return plan;
  });
}

} // namespace troupe
