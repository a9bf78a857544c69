#include "backends/storage/managed/managed_streams.hpp"
#include "backends/storage/zfs/stream_relay.hpp"
#include "backends/storage/zfs/zfs_store.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/uuid.hpp"

#include <future>
#include <poll.h>

namespace troupe {
namespace {

class zfs_send final : public outgoing_stream {
public:
  zfs_send(std::unique_ptr<storage_worker> worker, unique_fd from, unique_fd into, std::string name)
      : worker_{std::move(worker)}, relayed_{std::async(std::launch::async, &zfs_send::relay, this, std::move(from),
                                                        std::move(into), std::move(name))} {}
  zfs_send(const zfs_send&) = delete;
  ~zfs_send() override { stop_.cancel(); }

  outcome<void> finish() override {
    auto relayed = relayed_.get();
    auto sent = worker_->receive(stream_end_time).and_then([](auto&& answer) {
      return value_of_answer(answer, "ZFS cannot send the volume");
    });
    // A relay that cannot write makes the sender fail, and a sender that fails makes the relay's input end.
    return sent || (!relayed && relayed.error().code != fault::corrupt) ? relayed : tl::unexpected{sent.error()};
  }

private:
  outcome<void> relay(unique_fd given_from, unique_fd given_into, const std::string& name) {
    unique_fd from = std::move(given_from), into = std::move(given_into); // closed when this returns
    auto read_exactly = [&](std::span<char> buffer) -> outcome<void> {
      while (!buffer.empty()) {
        auto got = read(from.get(), buffer.data(), buffer.size());
        if (got == 0) return fail(fault::corrupt, "The stream of ZFS ends too early");
        if (got < 0 && errno != EAGAIN && errno != EINTR) return fail_errno(errno, "Cannot read the stream of ZFS");
        if (got < 0) TRY(await_ready(from.get(), POLLIN, &stop_, stream_end_time));
        buffer = buffer.subspan(got < 0 ? 0 : static_cast<size_t>(got));
      }
      return {};
    };
    auto write_fully = [&](std::string_view bytes) -> outcome<void> {
      while (!bytes.empty()) {
        TRY(await_ready(into.get(), POLLOUT, &stop_, stream_end_time));
        auto put = write(into.get(), bytes.data(), bytes.size());
        if (put < 0 && errno != EAGAIN && errno != EINTR) return fail_errno(errno, "Cannot write the stream");
        bytes.remove_prefix(put < 0 ? 0 : static_cast<size_t>(put));
      }
      return {};
    };
    return relay_zfs_stream(name, read_exactly, write_fully);
  }

  std::unique_ptr<storage_worker> worker_;
  cancel_token stop_;
  std::future<outcome<void>> relayed_; // last: its end waits for the thread
};

/// All streams go into one dataset for each part, as LXD has them.
class zfs_series final : public managed_series {
public:
  zfs_series(managed_pool_ptr pool, zfs_store& store, series_request what)
      : managed_series{std::move(pool), std::move(what)}, store_{store} {}

private:
  outcome<block_facts> receive_part(stream_input stream, const part_target& target, const cancel_token* stop) override {
    return receive_snapshot(std::move(stream), target.head, target.snapshot, stop).map([] { return block_facts{}; });
  }

  // Only the first stream of a part names an origin, whose name must not change meanwhile.
  outcome<void> receive_snapshot(stream_input stream, const std::string& dataset, const std::string& snapshot,
                                 const cancel_token* stop) {
    bool is_disk = dataset.ends_with(disk_suffix), is_first = !store_.has(dataset);
    auto kind = what_.kind == backup_kind::container ? "containers"
                : what_.kind == backup_kind::machine ? "virtual-machines"
                                                     : "custom";
    auto name = store_.name_by_handle(kind, dataset);
    std::string base;
    if (is_first && base_) {
      auto entry = pool_->index.entry_of(base_);
      base = is_disk ? entry.disk : entry.files;
      TRY(store_.confirm(base));
    }
    auto naming = store_.lock_names();
    std::string origin;
    if (!base.empty()) origin = TRY(store_.find_part(base)).name;
    if (origin.empty()) naming.unlock();
    if (is_first) store_.remember(dataset, {name, is_disk});
    store_.remember(snapshot, {name + '@' + snapshot, is_disk});
    auto worker = TRY(storage_worker::start(zfs_program));
    auto lock = TRY(lock_for_change(pool_->place));
    TRY(worker->send({{"call", "receive"}, {"name", name + '@' + snapshot}, {"other", origin}}, lock.get(),
                     stream.file.get()));
    TRY(feed_worker(*worker, std::move(stream), stop));
    TRY(value_of_answer(TRY(worker->receive({})), "ZFS cannot receive the stream"));
    if (get(TRY(store_.calls().properties(name, "type")), "type") == (is_disk ? "volume" : "filesystem")) return {};
    return fail(fault::invalid, is_disk ? "The stream of a disk is not of a zvol"
                                        : "The stream is of a zvol (zfs.block_mode), which cannot be received");
  }

  zfs_store& store_;
};

class zfs_streams final : public managed_streams {
public:
  zfs_streams(managed_pool_ptr pool, zfs_store& store) : pool_{std::move(pool)}, store_{store} {}

  outcome<void> check(const root_mount& volume, const root_mount* base) override {
    auto naming = store_.lock_names();
    if (!volume.files_part.empty() && TRY(store_.find_part(volume.files_part)).is_zvol)
      return fail(fault::unsupported, "A volume with zfs.block_mode cannot be sent as a ZFS stream");
    auto part = volume.disk_part.empty() ? stream_part::files : stream_part::disk;
    if (!base) return {};
    auto name = TRY(store_.find_part(handle_in(volume, part))).name;
    auto before = TRY(store_.find_part(handle_in(*base, part))).name;
    if (store_.calls().ask({{"call", "send_space"}, {"name", name}, {"other", before}}, "")) return {};
    return fail(fault::unsupported,
                "The snapshots of the volume do not descend from each other, as after the restore of "
                "an older one, so ZFS streams cannot hold them all");
  }

  outcome<std::string> id_of(const root_mount& volume) override {
    const auto& handle = volume.disk_part.empty() ? volume.files_part : volume.disk_part;
    TRY(store_.confirm(handle));
    auto naming = store_.lock_names();
    auto name = TRY(store_.find_part(handle)).name;
    return std::to_string(TRY(store_.calls().number(name, "guid")));
  }

  outcome<std::unique_ptr<outgoing_stream>> send(const stream_request& what, int into) override {
    constexpr int large_blocks = 2, compressed = 4;
    TRY(store_.confirm(handle_in(what.volume, what.part)));
    if (what.base) TRY(store_.confirm(handle_in(*what.base, what.part)));
    auto naming = store_.lock_names();
    auto name = TRY(store_.find_part(handle_in(what.volume, what.part))).name;
    auto base = what.base ? TRY(store_.find_part(handle_in(*what.base, what.part))).name : "";
    auto ends = TRY(make_pipe());
    static_cast<void>(fcntl(ends.read.get(), F_SETPIPE_SZ, 1 << 20));
    unique_fd target{fcntl(into, F_DUPFD_CLOEXEC, 0)};
    if (!target || fcntl(target.get(), F_SETFL, O_NONBLOCK) != 0 || fcntl(ends.read.get(), F_SETFL, O_NONBLOCK) != 0)
      return fail_errno(errno, "Cannot send the volume");
    auto worker = TRY(storage_worker::start(zfs_program));
    TRY(worker->send(
        {{"call", "send"}, {"name", name}, {"other", base}, {"flags", what.compressed ? large_blocks | compressed : 0}},
        ends.write.get(), ends.write.get()));
    ends.write.reset();
    TRY(await_ready(ends.read.get(), POLLIN, nullptr, stream_end_time)); // the kernel has looked the names up
    auto title = what.snapshot.empty() ? "migration-" + make_uuid_v4() : "snapshot-" + what.snapshot;
    return std::make_unique<zfs_send>(std::move(worker), std::move(ends.read), std::move(target),
                                      "troupe/volume@" + title);
  }

  std::unique_ptr<stream_series> receive(series_request what) override {
    return std::make_unique<zfs_series>(pool_, store_, std::move(what));
  }

private:
  const managed_pool_ptr pool_;
  zfs_store& store_;
};

} // namespace

std::unique_ptr<volume_streams> zfs_store::make_streams(const std::shared_ptr<managed_pool>& pool) {
  return std::make_unique<zfs_streams>(pool, *this);
}

} // namespace troupe
