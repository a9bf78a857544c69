#include "gateway/migration/resumable_transfer.hpp"

#include "actors/records/instance_records.hpp"
#include "actors/records/versioned_ids.hpp"
#include "actors/storage/pools.hpp"
#include "actors/storage/volume_transfer.hpp"
#include "messages/try.hpp"
#include "runtime/base/sha256.hpp"
#include "runtime/base/text.hpp"
#include "runtime/base/uuid.hpp"
#include "runtime/log.hpp"

namespace troupe {
namespace {

constexpr size_t transfer_digits = 24, state_digits = 8; // LVM limits the length of names

std::string state_digest(const std::string& snapshot) { return sha256_hex(snapshot).substr(0, state_digits); }

record_key record_of_target(const saga_step& step) {
  if (is_custom_transfer(step)) return {table::custom_volumes, transferred_volume(step).key()};
  return {table::instances, in_project(get(step.args, "project"), get(step.args, "name"))};
}

// A sender can name any source, and can then read what was kept of it. That is why the client counts too.
std::optional<partial_name> name_of_transfer(const snapshot& records, const saga_step& step, const principal& who,
                                             const std::string& source) {
  auto project = id_of_record(records, {table::projects, std::string{get(step.args, "project")}}).id;
  auto now = now_seconds();
  if (!is_uuid(source) || !is_uuid(project) || partial_expiry(records, now) <= now) return std::nullopt;
  std::vector<std::string> parts{project,
                                 source,
                                 id_of_record(records, record_of_target(step)).id,
                                 volume_named(get(step.args, "volume")).kind,
                                 who.protocol,
                                 who.username};
  return partial_name{project, sha256_hex(joined(parts, "/")).substr(0, transfer_digits), ""};
}

} // namespace

outcome<std::unique_ptr<resumable_transfer>> resumable_transfer::begin(partial_store& store, const volume_work& at,
                                                                       const saga_step& step, const principal& who,
                                                                       const std::string& source) {
  auto name = name_of_transfer(at.db.read(), step, who, source);
  if (!name) return nullptr;
  auto kept = TRY(store.take(at.pool, at.driver, name->transfer));
  if (!kept) return nullptr;
  return std::make_unique<resumable_transfer>(store, at, std::move(*name), std::move(*kept));
}

std::optional<volume_id> resumable_transfer::base_for(const std::string& snapshot) const {
  for (auto& state : {state_digest(snapshot), state_digest("")})
    for (auto& volume : kept_)
      if (volume.name.state == state) return volume.id;
  return std::nullopt;
}

// A volume that stays goes back to the store, and expires there.
void resumable_transfer::destroy(const volume_id& volume) {
  if (auto gone = at_.driver.destroy_volume(volume); !gone)
    return log().warn("Pool {}: the partial volume {} stays: {}", at_.pool, volume.name, gone.error().message);
  std::erase_if(kept_, [&](auto& each) { return each.id == volume; });
  static_cast<void>(at_.driver.empty_trash());
}

void resumable_transfer::note_arrival(const std::string& snapshot, const volume_id& volume) {
  if (auto base = base_for(snapshot)) destroy(*base);
  arrived_.emplace_back(snapshot, volume);
}

// The rollback destroys a volume that cannot be renamed.
void resumable_transfer::keep() {
  auto name = name_;
  name.kept_at = now_seconds();
  for (auto& [snapshot, volume] : std::exchange(arrived_, {})) {
    name.state = state_digest(snapshot);
    auto id = partial_volume_id(volume, name);
    if (auto renamed = at_.driver.rename_volume(volume, id))
      kept_.push_back({at_.pool, id, name});
    else
      log().warn("Pool {}: what has arrived of {} cannot be kept, and a repeated transfer sends it again: {}", at_.pool,
                 volume.name, renamed.error().message);
  }
}

void resumable_transfer::discard() {
  for (auto all = kept_; auto& volume : all) destroy(volume.id);
}

} // namespace troupe
