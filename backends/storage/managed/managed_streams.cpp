#include "backends/storage/managed/managed_streams.hpp"

#include "backends/storage/ids/disk_ids.hpp"
#include "backends/storage/pool_volumes.hpp"
#include "backends/transfer/received_volume.hpp"
#include "messages/try.hpp"
#include "runtime/base/uuid.hpp"

#include <poll.h>
#include <sys/socket.h>

namespace troupe {
namespace {

// Writes the stream to the worker's socket. A worker that has stopped reading says why in its answer.
outcome<void> write_feed(helper_call::feed& feed, const cancel_token* stop) {
  for (;;) {
    auto next = TRY(feed.next());
    if (!next) TRY(await_ready(feed.changed, POLLIN, stop, feed.patience));
    if (next && next->empty()) return {};
    for (std::string_view rest = next ? *next : std::string_view{}; !rest.empty();) {
      TRY(await_ready(feed.into.get(), POLLOUT, stop, stream_end_time));
      auto put = send(feed.into.get(), rest.data(), rest.size(), MSG_NOSIGNAL | MSG_DONTWAIT);
      if (put < 0 && errno != EAGAIN && errno != EINTR) return {};
      rest.remove_prefix(put < 0 ? 0 : static_cast<size_t>(put));
    }
  }
}

} // namespace

outcome<void> await_ready(int descriptor, short event, const cancel_token* stop, std::chrono::milliseconds patience) {
  pollfd all[] = {{descriptor, event, 0}, {stop ? stop->fd() : -1, POLLIN, 0}};
  int ready = 0;
  do ready = poll(all, 2, static_cast<int>(patience.count()));
  while (ready < 0 && errno == EINTR);
  if (all[1].revents != 0) return fail(fault::cancelled, "The transfer was cancelled");
  return ready > 0 ? outcome<void>{} : fail(fault::timed_out, "The stream of the volume hangs");
}

outcome<void> feed_worker(const storage_worker& worker, stream_input stream, const cancel_token* stop) {
  stream.file.reset();
  if (stream.feed) TRY(write_feed(*stream.feed, stop));
  stream.feed.reset();
  return await_ready(worker.socket(), POLLIN, stop, std::chrono::hours{24});
}

std::vector<stream_part> managed_streams::parts_of(backup_kind kind) const {
  if (kind == backup_kind::machine) return {stream_part::files, stream_part::disk};
  return {kind == backup_kind::disk ? stream_part::disk : stream_part::files};
}

outcome<void> managed_series::begin() {
  volume_entry like{.options = options_with_defaults(*pool_, what_.options)};
  like.options.erase("zfs.block_mode");
  like.files = what_.kind == backup_kind::disk ? "" : "files";
  like.disk = layout_of(what_.kind).has_disk ? "disk" : "";
  if (what_.base) base_ = TRY(pool_->index.require(*what_.base));
  head_ = TRY(pool_->index.add_hidden(entry_like(like)));
  return {};
}

outcome<void> managed_series::record(const held_volume& volume, const block_facts& facts) {
  return pool_->index.update(volume, [&](volume_entry& now) {
    now.file_system = facts.file_system;
    now.size = facts.size;
    now.needs_uuid = facts.file_system == "btrfs"; // its source may be on this host
    if (now.disk.empty() && get(now.options, "block.filesystem", "ext4") != facts.file_system)
      now.options["block.filesystem"] = facts.file_system;
  });
}

outcome<std::optional<std::string>> managed_series::receive(stream_input stream, stream_part part,
                                                            const volume_id& into, const std::string& idmap,
                                                            const progress_sink&, const cancel_token* stop) {
  if (TRY(pool_->index.is_made(into)))
    return fail(fault::already_exists, "The volume " + into.name + " already exists");
  if (!head_) TRY(begin());
  auto head = pool_->index.entry_of(head_);
  auto& snapshot = snapshots_[into.name];
  if (!snapshot) {
    auto entry = entry_like(head);
    entry.is_frozen = true;
    snapshot = TRY(pool_->index.add_hidden(entry));
  }
  auto entry = pool_->index.entry_of(snapshot);
  bool is_disk = part == stream_part::disk;
  part_target target{is_disk ? head.disk : head.files, is_disk ? entry.disk : entry.files, !is_snapshot_volume(into)};
  auto facts = TRY(receive_part(std::move(stream), target, stop));
  if (!facts.file_system.empty()) TRY(record(target.is_last ? head_ : snapshot, facts));
  if (!is_disk && !head.disk.empty()) return std::nullopt;
  return target.is_last ? publish_head(into, idmap) : publish_snapshot(snapshot, into, idmap);
}

outcome<std::optional<std::string>> managed_series::publish_snapshot(const held_volume& snapshot, const volume_id& into,
                                                                     const std::string& idmap) {
  auto entry = pool_->index.entry_of(snapshot);
  if (!entry.files.empty()) {
    auto files = entry;
    files.disk.clear();
    files.key = make_uuid_v4();
    auto view = TRY(pool_->index.add_hidden(files)); // without the disk, which would take a clone to attach
    auto root = TRY(use_volume(pool_, view));
    TRY(check_received(root.path, what_.kind));
    entry.idmap = idmap_json(TRY(parse_idmap_json(idmap)));
  }
  entry.key = make_uuid_v4();
  entry.origin = get(what_.origins, into.name);
  TRY(pool_->index.add(into, std::move(entry)));
  return std::nullopt;
}

outcome<std::optional<std::string>> managed_series::publish_head(const volume_id& into, const std::string& idmap) {
  std::optional<std::string> description;
  auto entry = pool_->index.entry_of(head_);
  if (!entry.files.empty()) {
    std::lock_guard lock{head_->attaching};
    auto settled = attach_volume(*pool_, head_).and_then([&](const root_mount& root) -> outcome<void> {
      description = TRY(settle_received(root.path, what_.kind, idmap));
      return sync_volume(root.path, into);
    });
    detach_volume(*pool_, *head_);
    TRY(settled);
  }
  entry.key = make_uuid_v4();
  TRY(pool_->index.add(into, std::move(entry)));
  return description;
}

} // namespace troupe
