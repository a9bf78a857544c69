// Volumes as series of RBD diffs, under the snapshot names that LXD uses.
#include "backends/storage/ceph/ceph_store.hpp"
#include "backends/storage/managed/managed_streams.hpp"
#include "messages/try.hpp"
#include "runtime/base/uuid.hpp"

namespace troupe {
namespace {

class rbd_send final : public outgoing_stream {
public:
  rbd_send(ceph_calls& calls, std::unique_ptr<storage_worker> worker) : calls_{calls}, worker_{std::move(worker)} {}

  outcome<void> finish() override {
    return calls_.finish(*worker_, "Cannot send the RBD image").map([](auto&&) {});
  }

private:
  ceph_calls& calls_;
  const std::unique_ptr<storage_worker> worker_;
};

class rbd_series final : public managed_series {
public:
  rbd_series(managed_pool_ptr pool, ceph_store& store, series_request what)
      : managed_series{std::move(pool), std::move(what)}, store_{store} {}

private:
  outcome<void> create_head(const std::string& handle) {
    if (!base_) return store_.create_part({.handle = handle, .is_block = true});
    auto base = pool_->index.entry_of(base_);
    auto& source = handle.ends_with(disk_suffix) ? base.disk : base.files;
    return store_.clone_part({.handle = handle, .source = source, .is_block = true});
  }

  outcome<block_facts> receive_part(stream_input stream, const part_target& target, const cancel_token* stop) override {
    auto [last_name, is_first] = last_names_.try_emplace(target.head, base_ ? "snapshot_" + what_.base_snapshot : "");
    if (is_first) TRY(create_head(target.head));
    auto request = TRY(store_.address_of(target.head));
    request.update({{"from", last_name->second}, {"bytes_max", what_.bytes_max}});
    auto worker = TRY(store_.calls().start("import_diff", std::move(request), stream.file.get()));
    TRY(feed_worker(*worker, std::move(stream), stop));
    auto received = TRY(store_.calls().finish(*worker, "Cannot receive the RBD image"));
    last_name->second = received.value("to", "");
    if (!target.is_last) {
      if (last_name->second.empty()) return fail(fault::invalid, "The RBD diff of a snapshot does not name it");
      part_request snapshot{.handle = target.snapshot, .source = target.head, .is_block = true};
      TRY(store_.snapshot_parts({&snapshot, 1}));
    }
    if (target.head.ends_with(disk_suffix)) return block_facts{};
    block_facts facts{received.value("file_system", ""), received.value("bytes", uint64_t{0})};
    if (facts.file_system.empty()) return fail(fault::invalid, "The received RBD image has no ext4, XFS or btrfs");
    return facts;
  }

  ceph_store& store_;
  config_map last_names_; // by head: the sender's name for the snapshot that its next diff must start from
};

class rbd_streams final : public managed_streams {
public:
  rbd_streams(managed_pool_ptr pool, ceph_store& store) : pool_{std::move(pool)}, store_{store} {}

  // The worker compares snapshots that do not descend from each other.
  outcome<void> check(const root_mount&, const root_mount*) override { return {}; }

  outcome<std::string> id_of(const root_mount& volume) override {
    return volume.disk_part.empty() ? volume.files_part : volume.disk_part;
  }

  std::string origin_of(const volume_id& snapshot) override {
    auto volume = pool_->index.find(snapshot).value_or(nullptr);
    return volume ? pool_->index.entry_of(volume).origin : "";
  }

  outcome<std::unique_ptr<outgoing_stream>> send(const stream_request& what, int into) override {
    auto request = TRY(store_.address_of(handle_in(what.volume, what.part)));
    request["to"] = what.snapshot.empty() ? "migration-send-" + make_uuid_v4() : "snapshot_" + what.snapshot;
    if (what.base) {
      request["base"] = TRY(store_.address_of(handle_in(*what.base, what.part)));
      request["from"] = "snapshot_" + what.base_snapshot;
    }
    auto worker = TRY(store_.calls().start("export_diff", std::move(request), into));
    return std::make_unique<rbd_send>(store_.calls(), std::move(worker));
  }

  std::unique_ptr<stream_series> receive(series_request what) override {
    return std::make_unique<rbd_series>(pool_, store_, std::move(what));
  }

private:
  const managed_pool_ptr pool_;
  ceph_store& store_;
};

} // namespace

std::unique_ptr<volume_streams> ceph_store::make_streams(const std::shared_ptr<managed_pool>& pool) {
  return std::make_unique<rbd_streams>(pool, *this);
}

} // namespace troupe
