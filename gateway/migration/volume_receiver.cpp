#include "gateway/migration/volume_receiver.hpp"

#include "actors/instances/plans/migrating_disks.hpp"
#include "actors/storage/volume_options.hpp"
#include "backends/storage/ids/disk_ids.hpp"
#include "backends/storage/pool_layout.hpp"
#include "backends/storage/root_disk.hpp"
#include "backends/transfer/received_volume.hpp"
#include "gateway/migration/disk_session.hpp"
#include "gateway/migration/rounds.hpp"
#include "gateway/migration/stream_session.hpp"
#include "messages/json_read.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"
#include "runtime/base/size.hpp"
#include "runtime/base/uuid.hpp"

#include <nlohmann/json.hpp>

namespace troupe {
namespace {

constexpr size_t index_bytes_max = 16 << 20, stream_id_bytes_max = 128;
constexpr uint64_t stream_bytes_max = uint64_t{1} << 44; // the disk is the limit, as with rsync
constexpr uint64_t lxd_disk_unit = 8192;                 // LXD rounds the size of a disk up to this
constexpr uint64_t disk_rounding_max = 4 << 20;          // and LVM to an extent
constexpr uint64_t kept_bytes_min = 4 << 20;             // less is simply sent again after a cut
// A sender that does not confirm still reports its failure. Older releases of Troupe wait two seconds before they do.
constexpr std::chrono::seconds objection_time{5};

// Which streams follow: one for each snapshot and one for the instance, and none of subvolumes inside.
outcome<void> receive_list(message_channel& data, size_t streams) {
  auto said = data.receive_part(header_time, index_bytes_max);
  if (!said) return tl::unexpected{said.error()};
  auto json = parse_json_text(*said);
  if (!json || !json->is_object() || !json->contains("subvolumes") || !(*json)["subvolumes"].is_array())
    return fail(fault::invalid, "The other server's list of subvolumes cannot be parsed");
  auto& list = (*json)["subvolumes"];
  for (auto& each : list)
    if (!each.is_object() || each.value("path", nlohmann::json{}) != "/")
      return fail(fault::unsupported, "The other server sends nested subvolumes, which are not supported");
  if (list.size() == streams) return {};
  return fail(fault::invalid, "The other server sends different subvolumes than it offered");
}

/// Fails if a sender that does not confirm reports a failure, or leaves, within that time.
outcome<void> await_objection(message_channel& control, std::chrono::milliseconds within) {
  auto said = control.receive(within);
  if (said) return decode_verdict(said->data);
  return said.error().code == fault::timed_out ? outcome<void>{} : tl::unexpected{said.error()};
}

/// Success if the sender has sent everything, as far as the protocol tells.
outcome<void> await_confirmation(message_channel& control, bool confirmed) {
  if (!confirmed) return await_objection(control, {});
  return control.receive(silence_max).and_then([](auto&& said) { return decode_verdict(said.data); });
}

outcome<void> check_disk_fits(uint64_t disk, uint64_t size) {
  if (disk <= size || disk - size < disk_rounding_max) return {};
  return fail(fault::too_large, "The disk has " + size_text(disk) + ", which is more than the volume's size");
}

tl::unexpected<error> sender_has_left() {
  return fail(fault::backend_failed, "The other server has closed the connection");
}

} // namespace

volume_receiver::volume_receiver(transfer_link& from, const volume_work& at, saga_step step,
                                 const receive_context& context, const principal& who)
    : from_{from}, at_{at}, step_{std::move(step)}, context_{context}, who_{who},
      volume_{volume_named(get(step_.args, "volume"))}, kind_{kind_of_volume(volume_, false)},
      may_stream_{is_true(get(step_.args, "same")) || may_supply_streams(who, at.driver.traits())},
      is_refresh_{step_.args.contains("base")}, is_live_{is_true(get(step_.args, "live"))},
      is_mirrored_{is_live_ || is_true(get(step_.args, "mirrored"))} {}

outcome<void> volume_receiver::check_offer() const {
  bool has_disk = offer_.disk_size > 0 || offer_.by_disk;
  if (layout_of(kind_).has_disk != has_disk && offer_.streams.empty() && !offer_.has_other_streams)
    return fail(fault::invalid, "The other server sends a different type of instance or volume than was requested");
  if (kind_ == backup_kind::disk) TRY(check_disk_fits(offer_.disk_size, volume_request_of(step_).size));
  if (is_live_ == offer_.machine.empty())
    return fail(fault::invalid, "The other server's virtual machine has stopped or started in the meantime");
  if (offer_.snapshot_names.size() != offer_.snapshots.size())
    return fail(fault::unsupported,
                "The other server sends only the names of its snapshots, without their configuration");
  if (!offer_.snapshots.empty() && get(step_.args, "snapshots").empty())
    return fail(fault::invalid, "The other server sends snapshots that were not requested");
  for (size_t i = 0; i < offer_.snapshots.size(); ++i)
    if (offer_.snapshots[i].name != offer_.snapshot_names[i])
      return fail(fault::invalid, "The other server's two lists of snapshots differ");
  return {};
}

// Equal names and dates do not prove that two snapshots have the same content, which a stream relies on.
std::string volume_receiver::newest_exact_copy() const {
  if (!is_refresh_ || offer_.streams.empty() || offer_.streams != at_.driver.traits().streams) return {};
  for (auto name = offer_.snapshot_names.rbegin(); name != offer_.snapshot_names.rend(); ++name) {
    auto id = get(stream_ids_, *name);
    if (!id.empty() && kept_.contains(*name) && at_.driver.streams()->origin_of(kept_.at(*name)) == id) return *name;
  }
  return {};
}

// Why the offered streams cannot be accepted; empty if they can.
std::string volume_receiver::obstacle_to_streams() const {
  auto& streams = offer_.streams;
  if (streams != at_.driver.traits().streams) return "The target's storage pool cannot receive " + streams + " streams";
  if (!may_stream_) return "Only an administrator of the target may send " + streams + " streams";
  // ZFS compares GUIDs after the answer, and sends everything if none is shared.
  bool can_refresh = (streams == "zfs" || !base_snapshot_.empty()) && step_.args.contains("snapshots") &&
                     !is_true(get(step_.args, "same"));
  return is_refresh_ && !can_refresh ? "The two servers have no snapshot in common that streams can build on" : "";
}

// Only rsync and the digests of disks can verify the data of a cut transfer. Continuing ZFS streams or RBD diffs that
// way would cost the snapshots their descent, on which later streams rely.
outcome<void> volume_receiver::choose_transport() {
  base_snapshot_ = newest_exact_copy();
  fallback_ = offer_.streams.empty() ? offer_.fallback : obstacle_to_streams();
  by_streams_ = !offer_.streams.empty() && fallback_.empty();
  bool may_resume = offer_.confirmed && common(offer_).disk_changes && !is_mirrored_ &&
                    !is_true(get(step_.args, "same")) && (!by_streams_ || offer_.streams == "btrfs");
  if (may_resume) resumable_ = TRY(resumable_transfer::begin(context_.partials, at_, step_, who_, offer_.source));
  resumes_ = resumable_ && resumable_->has_data();
  if (resumes_ && std::exchange(by_streams_, false)) fallback_ = "Streams cannot resume a cut transfer";
  if (!by_streams_ && !offer_.by_rsync && !offer_.by_disk)
    return fail(fault::unsupported, "The other server does not support rsync");
  if (is_refresh_ && !by_streams_) base_ = volume_named(get(step_.args, "base"));
  if (by_streams_ && !base_snapshot_.empty()) base_ = kept_.at(base_snapshot_);
  return {};
}

outcome<transfer_header> volume_receiver::read_offer() {
  offer_ = TRY(decode_header(TRY(from_.control().receive(header_time)).data));
  if (step_.args.contains("disk_holder")) {
    offer_.snapshots.clear();
    offer_.snapshot_names.clear();
  }
  TRY(check_offer());
  for (size_t i = 0; i < std::min(offer_.stream_ids.size(), offer_.snapshot_names.size()); ++i)
    if (offer_.stream_ids[i].size() <= stream_id_bytes_max)
      stream_ids_[offer_.snapshot_names[i]] = offer_.stream_ids[i];
  idmaps_[""] = get(step_.args, "idmap", offer_.idmap);
  for (auto& each : offer_.snapshots) {
    idmaps_[each.name] = get(each.config, idmap_key(kind_), layout_of(kind_).is_instance ? offer_.idmap : "[]");
    each.config.erase(idmap_key(kind_));
  }
  for (auto& entry : idmaps_) TRY(parse_idmap_json(entry.second));
  return offer_;
}

outcome<nlohmann::json> volume_receiver::answer(const std::vector<std::string>& wanted,
                                                std::map<std::string, volume_id> kept, uint64_t instance) {
  kept_ = std::move(kept);
  TRY(choose_transport());
  transfer_header out;
  out.instance = instance;
  if (by_streams_) out.streams = offer_.streams;
  if (by_streams_) out.base_snapshot = base_snapshot_;
  out.fallback = fallback_;
  out.resumes = resumes_;
  out.compresses = compresses_ = offer_.compresses && (*offer_.compresses || wants_compression(at_.db.read()));
  out.compressed_streams = offer_.compressed_streams;
  out.by_disk = layout_of(kind_).has_disk;
  out.features = common(offer_);
  out.refresh = is_refresh_;
  out.confirmed = offer_.confirmed;
  out.moves = is_true(get(step_.args, "moves"));
  out.rounds = offer_.rounds && offer_.confirmed && kind_ == backup_kind::container;
  out.mirrors = is_mirrored_;
  out.awaits_stop = is_live_;
  out.shares_disk = step_.args.contains("disk_holder");
  for (auto& disk : following_disks(step_)) out.volumes.push_back(disk.first);
  out.index_version = std::min(offer_.index_version, index_version_max);
  out.snapshot_names = wanted;
  for (auto& name : wanted)
    std::ranges::copy_if(offer_.snapshots, std::back_inserter(out.snapshots),
                         [&](auto& one) { return one.name == name; });
  if (!from_.control().send(encode(out))) return sender_has_left();
  context_.agreed(out);
  if (offer_.index_version == 0) return nlohmann::json{};
  auto index = parse_json_text(TRY(from_.data().receive_part(header_time, index_bytes_max)));
  if (!index) return fail(fault::invalid, "The other server's index cannot be parsed");
  // LXD keeps the ID map of a custom volume in its config, which is more recent here than in the client's request.
  auto idmap = nlohmann::json::json_pointer{"/config/Volume/config"} / idmap_key(kind_);
  if (kind_ == backup_kind::volume && index->contains(idmap) && index->at(idmap).is_string())
    idmaps_[""] = index->at(idmap).get<std::string>();
  auto reply = dump_json(nlohmann::json{{"StatusCode", 200}, {"Error", ""}, {"Refresh", is_refresh_}});
  if (!from_.data().send(std::move(reply)) || !from_.data().end_part()) return sender_has_left();
  return std::move(*index);
}

// The streams build on the newest snapshot up to which both sides have the same ones.
outcome<std::optional<size_t>> volume_receiver::find_common() {
  if (!by_streams_ || offer_.streams != "zfs") return std::nullopt;
  auto theirs = TRY(receive_guids(from_.data()));
  if (!is_refresh_) return std::nullopt;
  if (!std::ranges::equal(theirs, offer_.snapshot_names, {}, &snapshot_guids::value_type::first))
    return fail(fault::invalid, "The other server's two lists of snapshots differ");
  snapshot_guids shared;
  for (auto& [name, guid] : theirs) {
    if (!kept_.contains(name)) break;
    auto ours = TRY(at_.driver.use(kept_.at(name)));
    if (TRY(at_.driver.streams()->id_of(ours)) != guid) break;
    shared.emplace_back(name, guid);
    base_ = kept_.at(name);
  }
  TRY(send_guids(from_.data(), shared));
  return shared.size();
}

void volume_receiver::note_bytes(const incoming_volume& volume, uint64_t bytes) {
  bytes_ += bytes;
  context_.progress(std::string{get(step_.args, "name")} + (volume.snapshot.empty() ? "" : '/' + volume.snapshot),
                    bytes);
}

bool volume_receiver::is_worth_keeping(const error& failure) const {
  return resumable_ && (resumes_ || bytes_ >= kept_bytes_min) && from_.is_cut(failure) && resumable_->has_room();
}

outcome<void> volume_receiver::receive_streams(const std::vector<incoming_volume>& volumes) {
  if (offer_.streams == "btrfs") TRY(receive_list(from_.data(), volumes.size()));
  auto& streams = *at_.driver.streams();
  auto keeps = [this](const error& failure) { return is_salvaged_ = is_worth_keeping(failure); };
  series_request request{kind_, stream_bytes_max, volume_request_of(step_).options, base_, keeps, base_snapshot_};
  for (auto& each : volumes)
    if (stream_ids_.contains(each.snapshot)) request.origins[each.id.name] = stream_ids_[each.snapshot];
  auto series = streams.receive(std::move(request));
  auto parts = streams.parts_of(kind_);
  for (auto part : parts)
    for (auto& each : volumes) {
      auto receive = [&](const volume_id& into) {
        auto done = receive_part_into(*series, part, into, each.idmap, from_.data(),
                                      [&](uint64_t bytes) { note_bytes(each, bytes); });
        if (resumable_ && (done || (is_salvaged_ && !at_.driver.maker_of(into).empty())))
          resumable_->note_arrival(each.snapshot, into);
        return done;
      };
      TRY(part == parts.back() && each.snapshot.empty() ? take_name(at_, each.id, receive) : receive(each.id));
    }
  return {};
}

// Equal size and time do not prove equal content. --checksum needs the sender's cooperation; --ignore-times does not,
// but writes every file again. With either, only the blocks that differ are sent.
outcome<void> volume_receiver::fill_tree(new_volume& into, rsync_session session, bool in_rounds) {
  std::vector<std::string> compare;
  if (base_ || resumes_) compare.emplace_back(offer_.confirmed ? "--checksum" : "--ignore-times");
  if (!in_rounds) session.options.insert(session.options.end(), compare.begin(), compare.end());
  if (resumable_) session.partial_dir = random_hex(16);
  auto tree = [&] { return open_directory(into.directory()); };
  auto done = in_rounds ? receive_rounds(into.directory(), session, compare, from_.data())
                        : session.run(rsync_session::way::receive, TRY(tree()), from_.data());
  if (done && offer_.confirmed) done = session.apply_manifest(TRY(tree()), from_.data());
  is_salvaged_ = !done && is_worth_keeping(done.error()) && session.salvage(TRY(tree()));
  return done;
}

// What is beside a VM's disk by rsync, and then the disk, unless that arrives while the VM runs.
outcome<void> volume_receiver::fill_with_disk(new_volume& into, const rsync_session& session, bool runs) {
  if (kind_ == backup_kind::machine)
    TRY(session.run(rsync_session::way::receive, TRY(open_directory(into.directory())), from_.data()));
  if (step_.args.contains("disk_holder")) return {};
  // LXD does not say how large a custom volume is. Its config does.
  auto size = offer_.disk_size > 0
                  ? offer_.disk_size
                  : (volume_request_of(step_).size + lxd_disk_unit - 1) / lxd_disk_unit * lxd_disk_unit;
  auto disk = TRY(into.create_disk(size));
  if (runs) return {};
  auto features = common(offer_);
  bool has_base =
      base_ && features.disk_changes && !at_.driver.maker_of(*base_).empty(); // a refresh repairs a lost disk
  auto base = has_base ? TRY(at_.driver.use(*base_)) : root_mount{};
  auto base_disk = base.disk.empty() ? unique_fd{} : TRY(open_disk_at_rest(base.disk, false));
  disk_receiver receiver{std::move(disk), std::move(base_disk)};
  auto done = receiver.receive(from_.data(), features, session.moved);
  is_salvaged_ = !done && is_worth_keeping(done.error()) && receiver.copy_rest();
  return done;
}

// An unfinished volume needs the checks too: a dir pool would take one without a rootfs for an overlay on any image.
outcome<void> volume_receiver::publish(new_volume& filled, const incoming_volume& volume) {
  if (kind_ != backup_kind::disk) TRY(settle_received(filled.directory(), kind_, volume.idmap));
  TRY(filled.publish());
  if (resumable_) resumable_->note_arrival(volume.snapshot, volume.id);
  base_ = volume.id;
  return {};
}

outcome<void> volume_receiver::receive_plain(const incoming_volume& volume) {
  // Only the sender knows whether files may vanish.
  auto on_vanished = [this] {
    return offer_.confirmed ? outcome<void>{} : await_objection(from_.control(), objection_time);
  };
  rsync_session session{context_.rsync, common(offer_).options(), [&](uint64_t bytes) { note_bytes(volume, bytes); },
                        on_vanished};
  session.manifest_acls = common(offer_).manifest_acls;
  session.manifest_ntacl = common(offer_).manifest_ntacl;
  if (auto kept = resumable_ ? resumable_->base_for(volume.snapshot) : std::nullopt) base_ = kept;
  bool has_disk = layout_of(kind_).has_disk, is_current = volume.snapshot.empty();
  auto request = volume_request_of(step_);
  request.is_vm = kind_ == backup_kind::machine;
  if (!has_disk) request.base = base_;
  request.disk_holder = get(step_.args, "disk_holder");
  auto begun = TRY(at_.driver.begin_volume(volume.id, request));
  if (!begun)
    return fail(fault::already_exists, "The volume " + volume.id.kind + '/' + volume.id.name + " already exists");
  bool in_rounds = is_current && offer_.rounds && offer_.confirmed && kind_ == backup_kind::container;
  auto filled =
      has_disk ? fill_with_disk(*begun, session, is_mirrored_ && is_current) : fill_tree(*begun, session, in_rounds);
  auto published = filled || is_salvaged_ ? publish(*begun, volume) : filled;
  return filled ? published : filled;
}

outcome<void> volume_receiver::apply_size() const {
  auto bytes = volume_request_of(step_).size;
  if (bytes == 0 || is_mirrored_) return {}; // the disk of a running VM grows at its next start
  if (kind_ == backup_kind::disk)
    if (auto has = TRY(root_disk_size(TRY(at_.driver.use(volume_)).disk)); has >= bytes)
      return check_disk_fits(has, bytes);
  auto used = layout_of(kind_).has_disk ? outcome<uint64_t>{0} : at_.driver.usage(volume_);
  if (used && *used > bytes)
    return fail(fault::too_large, std::string{"The received data does not fit into the "} +
                                      (layout_of(kind_).is_instance ? "root disk's" : "volume's") + " size");
  return at_.driver.limit_volume(volume_, bytes);
}

outcome<void> volume_receiver::receive_volumes(std::vector<incoming_volume> volumes) {
  if (by_streams_) return receive_streams(volumes);
  auto& current = volumes.back();
  for (size_t i = 0; i + 1 < volumes.size(); ++i) TRY(receive_plain(volumes[i]));
  return take_name(at_, volume_, [&](const volume_id& into) {
    current.id = into;
    return receive_plain(current);
  });
}

outcome<void> volume_receiver::receive(const std::vector<std::pair<std::string, volume_id>>& snapshots) {
  std::vector<incoming_volume> volumes;
  volumes.reserve(snapshots.size() + 1);
  for (auto& [name, id] : snapshots) volumes.push_back({name, id, idmaps_[name]});
  volumes.push_back({"", volume_, idmaps_[""]});
  auto done = from_.data().with_compression(compresses_, [&] { return receive_volumes(std::move(volumes)); });
  if (done) done = await_confirmation(from_.control(), offer_.confirmed);
  bool keeps = !done && is_worth_keeping(done.error());
  if (resumable_) keeps ? resumable_->keep() : resumable_->discard();
  if (keeps && resumable_->has_data()) context_.kept();
  return done ? apply_size() : done;
}

} // namespace troupe
