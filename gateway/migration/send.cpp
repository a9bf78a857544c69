#include "gateway/migration/transfer.hpp"

#include "actors/config/device_options.hpp"
#include "backends/instance/qemu/guest_hardware.hpp"
#include "backends/instance/sockets.hpp"
#include "backends/storage/ids/disk_ids.hpp"
#include "backends/storage/pool_layout.hpp"
#include "backends/storage/root_disk.hpp"
#include "backends/storage/tpm_state.hpp"
#include "backends/storage/volume_tree.hpp"
#include "gateway/http/http_server.hpp"
#include "gateway/migration/disk_session.hpp"
#include "gateway/migration/disk_streams.hpp"
#include "gateway/migration/rounds.hpp"
#include "gateway/migration/stream_session.hpp"
#include "messages/json.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"

#include <algorithm>
#include <nlohmann/json.hpp>

namespace troupe {
namespace {

constexpr std::chrono::minutes verdict_time{30};               // the target may have much to bring to its disk
constexpr std::chrono::seconds start_time{120}, take_time{60}; // for QEMU; for the target's records
constexpr size_t answer_bytes_max = 1 << 20;

struct sent_volume {
  std::string snapshot; // empty: the instance
  root_mount volume;
};

struct stream_sources {
  std::vector<sent_volume> volumes; // the snapshots, and then the instance as it is at this moment
  std::string obstacle = {};        // why there are none, although the pool has streams
};

// Streams cannot hold every volume: a guest may have nested subvolumes, or snapshots may not descend from each other.
outcome<stream_sources> volumes_for_streams(const outgoing& what) {
  auto* streams = what.driver->streams();
  if (!streams) return stream_sources{};
  if (what.live() || what.stops_late || what.is_attached)
    return stream_sources{{}, "Streams cannot follow the changes of a running instance"};
  std::vector<sent_volume> out;
  for (auto& [offer, id] : what.snapshots) {
    auto volume = TRY(what.driver->use(id));
    // Custom snapshots that an older release took are writable.
    if (!layout_of(what.kind()).is_instance && !streams->is_fixed(volume)) volume = TRY(what.driver->use_copy(id));
    out.push_back({offer.name, std::move(volume)});
  }
  bool is_sealed = what.is_from_view &&
                   (layout_of(what.kind()).is_instance || streams->is_fixed(TRY(what.driver->use(what.volume))));
  out.push_back({"", TRY(is_sealed ? what.driver->use(what.volume) : what.driver->use_copy(what.volume))});
  for (size_t i = 0; i < out.size(); ++i)
    if (auto fits = streams->check(out[i].volume, i > 0 ? &out[i - 1].volume : nullptr); !fits)
      return stream_sources{{}, fits.error().message};
  return stream_sources{std::move(out)};
}

outcome<std::string> idmap_of(const outgoing& what, const volume_id& id) {
  if (layout_of(what.kind()).has_disk) return "[]";
  auto root = TRY(what.driver->use(id));
  return disk_idmap_of(root, what.kind() == backup_kind::volume);
}

outcome<transfer_header> offer_of(const outgoing& what) {
  TRY(what.driver->check_exportable(what.volume));
  for (auto& [offer, volume] : what.snapshots) TRY(what.driver->check_exportable(volume));
  transfer_header out;
  auto sources = TRY(volumes_for_streams(what));
  if (!sources.volumes.empty()) out.streams = what.driver->traits().streams;
  out.fallback = sources.obstacle;
  for (auto& each : sources.volumes)
    if (!each.snapshot.empty()) out.stream_ids.push_back(TRY(what.driver->streams()->id_of(each.volume)));
  out.compressed_streams = true;
  out.by_disk = layout_of(what.kind()).has_disk;
  out.index_version = index_version_max;
  out.confirmed = true;
  out.source = what.id;
  out.compresses = what.wants_compression;
  out.rounds = what.stops_late;
  out.idmap = TRY(idmap_of(what, what.volume));
  for (auto& [offer, volume] : what.snapshots) {
    out.snapshot_names.push_back(offer.name);
    auto& config = out.snapshots.emplace_back(offer).config;
    config.erase(qemu::generation_key);   // LXD 5.0.2 refuses it, and a restore sets a new one
    config.erase(idmap_key(what.kind())); // the volume knows better
    if (auto idmap = TRY(idmap_of(what, volume)); idmap != "[]" || out.idmap != "[]")
      config[idmap_key(what.kind())] = idmap;
  }
  if (out.by_disk) out.disk_size = TRY(root_disk_size(TRY(what.driver->use(what.volume)).disk));
  if (what.live()) out.machine = TRY(machine_states::of(*what.runner)->describe(instance_key(what.project, what.name)));
  return out;
}

/// A Troupe reads only the notes in it.
std::pair<nlohmann::json, nlohmann::json> describe_root_volumes(const outgoing& what) {
  auto entry = [](const std::string& name, const volume_notes& notes) {
    return nlohmann::json{
        {"config", notes.config}, {"description", notes.description}, {"name", name}, {"content_type", "filesystem"}};
  };
  auto volume = entry(what.name, what.notes.own);
  volume.update({{"type", word_of(what.type)}, {"used_by", nullptr}, {"location", ""}});
  auto snapshots = nlohmann::json::array();
  for (auto& [offer, where] : what.snapshots)
    snapshots.push_back(entry(offer.name, what.notes.snapshots.at(offer.name)));
  return {volume, snapshots};
}

std::pair<nlohmann::json, nlohmann::json> describe_custom_volumes(const outgoing& what, const transfer_header& offer) {
  auto volume = parse_json(to_json(*what.custom));
  volume["location"] = "";
  if (what.kind() == backup_kind::volume) volume["config"][idmap_key(what.kind())] = offer.idmap;
  auto snapshots = nlohmann::json::array();
  for (auto& each : what.custom_snapshots) {
    auto entry = parse_json(to_json(each));
    entry["config"] = offer.snapshots.at(snapshots.size()).config;
    snapshots.push_back(std::move(entry));
  }
  return {volume, snapshots};
}

/// LXD's description of the volume and of its snapshots.
std::string index_of(const outgoing& what, const transfer_header& offer) {
  auto [volume, snapshots] = what.custom ? describe_custom_volumes(what, offer) : describe_root_volumes(what);
  return dump_json(nlohmann::json{{"config",
                                   {{"Container", nullptr},
                                    {"Snapshots", nullptr},
                                    {"Pool", nullptr},
                                    {"Profiles", nullptr},
                                    {"Volume", volume},
                                    {"VolumeSnapshots", snapshots}}}});
}

// A websocket closes if a message does not fit into its queue, and that would look like the other server's fault.
outcome<void> check_description_fits(const std::string& message) {
  constexpr size_t frame_bytes = 1 << 10;
  if (message.size() + frame_bytes <= http_limits{}.websocket_queue_bytes) return {};
  return fail(fault::too_large, "The settings of the snapshots exceed the 8 MiB that a migration can send. Delete "
                                "snapshots, copy without them, or use an export");
}

outcome<void> send_index(message_channel& data, std::string index) {
  TRY(check_description_fits(index));
  if (!data.send(std::move(index)) || !data.end_part())
    return fail(fault::backend_failed, "The other server has closed the connection");
  auto answer = data.receive_part(header_time, answer_bytes_max);
  if (!answer) return tl::unexpected{answer.error()};
  auto json = try_parse_json(*answer);
  if (!json.is_object()) return fail(fault::backend_failed, "The other server's answer cannot be parsed");
  return {};
}

/// Sends the trees of a container one after the other.
class tree_sender {
public:
  tree_sender(const transfer_header& answer, message_channel& data, const send_report& report)
      : data_{data}, report_{report}, confirmed_{answer.confirmed}, has_base_{answer.refresh || answer.resumes} {}

  /// `changing`: a running guest writes to the volume.
  outcome<void> send(const outcome<root_mount>& volume, rsync_session session, bool changing) {
    auto tree = [&] { return volume.and_then(open_volume_mount); };
    if (std::exchange(has_base_, true) && confirmed_) session.options.emplace_back("--checksum"); // as the receiver
    auto sent = tree().and_then(
        [&](unique_fd&& opened) { return session.run(rsync_session::way::send, std::move(opened), data_); });
    if (!sent) return sent;
    return tree().and_then([&](unique_fd&& opened) {
      return confirmed_ ? session.send_manifest(std::move(opened), changing, data_)
                        : report_loss(session, std::move(opened));
    });
  }

  /// For a container that is stopped before the last round.
  outcome<void> send_in_rounds(const root_mount& volume, const rsync_session& session) {
    TRY(send_rounds(volume, session, has_base_ ? std::vector<std::string>{"--checksum"} : std::vector<std::string>{},
                    data_, report_.stop));
    return session.send_manifest(TRY(open_volume_mount(volume)), false, data_);
  }

private:
  outcome<void> report_loss(const rsync_session& session, unique_fd tree) {
    if (has_lost_) return {};
    return session.needs_manifest(std::move(tree)).map([this](bool needs) {
      has_lost_ = needs;
      if (needs) report_.attributes_lost();
    });
  }

  message_channel& data_;
  const send_report& report_;
  const bool confirmed_;
  bool has_base_; // the receiver fills the next volume with an earlier state first
  bool has_lost_ = false;
};

/// A running container is sent from a snapshot where its pool has them, unless that would lack nested subvolumes.
outcome<void> send_container(const outgoing& what, tree_sender& trees, rsync_session session) {
  if (!what.runs || what.stops_late) return trees.send(what.driver->use(what.volume), std::move(session), false);
  auto* streams = what.driver->streams();
  bool is_whole =
      what.driver->traits().mounts || (streams && streams->check(TRY(what.driver->use(what.volume)), nullptr));
  if (what.driver->traits().snapshots && is_whole)
    return trees.send(what.driver->use_copy(what.volume), std::move(session), false);
  session.on_vanished = [&what]() -> outcome<void> {
    if (what.allow_inconsistent) return {};
    if (what.custom)
      return fail(fault::backend_failed, "Files of the storage volume were deleted while it was copied; stop the "
                                         "instances that use it, or copy a snapshot");
    return fail(fault::backend_failed, "Files of the running instance were deleted while it was copied; stop it, copy "
                                       "a snapshot, or use --allow-inconsistent");
  };
  return trees.send(what.driver->use(what.volume), std::move(session), true);
}

/// What is beside a machine's disk, and the disk unless it follows in another way.
outcome<void> send_machine_volume(backup_kind kind, const outcome<root_mount>& volume, rsync_session session,
                                  const rsync_features& features, bool with_disk, message_channel& data) {
  if (!volume) return tl::unexpected{volume.error()};
  auto disk = open_disk_at_rest(volume->disk, with_disk);
  if (!disk) return tl::unexpected{disk.error()};
  if (kind == backup_kind::disk) return send_disk(data, *disk, features, session.moved);
  auto folder = open_directory(volume->path);
  if (!folder) return tl::unexpected{folder.error()};
  session.options.push_back("--exclude=/" + std::string{root_disk_name});
  if (auto sent = session.run(rsync_session::way::send, std::move(*folder), data); !sent) return sent;
  return with_disk ? send_disk(data, *disk, features, session.moved) : outcome<void>{};
}

outcome<void> send_subvolume_list(message_channel& data, volume_streams& streams,
                                  const std::vector<sent_volume>& volumes) {
  auto list = nlohmann::json::array();
  for (auto& each : volumes) {
    auto uuid = TRY(streams.id_of(each.volume));
    list.push_back({{"path", "/"}, {"snapshot", each.snapshot}, {"readonly", !each.snapshot.empty()}, {"uuid", uuid}});
  }
  if (data.send(dump_json(nlohmann::json{{"subvolumes", list}})) && data.end_part()) return {};
  return fail(fault::backend_failed, "The other server has closed the connection");
}

bool is_wanted(const transfer_header& answer, const std::string& name) {
  return !(answer.refresh || answer.shares_disk) ||
         std::find(answer.snapshot_names.begin(), answer.snapshot_names.end(), name) != answer.snapshot_names.end();
}

// The ZFS snapshots that the target of a refresh has already.
outcome<snapshot_guids> exchange_guids(message_channel& data, volume_streams& streams,
                                       const std::vector<sent_volume>& volumes, bool refresh) {
  snapshot_guids ours;
  for (auto& each : volumes)
    if (!each.snapshot.empty()) ours.emplace_back(each.snapshot, TRY(streams.id_of(each.volume)));
  TRY(send_guids(data, ours));
  auto theirs = refresh ? TRY(receive_guids(data)) : snapshot_guids{};
  std::erase_if(ours, [&](auto& one) {
    return std::ranges::count(theirs, one.second, &snapshot_guids::value_type::second) == 0;
  });
  return ours;
}

struct stream_chain {
  std::vector<sent_volume> volumes;     // each is sent as its difference to the one before
  std::optional<sent_volume> base = {}; // of the first; the target has it
};

// Leaves out the snapshots that the target has.
outcome<stream_chain> chain_of_streams(const outgoing& what, const transfer_header& answer, message_channel& data) {
  auto volumes = TRY(volumes_for_streams(what)).volumes;
  if (volumes.empty()) return fail(fault::busy, "The volume has changed so that streams cannot hold it; try again");
  bool by_guids = answer.streams == "zfs";
  auto shared =
      by_guids ? TRY(exchange_guids(data, *what.driver->streams(), volumes, answer.refresh)) : snapshot_guids{};
  auto base = shared.empty() ? answer.base_snapshot : shared.back().first;
  stream_chain out;
  for (auto& each : volumes) {
    bool is_there = by_guids ? std::ranges::count(shared, each.snapshot, &snapshot_guids::value_type::first) > 0
                             : !is_wanted(answer, each.snapshot);
    if (each.snapshot.empty() || !is_there)
      out.volumes.push_back(std::move(each));
    else if (each.snapshot == base)
      out.base = std::move(each);
  }
  if (out.base || base.empty()) return out;
  return fail(fault::invalid, "The other server builds on a snapshot that was not offered");
}

outcome<void> send_streams(const outgoing& what, const transfer_header& answer, const stream_chain& chain,
                           message_channel& data, const transfer_progress& progress) {
  auto& streams = *what.driver->streams();
  if (answer.streams == "btrfs") TRY(send_subvolume_list(data, streams, chain.volumes));
  for (auto part : streams.parts_of(what.kind())) {
    const auto* base = chain.base ? &*chain.base : nullptr;
    for (auto& each : chain.volumes) {
      auto name = each.snapshot.empty() ? what.name : what.name + "/" + each.snapshot;
      stream_request stream{each.volume,   base ? &base->volume : nullptr, part,
                            each.snapshot, answer.compressed_streams,      base ? base->snapshot : ""};
      TRY(send_part(data, streams, stream, [&](uint64_t bytes) { progress(name, bytes); }));
      base = &each;
    }
  }
  return {};
}

outcome<void> send_by_rsync(const outgoing& what, const transfer_header& answer, const std::string& rsync,
                            message_channel& data, const send_report& report) {
  auto features = common(answer);
  auto& progress = report.progress;
  rsync_session session{rsync, features.options(), {}};
  session.manifest_acls = features.manifest_acls;
  session.manifest_ntacl = features.manifest_ntacl;
  bool has_disk = layout_of(what.kind()).has_disk;
  tree_sender trees{answer, data, report};
  for (auto& [offer, volume] : what.snapshots) {
    if (!is_wanted(answer, offer.name)) continue;
    session.moved = [&, name = what.name + "/" + offer.name](uint64_t bytes) { progress(name, bytes); };
    auto sent = has_disk ? send_machine_volume(what.kind(), what.driver->use(volume), session, features, true, data)
                         : trees.send(what.driver->use(volume), session, false);
    if (!sent) return sent;
  }
  session.moved = [&](uint64_t bytes) { progress(what.name, bytes); };
  if (answer.rounds && what.stops_late) return trees.send_in_rounds(TRY(what.driver->use(what.volume)), session);
  if (what.stops_late) TRY(report.stop());
  if (!has_disk) return send_container(what, trees, session);
  if (what.is_attached && answer.mirrors) return {};
  if (what.live()) session.on_vanished = [] { return outcome<void>{}; }; // its disk and memory follow in another way
  bool as_it_is = what.live() || what.is_attached || what.is_from_view || !what.driver->traits().snapshots;
  return send_machine_volume(what.kind(), as_it_is ? what.driver->use(what.volume) : what.driver->use_copy(what.volume),
                             session, features, !what.live(), data);
}

bool is_further_disk(const device_map::value_type& device) {
  return get(device.second, "type") == "disk" && !device_type_of(device.second).can_migrate(device.second);
}

// The target gets no disk that it could not name by the VM's configuration.
outcome<void> connect_disks(transfer_link& to, const outgoing& what, const std::vector<std::string>& devices,
                            send_options& into) {
  std::vector<unique_fd> ours;
  for (auto& device : devices) {
    auto at = what.devices.find(device);
    if (at == what.devices.end() || !is_further_disk(*at) || ours.size() == disk_streams_max)
      return fail(fault::invalid, "The other server asks for a disk that cannot be sent");
    auto ends = TRY(make_socket_pair());
    ours.push_back(std::move(ends.ours));
    into.disks.push_back({device, std::move(ends.theirs)});
  }
  to.join_disks(std::move(ours), {});
  return {};
}

outcome<std::vector<unique_fd>> open_shared_disks(const handover_terms& terms) {
  std::vector<unique_fd> out;
  out.reserve(terms.shared.size());
  for (const auto& [driver, volume] : terms.shared) {
    auto used = TRY(driver->use(volume));
    out.push_back(TRY(open_path(used.disk, O_RDONLY)));
  }
  return out;
}

/// The other server has the machine's QEMU waiting; then it gets all that makes it this one.
outcome<void> send_running(transfer_link& to, const outgoing& what, const transfer_header& answer, loop& on,
                           const send_report& report) {
  auto waits = TRY(to.control().receive(start_time));
  TRY(decode_verdict(waits.data));
  report.terms.awaits_stop = answer.awaits_stop;
  send_options more{.progress = report.memory,
                    .paused = report.paused,
                    .shares_disks = !report.terms.shared.empty(),
                    .bandwidth = what.bandwidth};
  for (auto& [name, device] : what.devices)
    if (is_root(device)) more.root = answer.shares_disk ? "" : name;
  if (answer.mirrors) TRY(connect_disks(to, what, disks_in_verdict(waits.data), more));
  auto disk = TRY(make_socket_pair());
  auto memory = TRY(make_socket_pair());
  to.join(on, answer.shares_disk ? unique_fd{} : std::move(disk.ours), std::move(memory.ours), true);
  auto shared = TRY(open_shared_disks(report.terms));
  auto moved = [&](uint64_t bytes) { report.progress(what.name, bytes); };
  TRY(machine_states::of(*what.runner)
          ->send(instance_key(what.project, what.name), std::move(disk.theirs), std::move(memory.theirs), moved, more));
  for (const auto& one : shared) // with io.cache=unsafe, QEMU does not
    if (::fsync(one.get()) != 0) return fail_errno(errno, "Cannot sync a disk of the VM");
  if (shared.empty() || to.accept()) return {};
  return fail(fault::backend_failed, "The other server has closed the connection");
}

/// Who has sent a running machine has it stand still until he knows.
outcome<void> await_verdict(transfer_link& to, const outgoing& what) {
  auto said = to.control().receive(what.live() ? take_time : verdict_time);
  auto verdict = said ? decode_verdict(said->data) : tl::unexpected{said.error()};
  if (verdict || !what.live() || what.departs) return verdict;
  if (auto awake = what.runner->unfreeze(instance_key(what.project, what.name)); !awake)
    return fail(awake.error().code, verdict.error().message + "; on this server: " + awake.error().message);
  return verdict;
}

// LXD and older releases do not say why they decline streams.
std::string fallback_of(const transfer_header& offer, const transfer_header& answer) {
  if (offer.streams.empty()) return offer.fallback;
  bool is_unexplained = answer.streams.empty() && answer.fallback.empty();
  return is_unexplained ? "The target has not accepted " + offer.streams + " streams" : answer.fallback;
}

// An older release skips Samba's ACLs in a btrfs stream without a word.
outcome<void> check_keeps_ntacl(const outgoing& what, const transfer_header& answer, const std::string& rsync) {
  if (answer.streams != "btrfs" || !answer.confirmed || answer.features.manifest_ntacl ||
      layout_of(what.kind()).has_disk)
    return {};
  std::vector volumes{what.volume};
  for (auto& [offer, volume] : what.snapshots)
    if (is_wanted(answer, offer.name)) volumes.push_back(volume);
  for (auto& id : volumes) {
    auto volume = TRY(what.driver->use(id));
    if (TRY(rsync_session{rsync}.has_ntacl(TRY(open_volume_mount(volume)))))
      return fail(fault::unsupported, "The other server would lose Samba's ACLs (security.NTACL); upgrade it first");
  }
  return {};
}

/// The offer, the snapshots and the volume itself. Returns the answer to the offer.
outcome<transfer_header> send_volumes(transfer_link& to, const outgoing& what, const std::string& rsync,
                                      const send_report& report) {
  auto& control = to.control();
  auto offer = TRY(offer_of(what));
  auto encoded = encode(offer);
  TRY(check_description_fits(encoded));
  if (!control.send(std::move(encoded)))
    return fail(fault::backend_failed, "The other server has closed the connection");
  auto reply = control.receive(header_time);
  if (!reply) return tl::unexpected{reply.error()};
  auto answer = decode_header(reply->data);
  if (!answer) return tl::unexpected{answer.error()};
  bool by_streams = !offer.streams.empty() && answer->streams == offer.streams &&
                    (!answer->refresh || offer.streams == "zfs" || !answer->base_snapshot.empty());
  if (!by_streams && (!answer->streams.empty() || !(offer.by_disk ? answer->by_disk : answer->by_rsync)))
    return fail(fault::unsupported, "The other server does not support rsync");
  if (what.live() && !answer->mirrors && std::ranges::any_of(what.devices, is_further_disk))
    return fail(fault::unsupported, "The other server cannot receive a running VM that has more disks than its root "
                                    "disk; upgrade it, or stop the VM");
  TRY(check_keeps_ntacl(what, *answer, rsync));
  answer->fallback = fallback_of(offer, *answer);
  report.agreed(*answer);
  if (answer->shares_disk) report.terms.shared.emplace_back(what.driver, what.volume);
  if (answer->moves || answer->refresh) TRY(report.moves(answer->refresh, answer->instance));
  if (bool may_be_lxd = !answer->confirmed;
      may_be_lxd && (what.volume.kind == "containers" || what.volume.kind == "virtual-machines"))
    TRY(what.driver->use(what.volume).and_then([](auto&& volume) { return link_tpm_states(volume.written()); }));
  if (what.custom && !answer->confirmed && offer.idmap != "[]") report.idmap_lost(offer.idmap);
  if (answer->index_version > 0)
    if (auto sent = send_index(to.data(), index_of(what, offer)); !sent) return tl::unexpected{sent.error()};
  // The copy is taken only now, after a move has paused the instance.
  auto chain = by_streams ? TRY(chain_of_streams(what, *answer, to.data())) : stream_chain{};
  auto sent = to.data().with_compression(answer->compresses.value_or(false), [&] {
    return by_streams ? send_streams(what, *answer, std::exchange(chain, {}), to.data(), report.progress)
                      : send_by_rsync(what, *answer, rsync, to.data(), report);
  });
  if (sent && answer->confirmed && !to.accept())
    return fail(fault::backend_failed, "The other server has closed the connection");
  return sent.and_then([&] { return answer; });
}

outcome<void> send_attached_volume(transfer_link& to, const outgoing& volume, const std::string& rsync,
                                   const send_report& report) {
  auto description = volume.custom->read([](schema::VolumeSpec::Reader is) {
    return nlohmann::json{{"description", text(is.getDescription())},
                          {"content_type", text(is.getContentType())},
                          {"config", to_map(is.getConfig())}};
  });
  if (!to.data().send(dump_json(description)) || !to.data().end_part())
    return fail(fault::backend_failed, "The other server has closed the connection");
  return send_volumes(to, volume, rsync, report).map([](auto&&) {});
}

} // namespace

outcome<void> send_instance(transfer_link& to, const outgoing& what, const std::string& rsync, loop& on,
                            const send_report& report) {
  auto sent = send_volumes(to, what, rsync, report).and_then([&](const transfer_header& answer) -> outcome<void> {
    if (!what.live()) return {};
    for (auto& device : answer.volumes) TRY(send_attached_volume(to, TRY(what.volume_of(device)), rsync, report));
    if (!report.terms.shared.empty() && !what.departs)
      return fail(fault::invalid, "Only a cluster member can take over a disk");
    return send_running(to, what, answer, on, report);
  });
  report.all_read();
  return sent ? await_verdict(to, what) : sent;
}

} // namespace troupe
