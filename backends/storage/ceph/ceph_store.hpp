#pragma once

#include "backends/storage/ceph/rbd_attachments.hpp"

#include <shared_mutex>

namespace troupe {

/// Parts are RBD images and their snapshots. The pool's calls are in ceph_pool.cpp, those of parts in ceph_parts.cpp,
/// and those of a takeover in ceph_takeover.cpp.
class ceph_store final : public part_store, private shared_parts {
public:
  ceph_store(pool_place place, const config_map& config, const rbd_mapper& mapper);
  store_abilities abilities() const override;

  std::shared_ptr<catalog> make_catalog(const std::string&) override { return catalog_; }
  outcome<config_map> complete(config_map config) override;
  outcome<config_map> recognise(config_map config) override;
  outcome<void> create(const config_map& config, const std::string&) override;
  outcome<void> open(const config_map& config, const std::string&) override;
  outcome<void> close(const config_map& config) override;
  outcome<void> destroy(const config_map& config) override;
  std::string_view site_keys() const override { return "ceph.cluster_name ceph.user.name volatile.holder"; }
  void adapt(const config_map& config) override { calls_->configure(config); }
  outcome<void> grow(const config_map&) override { return {}; }
  outcome<pool_space> space() override;
  pool_health check() override;
  shared_parts* shared() override { return this; }

  bool needs_block(const config_map&) const override { return true; }
  bool has(const std::string& handle) const override;
  outcome<void> create_part(const part_request& part) override;
  outcome<void> clone_part(const part_request& part) override;
  outcome<void> snapshot_parts(std::span<const part_request> parts) override;
  outcome<attached_part> attach(const std::string& handle) override;
  void detach(attached_part part) override { attachments_->detach(std::move(part)); }
  outcome<uint64_t> size_of(const std::string& handle) override;
  outcome<void> resize(const part_request& part) override;
  outcome<uint64_t> usage(const std::string& handle, usage_of what) override;
  outcome<bool> rename(const std::string& handle, const part_name& name) override;
  outcome<bool> remove(const std::string& handle, const handle_test&) override;
  void tidy() override;
  std::unique_ptr<volume_streams> make_streams(const std::shared_ptr<managed_pool>& pool) override;

  outcome<void> adopt(const config_map& config, const std::string& directory,
                      std::span<const foreign_part> parts) override;
  outcome<bool> has_name(const foreign_part& part) override;
  outcome<void> give_back(const config_map& config) override;
  outcome<std::vector<std::string>> claim_leftovers() override;

  ceph_calls& calls() { return *calls_; }
  /// How a request of the worker names the part.
  outcome<nlohmann::json> address_of(const std::string& handle) const;

private:
  /// The value of a key `part/HANDLE`.
  struct rbd_part {
    std::string image; // its id
    bool is_snapshot = false;
    uint64_t snapshot = 0; // its number; 0 until it has been taken
    int depth = 0;         // how many parents the image has
    nlohmann::json address() const;
  };

  outcome<void> check_takeover(const std::vector<std::string>& holders, const volume_id& id) const override;
  outcome<void> take_over(const std::vector<std::string>& holders, const volume_id& id) const override;
  outcome<volume_entry> entry_at(const std::vector<std::string>& holders, const volume_id& id) const override {
    return catalog_->entry_at(holders, id);
  }
  outcome<attached_part> attach_copy(const std::string& handle) override;
  outcome<std::optional<volume_id>> take_twin(const std::string& holder, const std::string& keeper,
                                              const volume_id& id) override {
    return catalog_->take_twin(holder, keeper, id);
  }

  outcome<config_map> with_site(config_map config) const;
  outcome<void> create_osd_pool();
  outcome<void> check_unused(const config_map& holders);
  outcome<void> mark_for_lxd();
  outcome<void> register_holder(bool owns_osd_pool);
  outcome<void> leave_osd_pool(bool has_created);
  outcome<void> forget_osd_pool(const config_map& config);

  outcome<std::optional<rbd_part>> find_part(const std::string& handle) const;
  outcome<rbd_part> require_part(const std::string& handle) const;
  outcome<void> store_part(const std::string& handle, const rbd_part& part);
  outcome<nlohmann::json> describe(nlohmann::json image);
  nlohmann::json new_image(nlohmann::json request, const std::string& name) const;
  outcome<void> take_snapshot(const part_request& part);
  outcome<bool> rename_image(const nlohmann::json& image, const std::string& to); // as `describe` returns it
  outcome<void> remove_snapshot(const std::string& handle, const rbd_part& part);
  outcome<void> collect(std::string image);
  outcome<void> collect_all();

  const pool_place place_;
  const rbd_mapper& mapper_;
  const std::shared_ptr<ceph_calls> calls_;
  const std::shared_ptr<rados_catalog> catalog_;
  const std::unique_ptr<rbd_attachments> attachments_;
  std::atomic<bool> needs_opening_ = false, needs_collecting_ = false;
  std::shared_mutex naming_; // held shared while the name of an image is in use, and exclusively while one changes
};

/// The name of an image as LXD spells it; empty if the kernel could not map an image of that name.
std::string rbd_name_of(const part_name& name, bool is_disk);
/// The bits of ceph.rbd.features; nullopt if one is unknown, or lacks a feature that it needs.
std::optional<uint64_t> rbd_feature_bits(std::string_view list);

} // namespace troupe
