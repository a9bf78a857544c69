#include "actors/config/volume_content.hpp"
#include "actors/instances/plans/saved_state.hpp"
#include "actors/operations/saga_pins.hpp"
#include "actors/records/expander.hpp"
#include "actors/records/location.hpp"
#include "actors/records/names.hpp"
#include "actors/storage/pools.hpp"
#include "actors/storage/trash_room.hpp"
#include "gateway/migration/source_views.hpp"
#include "messages/may_read.hpp"
#include "messages/try.hpp"
#include "runtime/base/uuid.hpp"

namespace troupe {
namespace {

/// Collects the copies of a view, and the running instances that write to their originals.
class view_planner {
public:
  explicit view_planner(const snapshot& records) : records_{records} {}

  outcome<void> add_root(schema::InstanceSpec::Reader is) {
    auto project = text(is.getProject()), name = text(is.getName());
    add_copy({table::instances, in_project(project, name)}, text(is.getPool()),
             volume_word(is.getType(), instance_key(project, name)), "snapshots/" + make_uuid_v4());
    return add_writer(project, name);
  }

  outcome<void> add_volume(const volume_record& record) {
    auto where = place_of(record);
    auto content = content_of(record);
    record_key key{table::custom_volumes, where.key()};
    if (content == "iso") copies_[source_view::key_of(records_, key)] = volume_named(where.volume(content));
    if (copies_.contains(source_view::key_of(records_, key))) return {};
    add_copy(key, where.pool, where.volume(content),
             (is_disk(content) ? "disks/backup-" : "custom/backup-") + make_uuid_v4());
    for (const auto& [project, name] : running_users(records_, where)) TRY(add_writer(project, name));
    return {};
  }

  bool has_one_volume() const { return copy_steps_.size() == 1; }
  bool is_in_use() const { return is_in_use_; }
  std::shared_ptr<source_view> make_view() const { return std::make_shared<source_view>(copies_); }

  /// The copies within the holds of their writers, then the wait, and after the commit the removal of the copies.
  void add_steps(saga& plan) const {
    plan.before = copy_steps_;
    for (auto [key, writer] : writers_) {
      saga held;
      writer.at_once &= has_one_volume();
      copy_at_rest(held, writer, {});
      if (held.before.size() == 1) continue;
      plan.before.insert(plan.before.begin(), held.before.front());
      plan.before.push_back(held.before.back());
    }
    auto root = copy_steps_.front().args;
    plan.before.push_back(typed_step<mail::AcquireVolume>("instance.serve", [&](auto args) {
      auto copy = volume_named(root["volume"]);
      args.setPool(root["pool"]);
      args.setKind(copy.kind);
      args.setName(copy.name);
    }));
    for (auto copy : copy_steps_)
      plan.after.push_back({"volume.destroy", {{"pool", copy.args["pool"]}, {"volume", copy.args["volume"]}}});
  }

private:
  void add_copy(const record_key& of, const std::string& pool, const std::string& volume, const std::string& copy) {
    copies_[source_view::key_of(records_, of)] = volume_named(copy);
    copy_steps_.push_back(copy_step(pool, copy, pool, volume));
  }

  outcome<void> add_writer(const std::string& project, const std::string& name) {
    auto spec = own_instance(records_, in_project(project, name));
    if (!spec) return {};
    is_in_use_ |= !is_at_rest(records_, instance_key(project, name)); // a frozen one may resume at any time
    auto writer = TRY(spec->read([&](auto is) { return find_copied(records_, is); }));
    if (writer) writers_.emplace(in_project(project, name), *writer);
    return {};
  }

  const snapshot& records_;
  source_view::copies copies_;
  std::vector<saga_step> copy_steps_; // the root's is the first
  std::map<std::string, copied_machine> writers_;
  bool is_in_use_ = false;
};

// A migration takes a snapshot by itself, except of a btrfs container, which may have nested subvolumes.
bool takes_own_snapshot(const snapshot& records, schema::InstanceSpec::Reader is) {
  auto traits = traits_of(driver_name_of(records, view(is.getPool())));
  return traits.snapshots && (traits.mounts || is.getType() == schema::InstanceType::VIRTUAL_MACHINE);
}

} // namespace

outcome<view_plan> plan_view(const snapshot& records, const std::shared_ptr<const header>& head,
                             const std::string& instance) {
  auto key = in_project(head->project, instance);
  auto spec = own_instance(records, key);
  if (!spec) return fail(fault::not_found, "Instance not found");
  view_plan out{{"instance.view", "Keeping temporary copies for a replication", head}, nullptr, {}};
  view_planner planner{records};
  TRY(spec->read([&](auto is) { return planner.add_root(is); }));
  for (const auto& [name, device] : spec->read([&](auto is) { return expand(records, is).devices; })) {
    if (!is_custom_disk(device)) continue;
    auto where = volume_of_disk(records, head->project, device);
    if (auto volume = own_volume(records, where.key());
        volume && may_read(head->who, volume_entity(head->project, where)))
      TRY(planner.add_volume(*volume));
    else
      out.omitted.push_back(where.pool + '/' + where.name);
  }
  if (!planner.is_in_use()) return out;
  if (planner.has_one_volume() && spec->read([&](auto is) { return takes_own_snapshot(records, is); })) return out;
  out.taken = planner.make_view();
  out.plan.entity = "instance/" + key;
  out.plan.resources = {{"instances", {url_of_in("instances", head->project, instance)}}};
  out.plan.may_cancel = true;
  out.plan.input = std::make_shared<const std::shared_ptr<source_view>>(out.taken);
  planner.add_steps(out.plan);
  return out;
}

// Below its reserve a pool deletes entries of the trash, and the writes of guests may fail.
outcome<void> check_view_space(const services& with, const saga& plan) {
  std::map<std::string, uint64_t> copied; // bytes, by pool
  for (const auto& step : plan.before) {
    if (step.kind != "volume.copy") continue;
    std::string pool{get(step.args, "pool")};
    auto driver = TRY(await_driver(with, pool));
    auto volume = volume_named(get(step.args, "from"));
    TRY(driver->check_exportable(volume));
    if (driver->traits().snapshots) continue;
    auto space = TRY(writable_space(*driver));
    if (missing_reserve({.used = 2 * space.used, .total = space.total}) == 0) continue; // measuring walks the tree
    space.used += copied[pool] += TRY(driver->usage(volume));
    if (missing_reserve(space) > 0)
      return fail(fault::too_large, "The storage pool \"" + pool +
                                        "\" has no space for the temporary copy that a running instance needs; free "
                                        "space, stop the instance, or move it to a pool with native snapshots");
  }
  return {};
}

} // namespace troupe
