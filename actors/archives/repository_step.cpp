#include "actors/archives/repository_step.hpp"

#include "actors/storage/pools.hpp"
#include "backends/backup/stored_volume.hpp"
#include "backends/storage/ids/disk_ids.hpp"
#include "backends/storage/root_disk.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"
#include "runtime/base/sha256.hpp"

#include <nlohmann/json.hpp>

namespace troupe {
namespace {

constexpr uint64_t holes_max = uint64_t{1} << 40; // bytes, beyond the size of the pool

outcome<std::vector<disk_range>> changes_since(const services& with, const repository_order& order,
                                               const disk_digests& before) {
  if (before.pieces.empty()) return fail(fault::not_found, "This is its first backup on this server");
  if (!order.running) return fail(fault::not_found, "No running VM has the disk to itself");
  if (before.bitmap.empty()) return fail(fault::not_found, "The VM did not run during the previous backup");
  return disk_changes::of(with.machines)->recorded_changes(*order.running, before.bitmap);
}

// The digests describe the copy, whether or not restic succeeds, so they are saved first.
outcome<disk_digests> digests_of_copy(const services& with, const repository_order& order, const root_mount& copy,
                                      config_map& metadata, const progress_sink& progress, const cancel_token& stop) {
  auto digests = load_digests(order.digests);
  auto changed = changes_since(with, order, digests);
  if (!changed) metadata["full_read_reason"] = dump_json(nlohmann::json(changed.error().message));
  auto disk = TRY(open_disk_at_rest(copy.disk, false));
  metadata["disk_read_bytes"] =
      std::to_string(TRY(update_digests(digests, disk, changed ? &*changed : nullptr, progress, stop)));
  digests.bitmap = order.bitmap;
  TRY(save_digests(order.digests, digests));
  if (order.running)
    disk_changes::of(with.machines)->forget_changes(*order.running, bitmap_prefix(order.of.job), order.bitmap);
  return digests;
}

} // namespace

std::string index_line(const char* key, const std::string& value) {
  return std::string{key} + ": " + dump_json(nlohmann::json(value)) + '\n';
}

std::string bitmap_prefix(const std::string& job) { return "backup-" + sha256_hex(job).substr(0, 16) + '-'; }

outcome<step_done> store_in_repository(const services& with, const step_act& act, const progress_sink& progress,
                                       const cancel_token& stop) {
  auto orders = input_of<repository_orders>(act);
  if (!orders) return fail(fault::internal, "The backup job is no longer running");
  const auto* order = &orders->by_volume.at(in_project(act.arg("pool"), act.arg("from")));
  auto driver = TRY(await_driver(with, act.arg("pool")));
  auto volume = volume_named(act.arg("from"));
  TRY(driver->check_exportable(volume));
  auto copy = TRY(driver->use(volume));
  step_result result;
  disk_digests digests;
  auto index = order->index + index_line("project", order->of.project);
  if (layout_of(order->kind).has_disk) {
    digests = TRY(digests_of_copy(with, *order, copy, result.metadata, progress, stop));
    index += index_line("disk_size", std::to_string(digests.disk_bytes));
  } else {
    index += index_line("idmap", TRY(disk_idmap_of(copy, order->kind == backup_kind::volume)));
  }
  auto content = TRY(content_of_volume(order->kind, copy, digests, order->excluded, stop));
  auto& mounts = content.mounts;
  mounts.push_back(TRY(text_mount("backup/index.yaml", index)));
  if (!order->description.empty())
    mounts.push_back(TRY(text_mount("backup/" + backup_tree(order->kind) + "/backup.yaml", order->description)));
  content.bytes_max = holes_max + digests.disk_bytes + driver->space().value_or(pool_space{}).total;
  auto [id, added] = TRY(store_backup(order->repository, order->of, content, progress, stop));
  result.metadata["backup"] = dump_json(nlohmann::json(id));
  result.metadata["added_bytes"] = std::to_string(added);
  *order->figures = result.metadata;
  return order->is_primary ? step_done{result} : step_done{};
}

} // namespace troupe
