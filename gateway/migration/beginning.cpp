#include "gateway/migration/beginning.hpp"

#include "actors/config/instance_kinds.hpp"
#include "actors/config/server_keys.hpp"
#include "actors/config/volume_content.hpp"
#include "actors/instances/instance.hpp"
#include "actors/instances/plans/instance_receive.hpp"
#include "actors/instances/plans/instance_relocation.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/records/instance_records.hpp"
#include "actors/records/location.hpp"
#include "actors/records/versioned_ids.hpp"
#include "actors/storage/volume_plans.hpp"
#include "actors/storage/volume_transfer.hpp"
#include "gateway/streams/live_streams.hpp"
#include "messages/architecture_table.hpp"
#include "messages/may_read.hpp"
#include "messages/message_copy.hpp"
#include "messages/try.hpp"
#include "net/rates.hpp"
#include "runtime/base/uuid.hpp"

namespace troupe {
namespace {

constexpr std::chrono::seconds connect_time{10};

/// Whom we connect to, as a client names it.
outcome<transfer_link::remote> remote_of(std::string_view operation, std::string_view certificate,
                                         const config_map& secrets, bool live) {
  auto where = read_remote(operation, certificate);
  if (!where) return tl::unexpected{where.error()};
  transfer_link::remote out{std::move(*where), {}};
  for (auto& name : transfer_streams(live)) {
    auto secret = get(secrets, name);
    if (secret.empty()) return fail(fault::invalid, "The secret of the stream \"" + name + "\" is missing");
    out.secrets.emplace(name, secret);
  }
  return out;
}

int architecture_number(schema::SnapshotSpec::Reader of) {
  auto* row = architecture_named(view(of.getArchitecture()));
  return row ? row->number : 0;
}

offered_snapshot offer_of(schema::SnapshotSpec::Reader is) {
  return {text(is.getName()), to_map(is.getConfig()), to_map(is.getDevices()), to_vector(is.getProfiles()),
          is.getEphemeral(),  is.getStateful(),       architecture_number(is), is.getCreatedAt(),
          is.getLastUsedAt(), is.getExpiresAt()};
}

offered_snapshot offer_of_custom(schema::VolumeSnapshotSpec::Reader is) {
  return {.name = text(is.getName()),
          .config = to_map(is.getConfig()),
          .created_at = is.getCreatedAt(),
          .expires_at = is.getExpiresAt()};
}

bool has_view(const sending& what) { return !what.view.empty() && !is_no_view(what.view); }

// Makes the migration send the view's copy. A refresh from the past must not renew the guard of a move, so it names no
// parts.
outcome<void> substitute_copy(const snapshot& records, source_view& taken, outgoing& what) {
  record_key of{table::instances, in_project(what.project, what.name)};
  if (what.custom) of = {table::custom_volumes, place_of(*what.custom).key()};
  what.view_copy = TRY(taken.use(source_view::key_of(records, of)));
  what.is_from_view = what.volume != *what.view_copy; // an ISO image is not copied
  what.volume = *what.view_copy;
  what.runs = false;
  what.parts.clear();
  return {};
}

// `is_attached`: it is sent with its running VM.
outcome<outgoing> gather_custom(const services& with, const sending& what, bool is_attached = false) {
  auto records = with.db.read();
  volume_place where{what.project, what.pool, what.name};
  auto record = TRY(find_volume(records, where));
  TRY(check_not_on_other_member(records, where));
  TRY(check_not_server_volume(record));
  outgoing out;
  out.driver = TRY(driver_of_pool(with, what.pool));
  out.pool = what.pool;
  out.project = what.project;
  out.name = what.name;
  out.id = id_of_record(records, {table::custom_volumes, where.key()}).id;
  out.wants_compression = wants_compression(records);
  out.custom = record;
  if (!what.snapshot.empty()) {
    out.volume = volume_named(volume_of(TRY(find_volume_snapshot(records, where, what.snapshot))));
    return out;
  }
  auto content = content_of(record);
  out.is_attached = is_attached;
  if (!is_attached && !has_view(what)) TRY(check_of_one_moment(records, where, content, where.pool));
  out.volume = volume_named(where.volume(content));
  out.runs = is_concurrent_pool(records, where.pool) || !running_users(records, where).empty();
  out.departs = records.get(table::counters, departure_mark(where.key())).has_value();
  if (out.departs) TRY(check_volume_may_depart(records, record));
  if (what.with_snapshots) out.custom_snapshots = snapshots_of(records, where);
  for (auto& each : out.custom_snapshots)
    out.snapshots.emplace_back(each.read(offer_of_custom), volume_named(volume_of(each)));
  return out;
}

outcome<outgoing> gather_attached(const services& with, const sending& vm, const device_map& devices,
                                  const std::string& name) {
  auto device = devices.find(name);
  if (device == devices.end() || !is_custom_disk(device->second))
    return fail(fault::invalid, "The other server expects a custom volume that the VM does not have");
  auto where = volume_of_disk(with.db.read(), vm.project, device->second);
  if (!may_read(vm.who, volume_entity(vm.project, where)))
    return fail(fault::forbidden, "Device \"" + name + "\": sending its volume requires permission to read it");
  return gather_custom(with, {.project = where.project, .name = where.name, .with_snapshots = true, .pool = where.pool},
                       true);
}

template <class Post>
outcome<std::optional<transfer_link::remote>> target_of(Post post, bool live) {
  if (!post.hasTarget()) return std::nullopt;
  auto target = post.getTarget();
  auto to = remote_of(view(target.getOperation()), view(target.getCertificate()), to_map(target.getSecrets()), live);
  if (!to) return tl::unexpected{to.error()};
  return std::optional{std::move(*to)};
}

/// The link, known to who watches over trust; with secrets, for who connects to us.
migration_secrets open_streams(door_context& context, const principal& who, const std::string& operation,
                               const std::shared_ptr<transfer_link>& link, bool we_connect) {
  migration_secrets secrets;
  std::vector<std::string> required;
  if (!we_connect) {
    required = link->streams();
    for (auto& name : required) secrets.emplace(name, random_hex(32));
  }
  context.streams.open(operation, who.username, secrets, required, link, connect_time);
  link->on_end([&context, operation] {
    context.streams.close(operation);
    context.moves.forget(operation);
  });
  return secrets;
}

} // namespace

outcome<sending> sending_of(const header& head, const std::string& name, schema::RenameInstance::Reader post) {
  if (!may_read(head.who, {"instance", head.project, name})) return fail(fault::forbidden, "not authorized");
  if (has_overrides(post))
    return fail(fault::unsupported,
                "The config, devices and profiles of a migrated instance belong in the request to its target");
  auto to = target_of(post, post.getLive());
  if (!to) return tl::unexpected{to.error()};
  bool with_snapshots = !post.getInstanceOnly() && !post.getContainerOnly();
  sending out{head.project, name, {}, post.getLive(), with_snapshots, post.getAllowInconsistent(), std::move(*to)};
  out.stop_late = post.getStopLate();
  out.who = head.who;
  if (out.stop_late && !head.who.may("can_update_state", {"instance", head.project, name}))
    return fail(fault::forbidden, "Stopping the instance requires permission to change its state");
  return out;
}

outcome<sending> sending_of(const header& head, const std::string& name, const std::string& snapshot,
                            schema::SnapshotPost::Reader post) {
  if (!may_read(head.who, {"instance", head.project, name})) return fail(fault::forbidden, "not authorized");
  auto to = target_of(post, false); // what clients call live is the state that it has
  if (!to) return tl::unexpected{to.error()};
  return sending{head.project, name, snapshot, false, false, false, std::move(*to)};
}

outcome<sending> sending_of(const services& with, const header& head, const std::string& pool, const std::string& name,
                            const std::string& snapshot, schema::VolumePost::Reader post) {
  auto where = place_of(with.db.read(), head, pool, name);
  if (!may_read(head.who, volume_entity(head.project, where))) return fail(fault::forbidden, "not authorized");
  auto to = TRY(target_of(post, false));
  return sending{.project = where.project,
                 .name = name,
                 .snapshot = snapshot,
                 .with_snapshots = !post.getVolumeOnly(),
                 .to = std::move(to),
                 .pool = pool};
}

member_arrival arrival_of(const std::shared_ptr<const header>& head, const std::string& pool,
                          schema::InstanceArrival::Reader arrival) {
  auto sender = arrival.getShared() ? std::nullopt : std::optional{coming{pool.empty() && arrival.getLive()}};
  if (pool.empty()) return {role::instances, envelope{copy_of<schema::InstanceArrival>(arrival), head}, sender};
  auto post = message<schema::VolumesPost>::make([&](auto volume) { volume.setName(arrival.getName()); });
  create_volume request{
      .pool = pool, .request = {post, head}, .departure = text(arrival.getMark()), .is_shared = arrival.getShared()};
  return {role::pools, std::move(request), sender};
}

outcome<outgoing> gather(const services& with, const sending& what) {
  if (!what.view.empty() && (what.live || what.stop_late || !what.snapshot.empty()))
    return fail(fault::invalid, "A view cannot be combined with a live migration, stop_late or a snapshot");
  if (!what.pool.empty()) return gather_custom(with, what);
  auto records = with.db.read();
  auto key = in_project(what.project, what.name);
  auto spec = load<schema::InstanceSpec>(records, table::instances, key);
  if (!spec) return fail(fault::not_found, "Instance not found");
  auto status = load<schema::InstanceStatus>(records, table::statuses, key);
  bool runs = status && status->read([](auto s) { return s.getState() != schema::InstanceStatus::State::STOPPED; });
  outgoing out;
  out.name = what.name;
  out.project = what.project;
  out.id = id_of_record(records, {table::instances, key}).id;
  out.type = spec->read([](auto s) { return s.getType(); });
  out.departs = records.get(table::counters, departure_mark(key)).has_value();
  out.runs = runs && what.snapshot.empty();
  out.wants_compression = wants_compression(records);
  out.allow_inconsistent = what.may_change;
  out.stops_late = what.stop_late && out.runs && !out.is_machine();
  if (out.stops_late && !out.departs && spec->read([](auto s) { return s.getEphemeral(); }))
    return fail(fault::wrong_state,
                "Cannot move a running ephemeral instance: the move stops it, which would delete it");
  out.may_pause = what.may_pause && !what.live && !out.stops_late;
  if (what.live && runs && what.snapshot.empty()) {
    if (auto good = spec->read([&](auto is) { return check_live_move(out.type, expand(records, is)); }); !good)
      return tl::unexpected{good.error()};
    out.runner = &with.driver(out.type);
    if (out.departs) out.bandwidth = parse_bits(server_text(records, "cluster.migration_bandwidth")).value_or(0) / 8;
    out.devices = spec->read([&](auto is) { return expand(records, is).devices; });
    out.volume_of = [&with, what, devices = out.devices](const std::string& device) {
      return gather_attached(with, what, devices, device);
    };
  }
  auto pool = spec->read([](auto s) { return text(s.getPool()); });
  out.volume = volume_named(volume_word(out.type, instance_key(what.project, what.name)));
  if (what.snapshot.empty()) {
    if (what.with_snapshots)
      for (auto& each : snapshots_of(records, what.project, what.name)) {
        out.snapshots.emplace_back(each.read(offer_of), volume_named(volume_of(each)));
        out.notes.snapshots.emplace(out.snapshots.back().first.name, notes_of(each));
      }
    out.notes.own = notes_of(*spec);
    out.parts = parts_of_instance(records, what.project, what.name);
  } else {
    auto taken =
        load<schema::SnapshotSpec>(records, table::snapshots, snapshot_key(what.project, what.name, what.snapshot));
    if (!taken) return fail(fault::not_found, "Snapshot not found");
    out.volume = volume_named(volume_of(*taken));
    out.notes.own = notes_of(*taken);
    pool = taken->read([](auto s) { return text(s.getPool()); });
  }
  auto driver = driver_of_pool(with, pool);
  if (!driver) return tl::unexpected{driver.error()};
  out.driver = std::move(*driver);
  out.pool = pool;
  bool is_read_in_use = out.runs && !out.live() && !has_view(what) && !out.driver->traits().snapshots;
  if (is_read_in_use && is_no_view(what.view))
    return fail(fault::busy, "The instance has started since its replication began; try again");
  if (is_read_in_use && out.is_machine())
    return fail(fault::wrong_state, "The disk of a running virtual machine cannot be sent from a storage pool without "
                                    "native snapshots; stop it, or send a snapshot");
  return out;
}

begin_live operation_of(const services& with, std::shared_ptr<const header> head, const sending& what) {
  begin_live live;
  live.type = what.to ? schema::Operation::Class::TASK : schema::Operation::Class::WEBSOCKET;
  live.owner = with.find(role::doors); // which ends it when it is cancelled
  live.head = std::move(head);
  if (!what.pool.empty()) {
    volume_place where{what.project, what.pool, what.name};
    live.kind = "volume.migrate";
    live.description = "Migrating storage volume";
    live.entity = "storage-volume/" + where.key();
    live.resources = {{"storage_volumes", {where.url()}}};
    return live;
  }
  live.kind = what.snapshot.empty() ? "instance.migrate" : "snapshot.transfer";
  live.description = what.snapshot.empty() ? "Migrating instance" : "Transferring snapshot";
  live.entity = "instance/" + in_project(what.project, what.name);
  live.resources = resources_of(type_of(with.db.read(), what.project, what.name), what.project, what.name);
  return live;
}

outcome<coming> sender_of(schema::CreateInstance::Reader post) {
  auto source = post.getSource();
  if (source.getType() == "conversion") return coming{.is_upload = true};
  if (auto good = check_migration(source, post.getType()); !good) return tl::unexpected{good.error()};
  bool live = comes_running(post);
  if (view(source.getMode()) == "push") return coming{live, std::nullopt};
  auto found = remote_of(view(source.getOperation()), view(source.getCertificate()), to_map(source.getSecrets()), live);
  if (!found) return tl::unexpected{found.error()};
  return coming{live, std::move(*found)};
}

outcome<coming> sender_of(schema::VolumesPost::Reader post) {
  auto source = post.getSource();
  if (view(source.getMode()) == "push") return coming{};
  if (view(source.getMode()) != "pull") return fail(fault::invalid, "The migration mode must be pull or push");
  auto from =
      TRY(remote_of(view(source.getOperation()), view(source.getCertificate()), to_map(source.getSecrets()), false));
  return coming{false, std::move(from)};
}

migration_secrets send(door_context& context, const principal& who, const operation_record& operation,
                       const sending& what, const outgoing& out) {
  auto id = id_of(operation);
  bool live = out.live();
  auto link = std::make_shared<transfer_link>(what.to, live);
  auto secrets = open_streams(context, who, id, link, what.to.has_value());
  // A departure to another member holds the pins itself.
  send_order order{what.project, what.name, what.snapshot.empty(), out.departs && what.to.has_value()};
  order.custom = out.custom;
  auto taken = has_view(what) ? context.moves.views.find(what.view) : nullptr;
  order.gather = [what, live, parts = out.parts, taken](const services& with) -> outcome<outgoing> {
    if (!taken) return tl::unexpected{taken.error()};
    return gather(with, what).and_then([&](outgoing&& now) -> outcome<outgoing> {
      TRY(await_driver(with, now.pool));
      now.parts = parts; // the target has the settings that the client read before
      if (*taken) TRY(substitute_copy(with.db.read(), **taken, now));
      if (now.live() == live) return std::move(now);
      return fail(fault::wrong_state, "The virtual machine has stopped or started in the meantime");
    });
  };
  context.moves.send(id, link, std::move(order));
  return secrets;
}

migration_secrets receive(door_context& context, const principal& who, const operation_record& operation,
                          const coming& what) {
  auto id = id_of(operation);
  auto link = std::make_shared<transfer_link>(what.from, what.live, what.is_upload);
  if (!context.moves.offer(id, link)) return {};
  return open_streams(context, who, id, link, what.from.has_value());
}

} // namespace troupe
