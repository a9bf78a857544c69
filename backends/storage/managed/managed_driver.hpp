#pragma once

#include "backends/storage/managed/lost_volumes.hpp"
#include "backends/storage/managed/managed_pool.hpp"
#include "backends/storage/volume_streams.hpp"

namespace troupe {

struct foreign_pool;

/// The driver of pools whose volumes are datasets, logical volumes or RBD images. A catalog in the pool says which
/// parts make up which volume, so a rename or a deletion is one change of the catalog, and the slow work follows in
/// `empty_trash`. Only parts that the catalog names are ever destroyed. See docs/internals/storage.md.
class managed_driver final : public storage_driver {
public:
  managed_driver(storage_traits traits, pool_place place, config_map config, std::unique_ptr<part_store> store);
  storage_traits traits() const noexcept override { return traits_; }
  outcome<config_map> complete(config_map config) override;
  outcome<config_map> recognise(config_map config) override;
  outcome<config_map> judge_change(const config_map& now, config_map wanted) const override;
  outcome<void> adapt(const config_map& config) override;
  outcome<void> grow(const config_map& config) override;
  outcome<void> create() override;
  outcome<void> destroy() override;
  outcome<void> open() override;
  outcome<void> close() override;
  outcome<pool_space> space() override;
  pool_health check() override;
  volume_labels labels() const override;
  volume_streams* streams() override { return streams_.get(); }
  const shared_volumes* shared() const override { return pool_->store->shared(); }
  bool has_quotas() const override { return true; }

  outcome<std::vector<volume_id>> list() override { return pool_->index.list(); }
  outcome<void> create_volume(const volume_id& id, const volume_request& request) override;
  outcome<new_volume_ptr> begin_volume(const volume_id& id, const volume_request& request) override;
  outcome<void> clone_volume(const volume_id& source, const volume_id& target, const volume_request& request) override;
  outcome<void> seal_volume(const volume_id& id) override;
  bool is_sealed(const volume_id& id) override;
  outcome<void> rename_volume(const volume_id& from, const volume_id& to) override;
  outcome<void> destroy_volume(const volume_id& id) override;
  void pass_on_settings(const volume_id& id, const volume_id& by) override;
  outcome<void> empty_trash() override;
  outcome<void> purge_trash() override;
  std::string maker_of(const volume_id& id) const override;
  outcome<root_mount> use(const volume_id& id) override;
  outcome<root_mount> use_copy(const volume_id& id) override;
  outcome<void> release_volume(const volume_id& id) override;
  outcome<root_mount> use_from(const std::vector<std::string>& holders, const volume_id& id) override;
  outcome<void> destroy_twin(const std::string& holder, const std::string& keeper, const volume_id& id) override;
  outcome<void> limit_volume(const volume_id& id, uint64_t bytes) override;
  outcome<void> configure_volume(const volume_id& id, const config_map& options) override;
  outcome<std::string> delegate_volume(const volume_id& id) override;
  outcome<void> check_exportable(const volume_id& id) override;
  outcome<void> reserve_files(const volume_id& id, uint64_t bytes) override;
  void title_snapshot(const volume_id& id, const volume_id& owner, const std::string& name) override;
  outcome<uint64_t> usage(const volume_id& id) override;
  std::optional<uint64_t> quick_usage(const volume_id& id) override;

  // managed_takeover.cpp; see takeover/foreign_pool.hpp.
  outcome<void> adopt(const foreign_pool& from);
  outcome<void> restore_names(const foreign_pool& to);
  outcome<void> give_back(const foreign_pool& to);
  outcome<void> drop_leftovers();

private:
  outcome<void> prepare_directory();
  outcome<void> load_catalog();
  outcome<void> take_down();
  outcome<void> begin_maintenance();
  pool_health find_troubles();
  outcome<void> remove_directory();

  const storage_traits traits_;
  const managed_pool_ptr pool_;
  const std::unique_ptr<volume_streams> streams_;
  std::mutex changing_; // create, open, close, destroy, grow
  bool has_settled_ = false;
  std::atomic<bool> has_busy_trash_ = false;
  lost_volumes lost_volumes_;
};

/// The driver of the managed pool that was last opened in that directory, and the config that finds it again.
std::optional<std::pair<std::string, config_map>> managed_pool_in(const std::string& directory);

} // namespace troupe
