#include "backends/storage/ceph/ceph_store.hpp"
#include "backends/storage/managed/host_scans.hpp"
#include "messages/config_key.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

#include <set>

namespace troupe {
namespace {

std::string rbd_snapshot_name(const foreign_part& part) {
  return part.name.snapshot.empty() ? "readonly" : "snapshot_" + part.name.snapshot;
}

// 0: the image has no such snapshot.
uint64_t number_of_snapshot(const nlohmann::json& image, const std::string& name) {
  for (auto& each : image.at("snapshots"))
    if (each.at("name") == name) return each.at("number");
  return 0;
}

} // namespace

outcome<void> ceph_store::adopt(const config_map& config, const std::string& directory,
                                std::span<const foreign_part> parts) {
  calls_->configure(config);
  TRY(register_holder(is_true(get(config, "volatile.pool.pristine"))));
  for (auto& part : parts) {
    auto name = rbd_name_of(part.name, part.handle.ends_with(disk_suffix));
    auto image = TRY(calls_->ask("describe", {{"name", name}}, "Cannot open the RBD image " + name));
    rbd_part found{image.at("id"), part.is_snapshot};
    if (part.is_snapshot && (found.snapshot = number_of_snapshot(image, rbd_snapshot_name(part))) == 0)
      return fail(fault::not_found, "The RBD snapshot " + name + '@' + rbd_snapshot_name(part) + " is missing");
    for (; !image.value("parent", "").empty(); ++found.depth) image = TRY(describe({{"id", image.at("parent")}}));
    TRY(store_part(part.handle, found));
  }
  return open(config, directory);
}

outcome<bool> ceph_store::has_name(const foreign_part& part) {
  auto found = TRY(require_part(part.handle));
  auto image = TRY(describe(found.address()));
  return image.at("name") == rbd_name_of(part.name, part.handle.ends_with(disk_suffix)) &&
         (!part.is_snapshot || number_of_snapshot(image, rbd_snapshot_name(part)) == found.snapshot);
}

outcome<void> ceph_store::give_back(const config_map& config) {
  calls_->configure(config);
  TRY(attachments_->load());
  attachments_->tidy();
  for (auto holders = TRY(calls_->scan("holder/")); auto& [key, pool] : holders)
    if (key != "holder/" + calls_->holder())
      return fail(fault::in_use, "Another Troupe server uses the OSD pool " + calls_->site().pool);
  for (auto* object : {labels_object, catalog_object})
    TRY(unless_missing(calls_->change("remove_object", {{"object", object}}, "Cannot remove the pool's catalog")));
  return forget_osd_pool(config);
}

// LXD renames a deleted image or snapshot that has clones to zombie_…. Each is an ancestor of a volume.
outcome<std::vector<std::string>> ceph_store::claim_leftovers() {
  std::vector<std::string> waiting, out;
  for (auto all = TRY(calls_->scan("part/")); auto& [key, text] : all)
    waiting.push_back(TRY(require_part(key.substr(key.find('/') + 1))).image);
  for (auto all = TRY(calls_->scan("zombie/")); auto& [key, text] : all)
    waiting.push_back(key.substr(key.find('/') + 1));
  for (std::set<std::string> seen{""}; !waiting.empty();) {
    auto id = std::move(waiting.back());
    waiting.pop_back();
    if (!seen.insert(id).second) continue;
    auto image = TRY(describe({{"id", id}}));
    waiting.push_back(image.at("parent"));
    std::string name = image.at("name");
    bool is_zombie = name.starts_with("zombie_") && !name.starts_with("zombie_troupe_");
    if (is_zombie) TRY(store_part(out.emplace_back("lxd-" + id), {id}));
    for (auto& each : image.at("snapshots")) {
      uint64_t number = each.at("number");
      if (is_zombie || matches_key("zombie_snapshot_* migration-send-*", each.at("name").get<std::string>()))
        TRY(store_part(out.emplace_back("lxd-" + id + '-' + std::to_string(number)), {id, true, number}));
    }
  }
  return out;
}

} // namespace troupe
