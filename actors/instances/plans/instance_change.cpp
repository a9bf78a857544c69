#include "actors/config/application.hpp"
#include "actors/config/cloud_init_id.hpp"
#include "actors/config/config_keys.hpp"
#include "actors/config/id_exceptions.hpp"
#include "actors/config/instance_nics.hpp"
#include "actors/config/volatile_keys.hpp"
#include "actors/config/windows_preset.hpp"
#include "actors/images/instance_image.hpp"
#include "actors/instances/live_config.hpp"
#include "actors/instances/plans/instance_backup.hpp"
#include "actors/instances/plans/instance_plans.hpp"
#include "actors/instances/plans/instance_snapshot.hpp"
#include "actors/instances/plans/recorded_idmap.hpp"
#include "actors/operations/adapt_arguments.hpp"
#include "actors/projects/instance_admission.hpp"
#include "actors/records/architecture.hpp"
#include "actors/records/id_ranges.hpp"
#include "actors/records/job_records.hpp"
#include "actors/records/members.hpp"
#include "actors/records/names.hpp"
#include "actors/records/network_records.hpp"
#include "actors/records/volume_records.hpp"
#include "backends/instance/lxc/lxc_config.hpp"
#include "backends/instance/qemu/guest_hardware.hpp"
#include "messages/architecture_table.hpp"
#include "messages/config_key.hpp"
#include "runtime/base/text.hpp"
#include "runtime/base/uuid.hpp"

#include <algorithm>
#include <caf/event_based_actor.hpp>
#include <charconv>

namespace troupe {
namespace {

// A snapshot is restored with them. The instance starts when they are removed, or their volumes are back.
std::vector<std::string> disks_without_volume(const snapshot& records, const instance_draft& wanted,
                                              const device_map& among) {
  auto home = home_of(records, wanted.project, feature::volumes);
  std::vector<std::string> out;
  for (const auto& [name, disk] : wanted.devices)
    if (is_custom_disk(disk) && among.contains(name) && among.at(name) == disk &&
        !find_volume(records, volume_of_disk(home, disk)))
      out.push_back(name);
  return out;
}

// What the client sent over what there is: a PUT replaces, a PATCH merges what was given.
struct spec_change {
  std::string architecture, description;
  bool ephemeral = false;
  instance_draft wanted;
};

// A snapshot from before a rebuild can have another architecture than its instance.
outcome<void> check_architecture(schema::InstanceSpec::Reader is, const std::string& wanted, bool restores,
                                 bool emulated) {
  if (wanted == canonical_architecture(view(is.getArchitecture()))) return {};
  if (!restores) return fail(fault::invalid, "The architecture of an instance cannot be changed");
  return runnable_architecture(wanted, is.getType(), emulated).map([](const std::string&) {});
}

/// Whether a request with the config `sent` unsets this volatile key. Only a MAC address and a VM's generation ID can
/// be unset. A PUT that omits the key unsets it only if it has the instance's UUID, as after a GET: many clients send
/// no volatile keys at all.
bool unsets_volatile(schema::UpdateInstance::Reader put, const config_map& sent, const config_map& own,
                     const std::string& key) {
  if (put.getRestore().size() > 0 || (is_servers_own(key) && key != qemu::generation_key)) return false;
  if (sent.contains(key)) return get(sent, key).empty();
  return !put.hasGiven() && sent.contains("volatile.uuid") && get(sent, "volatile.uuid") == get(own, "volatile.uuid");
}

spec_change read_change(const instance_facts& me, schema::InstanceSpec::Reader is, schema::UpdateInstance::Reader put) {
  auto given = to_vector(put.getGiven());
  auto has = [&](std::string_view field) {
    return !put.hasGiven() || std::find(given.begin(), given.end(), field) != given.end();
  };
  spec_change out;
  bool named = has("architecture") && names_architecture(view(put.getArchitecture()));
  out.architecture = canonical_architecture(view(named ? put.getArchitecture() : is.getArchitecture()));
  out.description = text(has("description") ? put.getDescription() : is.getDescription());
  out.ephemeral = has("ephemeral") ? put.getEphemeral() : is.getEphemeral();
  auto profiles = has("profiles") ? put.getProfiles() : is.getProfiles(); // null: none
  const auto sent = to_map(put.getConfig());
  auto config = sent, own = to_map(is.getConfig());
  auto devices = to_map(put.getDevices());
  if (put.hasGiven()) {
    config.insert(own.begin(), own.end());
    devices.merge(to_map(is.getDevices()));
    std::erase_if(devices, [](auto& one) { return one.second.empty(); }); // null removes it
  }
  // The server keeps its own state: what a client sends back of it, or makes up, is not taken, except a MAC it chooses.
  std::erase_if(config, [](auto& entry) { return entry.second.empty() || is_servers_own(entry.first); });
  for (auto& [key, value] : own)
    if ((key.starts_with("volatile.") && !unsets_volatile(put, sent, own, key)) ||
        (has_word("image.vm_layout image.vm_serials", key) && put.getRestore().size() == 0))
      config.try_emplace(key, value);
  if (is.hasReplica() && !is.getReplica().getFailedOver()) keep_cloud_init_id(config, sent); // that of its source
  if (put.getRestore().size() > 0) {
    record_disk_idmap(config, get(sent, disk_idmap_key));
    config.erase("oci.dns.aliases"); // the snapshots of a copy have those of its original
    config.insert(own.extract("oci.dns.aliases"));
    if (is_application(config)) config.erase("volatile.base_image"); // imported snapshots lack it
    if (sent.contains("volatile.base_image")) config["volatile.base_image"] = sent.at("volatile.base_image");
  }
  out.wanted = {me.project, me.name, me.type, to_vector(profiles), std::move(config), std::move(devices), me.id()};
  return out;
}

// Of a virtual machine: their number, or a set of the host's.
size_t processors_of(const config_map& config) {
  auto text = get(config, "limits.cpu", "1");
  size_t number = 0;
  auto [end, problem] = std::from_chars(text.data(), text.data() + text.size(), number);
  bool is_number = problem == std::errc{} && end == text.data() + text.size();
  return is_number ? number : lxc::parse_cpu_list(text).size();
}

outcome<void> check_running(const instance_facts& me, const expansion& before, const expansion& after) {
  // Guests do not let go of a processor reliably.
  if (me.is_vm() && processors_of(after.config) < processors_of(before.config))
    return fail(fault::wrong_state, "limits.cpu of a running virtual machine can only grow; stop it first");
  return check_running_change(before, after);
}

// What the record will amount to, with the keys that the server itself keeps there.
expansion with_volatile(expansion effective, const config_map& own) {
  auto is_volatile = [](auto& entry) { return entry.first.starts_with("volatile."); };
  std::erase_if(effective.config, is_volatile);
  std::copy_if(own.begin(), own.end(), std::inserter(effective.config, effective.config.end()), is_volatile);
  return effective;
}

// Those that it has, as long as nothing is said that they follow from.
id_range ids_of(const instance_facts& me, const snapshot& records, schema::InstanceSpec::Reader is,
                const config_map& before, const config_map& after) {
  auto changes = [&](std::string_view key) { return get(before, key) != get(after, key); };
  if (changes("security.idmap.isolated") || changes("security.idmap.base") || changes("security.idmap.size"))
    return choose_ids(me.services, records, after, me.id());
  return {is.getIdmapBase(), is.getIdmapSize()};
}

uint32_t number_of(const config_map& args, std::string_view key, uint32_t fallback) {
  auto value = get(args, key);
  return value.empty() ? fallback : static_cast<uint32_t>(std::strtoul(std::string{value}.c_str(), nullptr, 10));
}

} // namespace

std::shared_ptr<saga> instance_saga(const instance_facts& me, std::shared_ptr<const header> head, std::string kind,
                                    std::string description) {
  auto plan = std::make_shared<saga>();
  plan->kind = std::move(kind);
  plan->description = std::move(description);
  plan->head = std::move(head);
  plan->entity = "instance/" + me.id();
  plan->resources = resources_of(me.type, me.project, me.name);
  plan->owner = me.actor;
  return plan;
}

saga_step step_of(const instance_facts& me, std::string kind, config_map args) {
  args["project"] = me.project;
  args["name"] = me.name;
  return {std::move(kind), std::move(args)};
}

saga_step root_size_step(const instance_facts& me, schema::InstanceSpec::Reader spec, std::string_view size,
                         std::optional<std::string_view> former_size) {
  config_map args{{"pool", text(spec.getPool())}, {"volume", me.volume()}, {"size", std::string{size}}};
  if (former_size) args.emplace("was", *former_size);
  return {"volume.limit", std::move(args)};
}

// Isolated instances get ranges of their own behind the shared one; a free one is found among the records.
id_range choose_ids(const services& with, const snapshot& records, const config_map& config, std::string_view except) {
  auto all = with.ids;
  if (!is_true(get(config, "security.idmap.isolated"))) return {all.host, std::min<uint32_t>(65536, all.size)};
  auto size = number_of(config, "security.idmap.size", 65536);
  if (auto first = number_of(config, "security.idmap.base", 0); first > 0)
    return uint64_t{first} + size <= UINT32_MAX ? id_range{first, size} : id_range{};
  auto taken = id_ranges_in_use(records, except);
  std::erase_if(taken, [&](const auto& range) { return range.first == all.host; });
  uint64_t base = uint64_t{all.host} + 65536;
  for (auto [from, count] : taken) {
    if (base + size <= from) break;
    base = std::max<uint64_t>(base, uint64_t{from} + count);
  }
  if (size == 0 || base + size > uint64_t{all.host} + all.size) return {};
  return {static_cast<uint32_t>(base), size};
}

outcome<std::shared_ptr<saga>> plan_update(const instance_facts& me, const envelope<schema::UpdateInstance>& request) {
  bool restore = request.body.read([](auto put) { return put.getRestore().size() > 0; });
  return restore ? plan_restore(me, request) : plan_change(me, request, is_down(me.state));
}

outcome<std::shared_ptr<saga>> plan_change(const instance_facts& me, const envelope<schema::UpdateInstance>& request,
                                           bool down) {
  auto records = me.services.db.read();
  auto spec = load<schema::InstanceSpec>(records, table::instances, me.id());
  if (!spec) return fail(fault::not_found, "Instance not found");
  return request.body.read([&](schema::UpdateInstance::Reader put) {
    return spec->read([&](schema::InstanceSpec::Reader is) -> outcome<std::shared_ptr<saga>> {
      if (put.getEtag().size() && view(put.getEtag()) != etag_of(spec->bytes()))
        return fail(fault::precondition, "The instance was changed in the meantime (ETag does not match)");
      bool restores = put.getRestore().size() > 0;
      if (put.getStateful() && !is.getStateful() && !restores) // what a client has read it may send back
        return fail(fault::invalid, "\"stateful\" cannot be set directly; use a stateful stop");
      if (auto good = check_volatile_names(to_map(put.getConfig())); !good) return tl::unexpected{good.error()};
      auto to = read_change(me, is, put);
      if (auto good = check_architecture(is, to.architecture, restores, is_emulated(to.wanted.config)); !good)
        return tl::unexpected{good.error()};
      if (auto good = check_text("description", to.description); !good) return tl::unexpected{good.error()};
      to.wanted.carried_over = restores;
      if (me.is_vm() && restores) to.wanted.config[qemu::generation_key] = make_uuid_v4();
      if (me.is_vm() && !restores && down && !is.getStateful() && !qemu::is_windows(expand(records, is).config))
        add_windows_preset(expand(records, me.project, to.wanted.profiles, to.wanted.config, to.wanted.devices),
                           to.wanted.config, to.wanted.devices);
      if (is_down(me.state))
        to.wanted.arriving_disks =
            disks_without_volume(records, to.wanted, restores ? to.wanted.devices : to_map(is.getDevices()));
      auto it = admit(records, request.head->who, std::move(to.wanted));
      if (!it) return tl::unexpected{it.error()};
      auto& before = *it->before;
      if (auto key = changed_command_key(before.config, it->effective.config);
          !restores && !key.empty() && !request.head->who.may("can_exec", {"instance", me.project, me.name}))
        return fail(fault::forbidden, key + " runs as root in the instance, so it needs the entitlement can_exec");
      if (it->root("pool") != view(is.getPool()))
        return fail(fault::unsupported, "To change the pool of the root disk, move the instance (lxc move -s)");
      if (auto good = down ? outcome<void>{} : check_running(me, before, it->effective); !good)
        return tl::unexpected{good.error()};
      auto config = it->wanted().config;
      settle_volatile(me.name, config, with_ports(records, it->effective));
      auto after = with_volatile(it->effective, config);
      auto ids = ids_of(me, records, is, before.config, after.config);
      if (ids.size == 0) return fail(fault::too_large, "No range of host ids is free");
      bool remaps = get(before.config, "raw.idmap") != get(after.config, "raw.idmap") ||
                    ids.host != is.getIdmapBase() || ids.size != is.getIdmapSize();
      if (remaps && !restores)
        if (auto good = check_raw_idmap(me.type, ids, after.config); !good) return tl::unexpected{good.error()};

      auto plan = instance_saga(me, request.head, "instance.update", "Updating instance");
      auto had = get(*root_disk(before.devices), "size"), size = get(*root_disk(after.devices), "size");
      if (had != size) plan->before.push_back(root_size_step(me, is, size, had));
      if (!down) {
        plan->at_restart = changes_at_restart(before, after);
        auto runs = live_part(with_ports(records, before)), wanted = live_part(with_ports(records, after));
        if (runs.devices != wanted.devices || runs.config != wanted.config) {
          auto arguments = to_arguments(wanted);
          add_changed_devices(arguments, runs.devices, wanted.devices);
          plan->before.push_back(step_of(me, "instance.adapt", std::move(arguments)));
        }
      }
      it->bind(*plan);
      plan->commit.conditions.push_back(unchanged(records, table::instances, me.id()));
      plan->commit.writes.push_back(put_record(me, changed(*spec, [&](schema::InstanceSpec::Builder b) {
                                                 b.setArchitecture(to.architecture);
                                                 b.setDescription(to.description);
                                                 b.setEphemeral(to.ephemeral);
                                                 if (restores) b.setStateful(put.getStateful());
                                                 b.setIdmapBase(ids.host);
                                                 b.setIdmapSize(ids.size);
                                                 it->write(b, config);
                                               })));
      plan->commit.events.push_back(lifecycle_event(*request.head, "instance", me.name, "instance-updated", me.url()));
      return plan;
    });
  });
}

write put_record(const instance_ref& me, const spec_record& spec) { return put(table::instances, me.id(), spec); }

outcome<std::shared_ptr<saga>> plan_delete(const instance_facts& me, const delete_instance& request) {
  auto records = me.services.db.read();
  auto spec = load<schema::InstanceSpec>(records, table::instances, me.id());
  if (!spec) return fail(fault::not_found, "Instance not found");
  if (!is_down(me.state)) return fail(fault::wrong_state, "Instance is running");
  auto effective = spec->read([&](auto s) { return expand(records, s); });
  if (is_true(get(effective.config, "security.protection.delete")))
    return fail(fault::forbidden, "Instance is protected from being deleted (security.protection.delete)");
  auto plan = instance_saga(me, request.head, "instance.delete", "Deleting instance");
  plan->commit.conditions.push_back(unchanged(records, table::instances, me.id()));
  plan->commit.writes = {erase(table::instances, me.id()), erase(table::statuses, me.id())};
  plan->commit.events.push_back(lifecycle_event(*request.head, "instance", me.name, "instance-deleted", me.url()));
  auto pool = spec->read([](auto s) { return text(s.getPool()); });
  plan->after.push_back({"volume.destroy", {{"pool", pool}, {"volume", me.volume()}}});
  forget_snapshots(*plan, records, me);
  forget_backups(*plan, records, me);
  plan->after.push_back(forget_step({me.project, me.name}, me.type));
  return plan;
}

} // namespace troupe
