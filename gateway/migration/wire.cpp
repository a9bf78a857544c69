#include "gateway/migration/wire.hpp"

#include "messages/far_time.hpp"
#include "messages/json_text.hpp"
#include "messages/time.hpp"
#include "migration.pb.h"

#include <algorithm>
#include <nlohmann/json.hpp>

namespace troupe {
namespace {

constexpr size_t peer_message_max = 500;
constexpr std::string_view btrfs = "btrfs", zfs = "zfs", rbd = "rbd";
constexpr int no_processes = 2, machine_state = 3; // what comes along of what runs

int64_t ns_of(int64_t seconds) { return seconds <= 0 || seconds > last_second ? 0 : time_of_seconds(seconds); }

template <class List>
config_map map_of(const List& pairs) {
  config_map out;
  for (auto& each : pairs) out.insert_or_assign(each.key(), each.value());
  return out;
}

template <class List>
void fill_pairs(List* into, const config_map& from) {
  for (auto& [key, value] : from) {
    auto* pair = into->Add();
    pair->set_key(key);
    pair->set_value(value);
  }
}

void fill_offer(wire::SnapshotOffer& into, const offered_snapshot& from) {
  into.set_name(from.name);
  fill_pairs(into.mutable_config(), from.config);
  for (auto& profile : from.profiles) into.add_profiles(profile);
  into.set_ephemeral(from.ephemeral);
  for (auto& [name, device] : from.devices) {
    auto* one = into.add_devices();
    one->set_name(name);
    fill_pairs(one->mutable_config(), device);
  }
  into.set_architecture(from.architecture);
  into.set_stateful(from.stateful);
  into.set_created(seconds_of_time(from.created_at));
  if (from.created_at > 0) into.set_created_fraction(static_cast<uint32_t>(from.created_at % second_ns));
  into.set_last_used(seconds_of_time(from.last_used_at));
  if (from.expires_at > 0) into.set_expires(seconds_of_time(from.expires_at));
}

offered_snapshot read_offer(const wire::SnapshotOffer& from) {
  offered_snapshot out;
  out.name = from.name();
  out.config = map_of(from.config());
  out.profiles.assign(from.profiles().begin(), from.profiles().end());
  out.ephemeral = from.ephemeral();
  out.stateful = from.stateful();
  for (auto& device : from.devices()) {
    auto& into = out.devices[device.name()];
    for (auto& [key, value] : map_of(device.config())) into.insert_or_assign(key, value);
  }
  out.created_at = ns_of(from.created());
  if (out.created_at > 0 && from.created() < far_start_seconds) out.created_at += from.created_fraction() % second_ns;
  out.last_used_at = ns_of(from.last_used());
  out.expires_at = ns_of(from.expires());
  return out;
}

// The fields are signed, and IDs are not.
void fill_idmap(wire::Header& into, const std::string& idmap) {
  for (auto& range : parse_json(idmap)) {
    auto* added = into.add_idmap();
    added->set_isuid(range["Isuid"]);
    added->set_isgid(range["Isgid"]);
    added->set_hostid(static_cast<int32_t>(range["Hostid"].get<uint32_t>()));
    added->set_nsid(static_cast<int32_t>(range["Nsid"].get<uint32_t>()));
    added->set_maprange(static_cast<int32_t>(range["Maprange"].get<uint32_t>()));
  }
}

std::string read_idmap(const wire::Header& from) {
  auto out = nlohmann::json::array();
  for (auto& range : from.idmap())
    out.push_back({{"Isuid", range.isuid()},
                   {"Isgid", range.isgid()},
                   {"Hostid", static_cast<uint32_t>(range.hostid())},
                   {"Nsid", static_cast<uint32_t>(range.nsid())},
                   {"Maprange", static_cast<uint32_t>(range.maprange())}});
  return dump_json(out);
}

/// Their words go into our records and logs.
std::string harmless(std::string_view text) {
  std::string out{text.substr(0, peer_message_max)};
  std::replace_if(
      out.begin(), out.end(), [](unsigned char c) { return c < 0x20 || c >= 0x7f; }, '?');
  return out;
}

} // namespace

std::vector<std::string> rsync_features::options() const {
  std::vector<std::string> out;
  if (xattrs) out.insert(out.end(), {"--xattrs", "--filter=-x security.selinux"});
  if (remove) out.push_back("--delete");
  if (compress) out.insert(out.end(), {"--compress", "--compress-level=2"});
  if (links_and_acls) out.insert(out.end(), {"--hard-links", "--acls"});
  return out;
}

std::string encode(const transfer_header& header) {
  wire::Header out;
  out.set_transport(header.streams == btrfs ? wire::BTRFS
                    : header.streams == zfs ? wire::ZFS
                    : header.streams == rbd ? wire::RBD
                    : header.by_disk        ? wire::BLOCK_AND_RSYNC
                                            : wire::RSYNC);
  if (header.disk_size > 0) out.set_disk_size(static_cast<int64_t>(header.disk_size));
  if (!header.machine.empty()) {
    out.set_processes(machine_state);
    out.set_machine(header.machine);
  }
  if (header.streams == btrfs) {
    auto* features = out.mutable_btrfs();
    features->set_header(true);
    features->set_subvolumes(true);
  }
  if (header.streams == zfs) {
    out.mutable_zfs()->set_compress(header.compressed_streams);
    out.mutable_zfs()->set_header(true);
  }
  fill_idmap(out, header.idmap);
  for (auto& name : header.snapshot_names) out.add_snapshot_names(name);
  for (auto& each : header.snapshots) fill_offer(*out.add_snapshots(), each);
  out.set_predump(false);
  auto* rsync = out.mutable_rsync();
  rsync->set_xattrs(header.features.xattrs);
  rsync->set_delete_(header.features.remove);
  rsync->set_compress(header.features.compress);
  rsync->set_bidirectional(true);
  rsync->set_links_and_acls(header.features.links_and_acls);
  rsync->set_sparse_disk(header.features.sparse_disk);
  rsync->set_disk_changes(header.features.disk_changes);
  rsync->set_manifest_acls(header.features.manifest_acls);
  rsync->set_manifest_ntacl(header.features.manifest_ntacl);
  out.set_refresh(header.refresh);
  if (header.confirmed) out.set_confirmed(true);
  if (header.moves) out.set_moves(true);
  if (header.instance != 0) out.set_instance(header.instance);
  if (header.rounds) out.set_rounds(true);
  if (header.mirrors) out.set_mirrors(true);
  if (header.awaits_stop) out.set_awaits_stop(true);
  if (header.shares_disk) out.set_shares_disk(true);
  if (!header.fallback.empty()) out.set_fallback(header.fallback);
  if (!header.source.empty()) out.set_source(header.source);
  if (header.resumes) out.set_resumes(true);
  if (header.compresses) out.set_compresses(*header.compresses);
  for (auto& id : header.stream_ids) out.add_stream_ids(id);
  if (!header.base_snapshot.empty()) out.set_base_snapshot(header.base_snapshot);
  for (auto& device : header.volumes) out.add_volumes(device);
  out.set_index_version(header.index_version);
  return out.SerializeAsString();
}

outcome<transfer_header> decode_header(std::string_view bytes) {
  // A refusal can come in place of a header, and would parse as one. No header has a text as its second field.
  if (wire::Verdict refusal; refusal.ParseFromArray(bytes.data(), static_cast<int>(bytes.size())) &&
                             !refusal.success() && refusal.has_message())
    return tl::unexpected{decode_verdict(bytes).error()};
  wire::Header in;
  if (!in.ParseFromArray(bytes.data(), static_cast<int>(bytes.size())))
    return fail(fault::invalid, "The other server's offer cannot be parsed");
  transfer_header out;
  if (in.processes() == machine_state && in.has_machine())
    out.machine = in.machine();
  else if (in.has_processes() && in.processes() != no_processes)
    return fail(fault::unsupported, "Live migration of containers is not supported; use --stateless");
  out.by_disk = in.transport() == wire::BLOCK_AND_RSYNC;
  out.has_other_streams =
      in.transport() == wire::ZFS || in.transport() == wire::RBD || in.transport() == wire::RBD_AND_RSYNC;
  out.disk_size = in.disk_size() > 0 ? static_cast<uint64_t>(in.disk_size()) : 0;
  out.by_rsync = in.transport() == wire::RSYNC || in.has_rsync();
  if (in.transport() == wire::BTRFS && in.btrfs().header() && in.btrfs().subvolumes()) out.streams = btrfs;
  if (in.transport() == wire::ZFS && in.zfs().header()) out.streams = zfs;
  if (in.transport() == wire::RBD) out.streams = rbd;
  out.compressed_streams = in.zfs().compress();
  out.features_named = in.has_rsync() && in.rsync().bidirectional();
  out.features = {in.rsync().xattrs(),         in.rsync().delete_(),       in.rsync().compress(),
                  in.rsync().links_and_acls(), in.rsync().sparse_disk(),   in.rsync().disk_changes(),
                  in.rsync().manifest_acls(),  in.rsync().manifest_ntacl()};
  out.snapshot_names.assign(in.snapshot_names().begin(), in.snapshot_names().end());
  for (auto& each : in.snapshots()) out.snapshots.push_back(read_offer(each));
  out.refresh = in.refresh();
  out.confirmed = in.confirmed();
  out.moves = in.moves();
  out.instance = in.instance();
  out.rounds = in.rounds();
  out.mirrors = in.mirrors();
  out.awaits_stop = in.awaits_stop();
  out.shares_disk = in.shares_disk();
  out.fallback = harmless(in.fallback());
  out.source = in.source();
  out.resumes = in.resumes();
  if (in.has_compresses()) out.compresses = in.compresses();
  out.stream_ids.assign(in.stream_ids().begin(), in.stream_ids().end());
  out.base_snapshot = in.base_snapshot();
  out.volumes.assign(in.volumes().begin(), in.volumes().end());
  out.idmap = read_idmap(in);
  out.index_version = in.index_version();
  return out;
}

rsync_features common(const transfer_header& theirs) {
  // With a disk, LXD 5.0 runs rsync without any feature, whatever it offers. Others follow the answer.
  bool has_disk = theirs.by_disk || theirs.disk_size > 0, is_troupe = theirs.confirmed || theirs.features.sparse_disk;
  if (has_disk && !is_troupe) return {false, false, false, false, false, false, false, false};
  if (!theirs.features_named) return {true, true, true, false, false, false, false, false};
  rsync_features ours;
  return {ours.xattrs && theirs.features.xattrs,
          ours.remove && theirs.features.remove,
          ours.compress && theirs.features.compress,
          ours.links_and_acls && theirs.features.links_and_acls,
          ours.sparse_disk && theirs.features.sparse_disk,
          ours.disk_changes && theirs.features.disk_changes,
          ours.manifest_acls && theirs.features.manifest_acls,
          ours.manifest_ntacl && theirs.features.manifest_ntacl && theirs.confirmed};
}

std::string encode_verdict(const std::optional<error>& why, const std::vector<std::string>& disks) {
  wire::Verdict out;
  for (auto& device : disks) out.add_disks(device);
  out.set_success(!why);
  out.set_message(why ? why->message : "");
  return out.SerializeAsString();
}

std::vector<std::string> disks_in_verdict(std::string_view bytes) {
  wire::Verdict in;
  if (!in.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) return {};
  return {in.disks().begin(), in.disks().end()};
}

outcome<void> decode_verdict(std::string_view bytes) {
  wire::Verdict in;
  if (!in.ParseFromArray(bytes.data(), static_cast<int>(bytes.size())))
    return fail(fault::backend_failed, "The other server's result cannot be parsed");
  if (in.success()) return {};
  return fail(fault::backend_failed, "The other server reports: " + harmless(in.message()));
}

} // namespace troupe
