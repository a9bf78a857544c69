#include "actors/instances/plans/instance_create.hpp"
#include "actors/config/application.hpp"
#include "actors/config/cloud_init_id.hpp"
#include "actors/config/id_exceptions.hpp"
#include "actors/config/instance_nics.hpp"
#include "actors/config/instance_types.hpp"
#include "actors/config/server_keys.hpp"
#include "actors/config/volatile_keys.hpp"
#include "actors/config/windows_preset.hpp"
#include "actors/images/images.hpp"
#include "actors/images/instance_image.hpp"
#include "actors/instances/instances.hpp"
#include "actors/instances/plans/image_volumes.hpp"
#include "actors/instances/plans/instance_copy.hpp"
#include "actors/instances/plans/instance_receive.hpp"
#include "actors/instances/plans/migrating_disks.hpp"
#include "actors/instances/plans/recorded_idmap.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/projects/instance_admission.hpp"
#include "actors/records/instance_records.hpp"
#include "actors/records/location.hpp"
#include "actors/records/names.hpp"
#include "actors/records/network_records.hpp"
#include "actors/records/refresh_guard.hpp"
#include "actors/records/versioned_ids.hpp"
#include "actors/resources/secrets.hpp"
#include "actors/storage/pools.hpp"
#include "actors/storage/volume_options.hpp"
#include "actors/storage/writable_disks.hpp"
#include "backends/instance/qemu/guest_hardware.hpp"
#include "messages/json_text.hpp"
#include "messages/rights.hpp"
#include "messages/try.hpp"
#include "runtime/base/uuid.hpp"

#include <nlohmann/json.hpp>

namespace troupe {
namespace {

/// What the new volume begins as: an image, another instance, or what another server sends; none of them: empty.
struct beginning {
  chosen_image image;
  std::string architecture;
  std::optional<original> from;               // what it is a copy of
  expansion original_settings;                // of `from`, with its profiles
  std::string base_image;                     // that it was made from at first
  bool comes = false, with_snapshots = false; // from another server
  bool live = false, stateful = false;        // running, or with the state that it was stopped in
  std::string uuid;                           // of an instance that moves here from another server
  bool moves = false;                         // the client will delete it there
  config_map conversion;                      // arguments of the step, if the client uploads a disk or files
  image_volumes volumes;
};

// `live` is set by the stock client whenever the source runs; a copy on one server never takes processes along.
outcome<void> check_copy(schema::InstanceSource::Reader source) {
  if (source.getSource().size() == 0) return fail(fault::invalid, "The name of the instance to copy is missing");
  return {};
}

outcome<void> check_conversion(schema::InstanceSource::Reader source) {
  if (source.getMode() != "push") return fail(fault::invalid, "The mode of a conversion must be push");
  for (auto option : source.getConversionOptions())
    if (option != "format")
      return fail(
          fault::unsupported,
          "The only conversion option is format; a guest without virtio drivers runs with image.vm_devices=emulated");
  return {};
}

outcome<void> check_source(schema::CreateInstance::Reader post) {
  auto type = view(post.getSource().getType());
  if (type == "image" || type == "none") return {};
  if (type == "copy") return check_copy(post.getSource());
  if (type == "conversion") return check_conversion(post.getSource());
  if (type == "migration") return check_migration(post.getSource(), post.getType());
  return fail(fault::invalid,
              type.empty() ? "The source type is missing" : "Unknown source type: " + std::string{type});
}

outcome<instance_draft> read_draft(const header& head, schema::CreateInstance::Reader post) {
  instance_draft wanted{head.project,
                        post.getName().size() ? text(post.getName()) : random_instance_name(),
                        post.getType(),
                        to_vector(post.getProfiles()),
                        to_map(post.getConfig()),
                        to_map(post.getDevices())};
  if (auto good = check_volatile_names(wanted.config); !good) return tl::unexpected{good.error()};
  std::erase_if(wanted.config, [](auto& entry) { return is_servers_own(entry.first); });
  if (post.getInstanceType().size() == 0) return wanted;
  auto limits = limits_of_type(view(post.getInstanceType()));
  if (!limits) return tl::unexpected{limits.error()};
  for (auto& [key, value] : *limits) // what the request says itself goes before its type
    if (get(wanted.config, key).empty()) wanted.config[key] = value;
  return wanted;
}

outcome<void> check_request(schema::CreateInstance::Reader post, const snapshot& records,
                            const instance_draft& wanted) {
  if (auto good = check_instance_name(wanted.name); !good) return good;
  // What a client has read of the original it sends along.
  auto type = view(post.getSource().getType());
  if ((post.getStateful() && type != "copy" && type != "migration") || post.getRestore().size())
    return fail(fault::invalid, "A new instance cannot be stateful: it has no saved state");
  if (auto good = check_text("description", view(post.getDescription())); !good) return good;
  if (auto good = check_source(post); !good) return good;
  if (records.get(table::instances, in_project(wanted.project, wanted.name)))
    return fail(fault::already_exists, "Instance \"" + wanted.name + "\" already exists");
  return {};
}

// As a client says of what another server sends; the image itself need not be here.
std::string sent_base_image(schema::CreateInstance::Reader post) {
  auto base = text(post.getSource().getBaseImage());
  if (base.empty()) base = to_map(post.getConfig())["volatile.base_image"];
  return base.size() == 64 && base.find_first_not_of("0123456789abcdef") == base.npos ? base : "";
}

// A client that moves an instance sends its UUID along. One that copies it does not.
std::string sent_uuid(schema::CreateInstance::Reader post) {
  auto config = to_map(post.getConfig());
  auto sent = get(config, "volatile.uuid");
  return is_uuid(sent) ? std::string{sent} : "";
}

// Only a VM's matter here. Its profiles are not validated yet.
expansion effective_of(const snapshot& records, const instance_draft& wanted) {
  if (wanted.type == schema::InstanceType::CONTAINER) return {};
  return expand(records, wanted.project, wanted.profiles, wanted.config, wanted.devices);
}

void prepare_new_guest(const snapshot& records, const chosen_image& image, instance_draft& wanted) {
  if (wanted.type == schema::InstanceType::CONTAINER) return;
  auto effective = effective_of(records, wanted);
  effective.config.insert(image.properties.begin(), image.properties.end());
  add_windows_preset(effective, wanted.config, wanted.devices);
}

// Completes the draft: a copy has its original's type and settings, and a request without profiles gets those of the
// original or the image.
outcome<beginning> find_beginning(const snapshot& records, const header& head, schema::CreateInstance::Reader post,
                                  instance_draft& wanted) {
  beginning out;
  auto source = post.getSource();
  auto type = view(source.getType());
  auto emulated = [&] { return is_emulated(effective_of(records, wanted).config); };
  if (!post.hasProfiles()) wanted.profiles = {"default"};
  if (type == "image") {
    auto image = choose_image(records, head.project, source, wanted.type, emulated());
    if (!image) return tl::unexpected{image.error()};
    out.image = std::move(*image);
    out.base_image = out.image.fingerprint;
  }
  if (!post.hasProfiles() && type == "image") wanted.profiles = out.image.profiles;
  out.volumes.add_missing(records, out.image.properties, wanted);
  if (type == "copy") {
    auto from = find_original(records, head, source);
    if (!from) return tl::unexpected{from.error()};
    wanted.type = from->type; // clients need not say it
    wanted.snapshots = !from->snapshots.empty();
    wanted.carried_over = true;
    if (!post.hasProfiles()) wanted.profiles = from->profiles;
    inherit_settings(wanted, *from);
    const auto project = source.getProject().size() > 0 ? text(source.getProject()) : head.project;
    out.volumes.copy_from(records, project, *from, wanted);
    out.original_settings = expand(records, project, from->profiles, from->config, from->devices);
    for (auto& each : from->snapshots) each = out.volumes.with_copies(each);
    out.base_image = from->base_image;
    out.from = std::move(*from);
  }
  TRY(out.volumes.check_rights(head.who, head.project));
  std::erase_if(wanted.config, [](auto& entry) { return entry.second.empty(); }); // this unsets an inherited key
  if (type == "migration") {
    wanted.carried_over = true;
    out.comes = true;
    out.with_snapshots = !source.getInstanceOnly() && !source.getContainerOnly();
    out.base_image = sent_base_image(post);
    out.live = comes_running(post);
    out.uuid = sent_uuid(post);
    out.moves = !out.uuid.empty() && !source.getRefresh(); // a refresh keeps the UUID, and the source
  }
  if (type == "conversion")
    out.conversion = {{"conversion", source.getConversionOptions().size() > 0 ? "format" : "raw"},
                      {"upload_size", std::to_string(source.getSourceDiskSize())}};
  auto architecture = choose_architecture(records, head.project, post, wanted.type, out.image, emulated());
  if (!architecture) return tl::unexpected{architecture.error()};
  out.architecture = std::move(*architecture);
  bool has_state = out.from ? out.from->stateful : out.comes && !out.live;
  out.stateful = has_state && post.getStateful() && wanted.type == schema::InstanceType::VIRTUAL_MACHINE;
  return out;
}

// What was asked for, and what the server itself keeps of it.
config_map config_of(schema::CreateInstance::Reader post, const admitted_instance& it, const beginning& from) {
  auto config = it.wanted().config;
  for (auto& [key, value] : from.image.properties) config.emplace(key, value);
  mark_application(config);
  // A new VM gets LXD's hardware layout, and one that LXD sends has it already. Copies keep the layout of their source.
  bool from_lxd = from.comes && to_map(post.getConfig()).contains("volatile.vsock_id");
  if (it.type == schema::InstanceType::VIRTUAL_MACHINE && ((!from.from && !from.comes) || from_lxd))
    config.insert({{"image.vm_layout", "lxd"},
                   {qemu::vm_serials_key, from_lxd ? qemu::serials_of_foreign(to_map(post.getConfig())) : "lxd"}});
  // Not a default of the expansion, because a VM that has started without the key cannot migrate safely.
  if (it.type == schema::InstanceType::VIRTUAL_MACHINE && !from.from && !from.comes &&
      !it.effective.config.contains("migration.stateful") && server_flag(it.records, "instances.migration.stateful"))
    config["migration.stateful"] = "true";
  if (!from.base_image.empty()) config["volatile.base_image"] = from.base_image;
  if (from.from) record_disk_idmap(config, from.from->disk_idmap);
  config["volatile.uuid"] = from.uuid.empty() ? make_uuid_v4() : from.uuid;
  if (auto sent = to_map(post.getConfig()); from.moves && is_uuid(get(sent, qemu::generation_key)))
    config[qemu::generation_key] = sent[qemu::generation_key];
  if (!from.image.fingerprint.empty()) config["volatile.apply_template"] = "create";
  if (from.from || (from.comes && !from.live)) config["volatile.apply_template"] = "copy";
  if (from.comes) keep_cloud_init_id(config, to_map(post.getConfig())); // a client that copies does not send it
  settle_volatile(it.wanted().name, config, with_ports(it.records, it.effective));
  return config;
}

spec_record make_spec(schema::CreateInstance::Reader post, const admitted_instance& it, const beginning& from,
                      id_range ids, uint64_t id) {
  return spec_record::make([&](schema::InstanceSpec::Builder s) {
    s.setName(it.wanted().name);
    s.setProject(it.project.name);
    s.setDescription(from.from && !post.hasDescription() ? from.from->description : text(post.getDescription()));
    s.setType(it.type);
    s.setArchitecture(from.architecture);
    s.setEphemeral(post.getEphemeral());
    s.setStateful(from.stateful);
    s.setCreatedAt(now_ns());
    s.setLocation(own_location(it.records));
    s.setId(id);
    s.setPool(it.root("pool"));
    s.setIdmapBase(ids.host);
    s.setIdmapSize(ids.size);
    if (from.from && !from.from->notes.empty()) write_notes(s.initVolumeNotes(), from.from->notes);
    it.write(s, config_of(post, it, from));
  });
}

snapshot_record with_profiles(const snapshot_record& taken, const std::vector<std::string>& profiles) {
  return changed(taken, [&](schema::SnapshotSpec::Builder s) {
    fill(s.initProfiles(static_cast<unsigned>(profiles.size())), profiles);
  });
}

void copy_snapshots(saga& plan, const admitted_instance& it, const original& from, bool overrides) {
  auto [project, name] = std::tie(it.project.name, it.wanted().name);
  for (auto& each : from.snapshots) {
    auto taken = overrides ? with_profiles(each, it.wanted().profiles) : each;
    auto copy = copy_snapshot(it.records, it.project, it.root("pool"), taken);
    auto key = snapshot_key(project, name, each.read([](auto s) { return text(s.getName()); }));
    if (&each != &from.snapshots.back()) copy.step.args.emplace("followed", "true");
    plan.before.push_back(copy.step);
    plan.commit.writes.push_back(put(table::snapshots, key, copy.record));
  }
}

saga_step volume_step(const admitted_instance& it, const beginning& from, const to_instance& whom, bool overrides) {
  auto volume = volume_word(it.type, instance_key(whom.project, whom.name));
  auto pool = it.root("pool"), size = it.root("size");
  if (from.from) return copy_step(pool, volume, from.from->pool, from.from->volume, size);
  if (!from.comes && from.conversion.empty())
    return make_volume_step(it.type, pool, volume, from.image.fingerprint, size);
  auto step = receive_step(whom, pool, volume, size, from.with_snapshots);
  step.args.insert(from.conversion.begin(), from.conversion.end());
  if (from.moves) step.args.emplace("moves", "true");
  if (overrides) step.args.emplace("profiles", dump_json(nlohmann::json(it.wanted().profiles)));
  return step;
}

outcome<void> judge_start(const header& head, const admitted_instance& it) {
  if (!head.who.may("can_update_state", {"instance", it.project.name, it.wanted().name}))
    return fail(fault::forbidden, "Starting the instance requires permission to change its state");
  if (is_true(get(it.effective.config, "security.protection.start")))
    return fail(fault::forbidden, "Instance is protected from being started (security.protection.start)");
  return {};
}

outcome<std::shared_ptr<saga>> make_saga(const envelope<schema::CreateInstance>& request, const admitted_instance& it,
                                         const beginning& from, const spec_record& spec) {
  auto& head = *request.head;
  auto [starts, overrides] = request.body.read([](schema::CreateInstance::Reader post) {
    return std::pair{post.getStart(), post.getSource().getOverrideSnapshotProfiles()};
  });
  to_instance whom{it.project.name, it.wanted().name};
  auto record = in_project(whom.project, whom.name), pool = it.root("pool");
  auto plan = std::make_shared<saga>();
  plan->kind = "instance.create";
  plan->description = "Creating instance";
  plan->head = request.head;
  plan->entity = "instance/" + record;
  plan->resources = resources_of(it.type, whom.project, whom.name);
  bool is_received = from.comes || !from.conversion.empty();
  // In a transfer, clients take each key of the metadata for a websocket.
  if (!is_received) set_entity_url(*plan, url_of_in("instances", whom.project, whom.name));
  plan->may_cancel = !from.image.fingerprint.empty() || is_received;
  if (from.image.fetch) plan->before.push_back(*from.image.fetch);
  if (is_received) plan->after.push_back(settle_step(whom, pool, from.live));
  if (from.comes) plan->input = std::make_shared<const spec_record>(spec); // the sender adds its volume's notes
  auto options = TRY(initial_options(it.records, *root_disk(it.effective.devices)));
  if (from.from) options.merge(driver_options(from.from->notes.config));
  auto volume = with_options(volume_step(it, from, whom, overrides), options);
  if (from.live)
    receive_running(*plan, whom, volume, spec);
  else
    copy_at_rest(*plan, from.from ? from.from->runs : std::nullopt, volume);
  if (from.live) add_created_disks(*plan, it);
  if (starts && !from.live) plan->after.push_back(boot_after_commit_step(whom));
  plan->commit.conditions.push_back(absent(table::instances, record));
  plan->commit.writes = {put(table::instances, record, spec), put(table::statuses, record, status_record{})};
  if (from.comes && !head.former_id.empty())
    plan->commit.writes.push_back(put_id({table::instances, record}, continued_id(head.former_id)));
  if (!from.image.fingerprint.empty())
    plan->commit.writes.push_back(image_used(it.records, it.project.home_of(feature::images), from.image.fingerprint));
  plan->commit.events.push_back(lifecycle_event(head, "instance", whom.name, "instance-created",
                                                "/1.0/instances/" + whom.name,
                                                {{"type", std::string{word_of(it.type)}}, {"storage-pool", pool}}));
  if (from.from) copy_snapshots(*plan, it, *from.from, overrides);
  if (from.from)
    plan->commit.writes.push_back(
        record_original({table::instances, record}, id_of_record(it.records, from.from->instance).id));
  if (from.from)
    copy_declared_secrets(plan->commit, it.records,
                          request.body.read([](auto post) { return text(post.getSource().getProject()); }),
                          whom.project);
  if (from.from) guard_original_data(*plan, it.records, from.original_settings);
  it.bind(*plan);
  TRY(from.volumes.create_in(*plan, it));
  return plan;
}

outcome<std::shared_ptr<saga>> plan_instance(const services& with, const snapshot& records,
                                             const envelope<schema::CreateInstance>& request, uint64_t id,
                                             bool restored) {
  auto& head = *request.head;
  return request.body.read([&](schema::CreateInstance::Reader post) -> outcome<std::shared_ptr<saga>> {
    auto wanted = read_draft(head, post);
    if (!wanted) return tl::unexpected{wanted.error()};
    wanted->carried_over = restored;
    if (auto good = check_request(post, records, *wanted); !good) return tl::unexpected{good.error()};
    auto from = find_beginning(records, head, post, *wanted);
    if (!from) return tl::unexpected{from.error()};
    if (!restored && !from->from && !from->comes) prepare_new_guest(records, from->image, *wanted);
    if (from->live) wanted->arriving_disks = TRY(disks_to_create(records, head.who, *wanted));
    auto it = admit(records, head.who, std::move(*wanted));
    if (!it) return tl::unexpected{it.error()};
    if (from->from) TRY(adopt_options(records, it->root("pool"), from->from->notes.config));
    if (post.getStart())
      if (auto good = judge_start(head, *it); !good) return tl::unexpected{good.error()};
    auto ids = choose_ids(with, records, it->effective.config, "");
    if (ids.size == 0) return fail(fault::too_large, "No range of host ids is free");
    if (!restored) // the data of a backup must stay reachable on a host with other ranges
      if (auto good = check_raw_idmap(it->type, ids, it->effective.config); !good) return tl::unexpected{good.error()};
    return make_saga(request, *it, *from, make_spec(post, *it, *from, ids, id));
  });
}

} // namespace

outcome<std::shared_ptr<saga>> plan_create(const services& with, const envelope<schema::CreateInstance>& request,
                                           uint64_t id) {
  return plan_instance(with, with.db.read(), request, id, false);
}

outcome<std::shared_ptr<saga>> plan_recreate(const services& with, const envelope<schema::CreateInstance>& request,
                                             uint64_t id) {
  return plan_instance(with, with.db.read(), request, id, true);
}

outcome<std::shared_ptr<saga>> preview_create(const services& with, const snapshot& records,
                                              const envelope<schema::CreateInstance>& request) {
  return plan_instance(with, records, request, 0, false);
}

} // namespace troupe
