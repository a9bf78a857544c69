#pragma once

#include "backends/storage/ceph/ceph_calls.hpp"

namespace troupe {

/// One member's part of the catalog that all members keep in one RADOS object. Each change is atomic and durable. It
/// fails if the entry is no longer as this member has last read it.
class rados_catalog final : public catalog {
public:
  explicit rados_catalog(std::shared_ptr<ceph_calls> calls) : calls_{std::move(calls)} {}

  volume_labels labels() const override;
  outcome<void> create(std::string_view) override { return {}; } // the store has registered the member
  std::string pool_uuid() const override { return is_open_ ? calls_->holder() : ""; }
  outcome<std::vector<std::pair<volume_id, volume_entry>>> read() override;
  outcome<void> write(const volume_id& id, const volume_entry& entry) override;
  outcome<void> move(const volume_id& from, const volume_id& to) override;
  outcome<void> remove(const volume_id& id) override;
  outcome<void> sync(const std::string&) override { return {}; }
  bool is_shared() const override { return true; }
  outcome<std::optional<volume_entry>> read_one(const volume_id& id) override;
  outcome<bool> drop_reference(const volume_entry& entry, const std::string& handle) override;

  void set_open(bool is_open) { is_open_ = is_open; }

  // The calls below are thread-safe, and leave the entries that were last read as they are.

  /// Whether one of this member's volumes has the part, or one of that holder's.
  outcome<bool> holds(const std::string& handle) const { return holds(handle, calls_->holder()); }
  outcome<bool> holds(const std::string& handle, const std::string& holder) const;
  /// As `ceph_calls::set`, but `precondition` also unless this member holds the part at that moment.
  outcome<void> set_while_holding(const std::string& handle, const config_map& keys, const config_map& expected) const;
  /// As in `shared_volumes`.
  outcome<void> check_takeover(const std::vector<std::string>& holders, const volume_id& id) const;
  /// Returns the volume's entry; nullopt if none of the members has the volume any more.
  outcome<std::optional<volume_entry>> take_over(const std::vector<std::string>& holders, const volume_id& id) const;
  /// As in `shared_parts`.
  outcome<volume_entry> entry_at(const std::vector<std::string>& holders, const volume_id& id) const;
  outcome<std::optional<volume_id>> take_twin(const std::string& holder, const std::string& keeper,
                                              const volume_id& id) const;

private:
  /// Replaces the texts of these entries; an empty one erases its entry.
  outcome<void> replace(const config_map& texts);

  const std::shared_ptr<ceph_calls> calls_;
  std::atomic<bool> is_open_ = false;
  config_map known_; // by key: the texts of this member's entries
};

} // namespace troupe
