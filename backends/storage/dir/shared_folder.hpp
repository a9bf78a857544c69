#pragma once

#include "backends/storage/pool_config.hpp"
#include "backends/storage/pool_disks.hpp"
#include "backends/storage/pool_layout.hpp"
#include "backends/storage/shared_volumes.hpp"

namespace troupe {

inline constexpr std::string_view shared_key = "dir.shared";
extern const value_form holder_form;

/// Of a dir pool's config, beside the keys that all pools have.
// clang-format off
inline constexpr config_key dir_keys[] = {
    {shared_key, forms::boolean, "false",
     "Whether the source is a directory that all cluster members have mounted; cannot be changed"},
    {holder_key, holder_form, "", "This member's directory in a shared source (set by the server)",
     {.per_member = true}},
    {"size", loop_size, "", "Size of a loop file to create the pool in, which can only grow. If unset, it is a directory",
     {.per_member = true}},
    pool_uuid_key,
};
// clang-format on

/// A folder that all members have mounted. Each has a pool of its own in it, SOURCE/HOLDER, so no two daemons work in
/// one folder, and a volume changes hands by one rename.
class shared_folder final : public shared_volumes {
public:
  shared_folder(std::string pool, std::string source, std::string_view holder);

  const pool_layout& own_layout() const { return own_; }
  const std::string& own_directory() const { return own_.directory(); }
  outcome<void> check_takeover(const std::vector<std::string>& holders, const volume_id& id) const override;
  outcome<void> take_over(const std::vector<std::string>& holders, const volume_id& id) const override;
  /// These two are those of `storage_driver`.
  outcome<root_mount> use_from(const std::vector<std::string>& holders, const volume_id& id) const;
  outcome<void> destroy_twin(const std::string& holder, const std::string& keeper, const volume_id& id) const;
  /// Gives a staged volume a hard link to the disk of that holder's volume.
  outcome<void> link_disk(const std::string& holder, const volume_id& id, const staged_volume& staged) const;

private:
  /// nullopt: none has it.
  outcome<std::optional<pool_layout>> find(const std::vector<std::string>& holders, const volume_id& id) const;

  const std::string pool_, source_;
  const pool_layout own_; // not by the pool's mount point: nothing is renamed from one mount to another
};

} // namespace troupe
