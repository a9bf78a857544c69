#include "actors/records/instance_records.hpp"
#include "gateway/migration/transfer.hpp"
#include "messages/json_read.hpp"

#include "actors/storage/volume_owner.hpp"
#include "backends/storage/pool_layout.hpp"
#include "backends/storage/root_disk.hpp"
#include "backends/storage/tree.hpp"
#include "backends/storage/volume_tree.hpp"
#include "backends/transfer/received_volume.hpp"
#include "gateway/migration/disk_session.hpp"
#include "gateway/migration/stream_session.hpp"
#include "runtime/base/size.hpp"

#include <fcntl.h>
#include <nlohmann/json.hpp>

namespace troupe {
namespace {

constexpr size_t index_bytes_max = 16 << 20;
constexpr uint64_t stream_bytes_max = uint64_t{1} << 44; // the disk is the limit, as with rsync
// A sender that does not confirm still reports its failure. Older releases of Troupe wait two seconds before they do.
constexpr std::chrono::seconds objection_time{5};

bool is_machine(const saga_step& step) { return get(step.args, "volume").starts_with("virtual-machines/"); }
bool is_live(const saga_step& step) { return get(step.args, "live") == "true"; }

outcome<void> check_offer(const transfer_header& offer, const saga_step& step) {
  bool has_disk = offer.disk_size > 0 || offer.by_disk;
  if (is_machine(step) != has_disk && offer.streams.empty())
    return fail(fault::invalid, "The other server sends a different instance type than was requested");
  if (!offer.by_rsync && offer.streams.empty())
    return fail(fault::unsupported, "The other server does not support rsync");
  if (is_live(step) == offer.machine.empty())
    return fail(fault::invalid, "The other server's virtual machine has stopped or started in the meantime");
  if (offer.shifted_ids)
    return fail(fault::unsupported,
                "The other server stores this container's files with shifted ids, which cannot be received");
  if (offer.snapshot_names.size() != offer.snapshots.size())
    return fail(fault::unsupported,
                "The other server sends only the names of its snapshots, without their configuration");
  if (!offer.snapshots.empty() && get(step.args, "snapshots").empty())
    return fail(fault::invalid, "The other server sends snapshots that were not requested");
  for (size_t i = 0; i < offer.snapshots.size(); ++i)
    if (offer.snapshots[i].name != offer.snapshot_names[i])
      return fail(fault::invalid, "The other server's two lists of snapshots differ");
  return {};
}

transfer_header answer_to(const transfer_header& offer, const rsync_features& features, bool by_streams, bool refresh,
                          bool machine, const std::vector<snapshot_record>& wanted) {
  transfer_header out;
  if (by_streams) out.streams = offer.streams;
  out.by_disk = machine;
  out.features = features;
  out.refresh = refresh;
  out.confirmed = offer.confirmed;
  out.index_version = std::min(offer.index_version, index_version_max);
  for (auto& each : wanted) {
    auto name = each.read([](auto s) { return text(s.getName()); });
    for (auto& one : offer.snapshots)
      if (one.name == name) out.snapshots.push_back(one);
    out.snapshot_names.push_back(std::move(name));
  }
  return out;
}

transfer_notes notes_in_index(const nlohmann::json& index) {
  transfer_notes out;
  auto config = index.find("config");
  if (config == index.end()) return out;
  if (auto volume = config->find("Volume"); volume != config->end()) out.own = notes_in(*volume);
  if (auto snapshots = config->find("VolumeSnapshots"); snapshots != config->end())
    out.snapshots = notes_by_name(*snapshots);
  return out;
}

outcome<transfer_notes> receive_index(message_channel& data, bool refresh) {
  auto sent = data.receive_part(header_time, index_bytes_max);
  if (!sent) return tl::unexpected{sent.error()};
  auto index = parse_json_text(*sent);
  if (!index) return fail(fault::invalid, "The other server's index cannot be parsed");
  auto answer = nlohmann::json{{"StatusCode", 200}, {"Error", ""}, {"Refresh", refresh}}.dump();
  if (data.send(std::move(answer)) && data.end_part()) return notes_in_index(*index);
  return fail(fault::backend_failed, "The other server has closed the connection");
}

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

/// A machine's volume: what is beside the disk by rsync, then the disk, unless that arrives while the machine runs.
/// Whole each time: its snapshots share nothing here.
class machine_stages {
public:
  machine_stages(message_channel& data, storage_driver& driver, rsync_session session, uint64_t disk_size, bool sparse)
      : data_{data}, driver_{driver}, session_{std::move(session)}, disk_size_{disk_size}, sparse_{sparse} {}

  outcome<void> receive(const volume_id& into, bool with_disk, std::function<void(uint64_t)> moved) {
    session_.moved = std::move(moved);
    bool came = false;
    auto done = driver_.fill_volume(into, [&](const std::string& directory) {
      came = true;
      return fill(directory, with_disk);
    });
    if (done && !came)
      return fail(fault::already_exists, "The volume " + into.kind + '/' + into.name + " already exists");
    return done;
  }

private:
  outcome<void> fill(const std::string& directory, bool with_disk) {
    auto tree = open_directory(directory), volume = open_directory(directory);
    if (!tree) return tl::unexpected{tree.error()};
    if (!volume) return tl::unexpected{volume.error()};
    if (auto came = session_.run(rsync_session::way::receive, std::move(*tree), data_); !came) return came;
    auto disk = make_root_disk(volume->get());
    if (!disk) return tl::unexpected{disk.error()};
    if (ftruncate(disk->get(), static_cast<off_t>(disk_size_)) != 0)
      return fail_errno(errno, "Cannot create a disk of " + std::to_string(disk_size_) + " bytes");
    if (with_disk)
      if (auto came = receive_disk(data_, *disk, sparse_, session_.moved); !came) return came;
    auto settled = settle_received(directory, true);
    return settled ? outcome<void>{} : tl::unexpected{settled.error()};
  }

  message_channel& data_;
  storage_driver& driver_;
  rsync_session session_;
  const uint64_t disk_size_;
  const bool sparse_;
};

/// The stages one after the other, each a later state of the one before.
class stages {
public:
  stages(message_channel& data, storage_driver& driver, rsync_session session, std::optional<volume_id> base,
         bool confirmed)
      : data_{data}, driver_{driver}, session_{std::move(session)}, base_{std::move(base)}, confirmed_{confirmed} {}

  outcome<void> receive(const volume_id& into, std::function<void(uint64_t)> moved) {
    session_.moved = std::move(moved);
    bool came = false;
    auto done = driver_.fill_volume(into, [&](const std::string& directory) {
      came = true;
      return fill(directory);
    });
    if (done && !came)
      return fail(fault::already_exists, "The volume " + into.kind + '/' + into.name + " already exists");
    base_ = into;
    return done;
  }

private:
  outcome<void> fill(const std::string& directory) {
    if (base_) {
      auto root = driver_.use(*base_);
      if (!root) return tl::unexpected{root.error()};
      auto from = open_volume_tree(*root);
      if (!from) return tl::unexpected{from.error()};
      auto copied = copy_tree("/proc/self/fd/" + std::to_string(from->get()) + "/.", directory);
      if (!copied) return copied;
    }
    // Equal size and time do not prove equal content. --checksum needs the sender's cooperation; --ignore-times does
    // not, but writes every file again. With either, only the blocks that differ are sent.
    auto session = session_;
    if (base_) session.options.emplace_back(confirmed_ ? "--checksum" : "--ignore-times");
    auto came = open_directory(directory).and_then(
        [&](unique_fd&& tree) { return session.run(rsync_session::way::receive, std::move(tree), data_); });
    if (came && confirmed_)
      came = open_directory(directory).and_then(
          [&](unique_fd&& tree) { return session.apply_manifest(std::move(tree), data_); });
    if (!came) return came;
    auto settled = settle_received(directory); // LXD's own description of it is not ours
    return settled ? outcome<void>{} : tl::unexpected{settled.error()};
  }

  message_channel& data_;
  storage_driver& driver_;
  rsync_session session_;
  std::optional<volume_id> base_;
  const bool confirmed_;
};

outcome<void> limit(storage_driver& driver, const volume_id& volume, const saga_step& step) {
  auto size = get(step.args, "size");
  if (size.empty()) return {};
  auto bytes = parse_size(size);
  if (!bytes) return tl::unexpected{bytes.error()};
  auto used = driver.usage(volume);
  if (used && *used > *bytes) return fail(fault::too_large, "The received data does not fit into the root disk's size");
  return driver.limit_volume(volume, *bytes);
}

} // namespace

outcome<received> receive_instance(transfer_link& from, store& db, storage_driver& driver, const step_act& act,
                                   const std::string& rsync, const transfer_progress& progress) {
  auto step = act.step();
  auto said = from.control().receive(header_time);
  if (!said) return tl::unexpected{said.error()};
  auto offer = decode_header(said->data);
  if (!offer) return tl::unexpected{offer.error()};
  if (auto good = check_offer(*offer, step); !good) return tl::unexpected{good.error()};
  auto taken = judge_offer(db.read(), step, offer->snapshots);
  if (!taken) return tl::unexpected{taken.error()};
  auto base = get(step.args, "base");
  bool refresh = !base.empty();
  auto features = common(*offer);
  // A refreshed volume is a later state of what is here, which need not be what the other server's stream builds on.
  bool by_streams = !offer->streams.empty() && driver.traits().streams == offer->streams && !refresh;
  bool machine = is_machine(step), live = is_live(step);
  if (!by_streams && !offer->by_rsync) return fail(fault::unsupported, "The other server does not support rsync");
  auto answer = answer_to(*offer, features, by_streams, refresh, machine, *taken);
  answer.moves = is_true(get(step.args, "moves"));
  if (!from.control().send(encode(answer)))
    return fail(fault::backend_failed, "The other server has closed the connection");
  auto notes = offer->index_version > 0 ? receive_index(from.data(), refresh) : transfer_notes{};
  if (!notes) return tl::unexpected{notes.error()};
  if (!is_true(get(step.args, "same"))) // within a cluster the records are here already
    for (auto& each : *taken)
      each = with_notes(each, notes->snapshots[each.read([](auto s) { return text(s.getName()); })]);

  std::string name{get(step.args, "name")};
  if (by_streams)
    if (auto listed = receive_list(from.data(), taken->size() + 1); !listed) return tl::unexpected{listed.error()};
  auto series = by_streams ? driver.streams()->receive(stream_bytes_max, machine) : nullptr;
  bool confirmed = offer->confirmed;
  // Only the sender knows whether files may vanish.
  auto on_vanished = [&] { return confirmed ? outcome<void>{} : await_objection(from.control(), objection_time); };
  rsync_session session{rsync, features.options(), {}, on_vanished};
  stages by_rsync{from.data(), driver, session, refresh ? std::optional{volume_named(base)} : std::nullopt, confirmed};
  machine_stages by_disk{from.data(), driver, session, offer->disk_size, features.sparse_disk};
  auto receive = [&](const volume_id& into, const std::string& part, bool runs = false) {
    auto moved = [&progress, part](uint64_t bytes) { progress(part, bytes); };
    if (machine && !by_streams) return by_disk.receive(into, !runs, moved);
    return by_streams ? receive_part_into(*series, into, from.data(), moved) : by_rsync.receive(into, moved);
  };
  for (size_t i = 0; i < taken->size(); ++i) {
    auto part = name + "/" + (*taken)[i].read([](auto s) { return text(s.getName()); });
    auto came = receive(volume_named(received_volume(step, i)), part);
    if (!came) return tl::unexpected{came.error()};
  }
  auto volume = volume_named(get(step.args, "volume"));
  volume_work at{db, std::string{get(step.args, "pool")}, driver, act.operation()};
  auto came = take_name(at, volume, [&](auto& into) { return receive(into, name, live); });
  if (came) came = await_confirmation(from.control(), confirmed);
  if (!came) return tl::unexpected{came.error()};
  if (!live) // else its disk grows when it begins anew
    if (auto fits = limit(driver, volume, step); !fits) return tl::unexpected{fits.error()};
  return received{std::move(*taken), std::move(offer->snapshots), std::move(notes->own), std::move(offer->machine)};
}

outcome<void> undo_receiving(const store& db, storage_driver& driver, const step_undo& undo) {
  auto step = undo.step();
  auto there = driver.list();
  if (!there) return tl::unexpected{there.error()};
  auto prefix = received_prefix(step);
  if (prefix.size() != 24) return fail(fault::internal, "The receive step has no valid volume prefix");
  volume_work at{db, std::string{get(step.args, "pool")}, driver, undo.operation(), undo->getRecovered()};
  auto first = undo_making(at, volume_named(get(step.args, "volume")));
  for (auto& volume : *there)
    if (volume.kind == "snapshots" && volume.name.starts_with(prefix))
      if (auto gone = driver.destroy_volume(volume); !gone && first) first = gone;
  return first;
}

} // namespace troupe
