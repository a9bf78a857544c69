#include "backends/storage/ceph/ceph_store.hpp"
#include "backends/storage/ceph/removal_claim.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"

#include <future>

namespace troupe {
namespace {

constexpr int clone_depth_max = 14; // the kernel maps an image with up to 16 parents, and a view adds one
constexpr std::chrono::seconds data_deadline = std::chrono::hours{24};
constexpr std::string_view zombie_prefix = "zombie/";

std::string part_key(const std::string& handle) { return "part/" + handle; }
std::string zombie_key(const std::string& image) { return std::string{zombie_prefix} + image; }
std::string rbd_name_by_handle(const std::string& handle) { return "troupe_" + handle; }

bool is_plain_rbd_name(std::string_view name) {
  return name.size() <= 200 &&
         std::ranges::all_of(name, [](char c) { return c > ' ' && c < 0x7f && c != '@' && c != '/'; });
}

uint64_t in_sectors(uint64_t bytes) { return (bytes + 511) / 512 * 512; }

template <class Value>
const nlohmann::json* snapshot_with(const nlohmann::json& image, const char* field, const Value& value) {
  for (auto& each : image.at("snapshots"))
    if (each.at(field) == value) return &each;
  return nullptr;
}

} // namespace

std::string rbd_name_of(const part_name& name, bool is_disk) {
  auto kind = name.kind == "custom" ? name.kind : name.kind.substr(0, name.kind.size() - 1);
  auto out = kind + '_' + name.name + (name.is_iso ? ".iso" : is_disk ? ".block" : "");
  return !name.name.empty() && is_plain_rbd_name(out) ? out : "";
}

nlohmann::json ceph_store::rbd_part::address() const {
  nlohmann::json out{{"id", image}};
  if (is_snapshot) out["snapshot"] = snapshot;
  return out;
}

outcome<std::optional<ceph_store::rbd_part>> ceph_store::find_part(const std::string& handle) const {
  auto text = TRY(calls_->value_of(part_key(handle)));
  if (text.empty()) return std::nullopt;
  auto in = try_parse_json(text);
  if (!in.is_object()) return fail(fault::corrupt, "The catalog entry " + part_key(handle) + " cannot be read");
  return rbd_part{in.value("id", ""), in.contains("snapshot"), in.value("snapshot", uint64_t{0}), in.value("depth", 0)};
}

outcome<ceph_store::rbd_part> ceph_store::require_part(const std::string& handle) const {
  if (auto part = TRY(find_part(handle))) return *part;
  return fail(fault::backend_failed, "The RBD image of the part " + handle + " is missing");
}

outcome<nlohmann::json> ceph_store::address_of(const std::string& handle) const {
  return TRY(require_part(handle)).address();
}

outcome<void> ceph_store::store_part(const std::string& handle, const rbd_part& part) {
  auto value = part.address();
  value["depth"] = part.depth;
  return calls_->set({{part_key(handle), dump_json(value)}});
}

// Unless Ceph says that the part is missing, its volume must not go to the trash.
bool ceph_store::has(const std::string& handle) const {
  auto part = find_part(handle);
  return !part || (*part && (!(*part)->is_snapshot || (*part)->snapshot != 0));
}

outcome<nlohmann::json> ceph_store::describe(nlohmann::json image) {
  return calls_->ask("describe", std::move(image), "Cannot open the RBD image of the storage volume");
}

nlohmann::json ceph_store::new_image(nlohmann::json request, const std::string& name) const {
  request["to"] = name;
  request["features"] = rbd_feature_bits(calls_->setting("ceph.rbd.features")).value_or(0);
  request["data_pool"] = calls_->setting("ceph.osd.data_pool_name");
  return request;
}

// An image is named by its handle until the catalog has its id, so `remove` finds it after a crash.
outcome<void> ceph_store::create_part(const part_request& part) {
  auto request = new_image({{"bytes", in_sectors(part.bytes)}}, rbd_name_by_handle(part.handle));
  return store_part(part.handle, {TRY(calls_->change("create", request, "Cannot create an RBD image"))});
}

outcome<void> ceph_store::clone_part(const part_request& part) {
  auto source = TRY(require_part(part.source));
  bool flattens = source.depth >= clone_depth_max;
  auto request = new_image(source.address(), rbd_name_by_handle(part.handle));
  request["flatten"] = flattens;
  std::shared_lock naming{naming_};
  std::string id = TRY(
      calls_->change("clone", request, "Cannot clone an RBD image", flattens ? data_deadline : ceph_change_deadline));
  naming.unlock();
  return store_part(part.handle, {.image = id, .depth = flattens ? 0 : source.depth + 1});
}

outcome<void> ceph_store::take_snapshot(const part_request& part) {
  auto taken = TRY(require_part(part.source));
  taken.is_snapshot = true;
  TRY(store_part(part.handle, taken));
  taken.snapshot =
      TRY(calls_->change("snapshot", {{"id", taken.image}, {"to", part.handle}}, "Cannot take an RBD snapshot"));
  return store_part(part.handle, taken);
}

// Each snapshot waits for the next commit of Ceph's monitors, which is up to a second away.
outcome<void> ceph_store::snapshot_parts(std::span<const part_request> parts) {
  if (parts.empty()) return {};
  auto others = std::async(parts.size() > 1 ? std::launch::async : std::launch::deferred,
                           [&] { return snapshot_parts(parts.subspan(1)); });
  auto first = take_snapshot(parts.front());
  auto rest = others.get();
  return first ? rest : first;
}

outcome<attached_part> ceph_store::attach(const std::string& handle) {
  auto part = TRY(require_part(handle));
  std::shared_lock naming{naming_};
  auto clone_view = [&](const std::string& name) -> outcome<std::string> {
    return TRY(calls_->change("clone", new_image(part.address(), name), "Cannot clone an RBD snapshot"));
  };
  auto attached =
      part.is_snapshot ? attachments_->attach_view(handle, clone_view) : attachments_->attach_image(handle, part.image);
  // not_found would mean that there is no such volume.
  if (!attached && attached.error().code == fault::not_found)
    return fail(fault::backend_failed, attached.error().message);
  return attached;
}

// Readers of the image itself would pass its exclusive lock around, and could not replay a journal.
outcome<attached_part> ceph_store::attach_copy(const std::string& handle) {
  auto part = TRY(require_part(handle));
  std::shared_lock naming{naming_};
  return attachments_->attach_copy(handle, part.image, [&](const std::string& name) -> outcome<std::string> {
    part.is_snapshot = true;
    part.snapshot = TRY(calls_->change("snapshot", {{"id", part.image}, {"to", name}}, "Cannot take an RBD snapshot"));
    return TRY(calls_->change("clone", new_image(part.address(), name), "Cannot clone an RBD snapshot"));
  });
}

outcome<uint64_t> ceph_store::size_of(const std::string& handle) {
  auto part = TRY(require_part(handle));
  auto image = TRY(describe(part.address()));
  auto* sized = part.is_snapshot ? snapshot_with(image, "number", part.snapshot) : &image;
  if (!sized) return fail(fault::backend_failed, "The RBD snapshot of the part " + handle + " is missing");
  return sized->at("bytes").get<uint64_t>();
}

outcome<void> ceph_store::resize(const part_request& part) {
  if (part.bytes <= TRY(size_of(part.handle))) return {};
  auto request = TRY(require_part(part.handle)).address();
  request["bytes"] = in_sectors(part.bytes);
  return calls_->change("grow", request, "Cannot enlarge the RBD image").map([](auto&&) {});
}

outcome<uint64_t> ceph_store::usage(const std::string& handle, usage_of what) {
  if (what == usage_of::quickly || !is_true(calls_->setting("ceph.rbd.du")))
    return fail(fault::unsupported, "The usage of an RBD image is not known without ceph.rbd.du");
  auto part = TRY(require_part(handle));
  return TRY(calls_->ask("usage", part.address(), "Cannot get the usage of the RBD image", std::chrono::minutes{10}))
      .get<uint64_t>();
}

outcome<bool> ceph_store::rename_image(const nlohmann::json& image, const std::string& to) {
  std::string from = image.at("name");
  if (from == to) return true;
  std::unique_lock naming{naming_};
  auto renamed = calls_->change("rename", {{"name", from}, {"id", image.at("id")}, {"to", to}},
                                "Cannot rename the RBD image " + from);
  if (!renamed && renamed.error().code == fault::already_exists) return false;
  return renamed.map([](auto&&) { return true; });
}

// A snapshot that a copy shares keeps the name that it has with its own image.
outcome<bool> ceph_store::rename(const std::string& handle, const part_name& name) {
  if (!TRY(catalog_->holds(handle))) return true;
  auto part = TRY(require_part(handle));
  auto image = TRY(describe(part.address()));
  auto wanted = rbd_name_of(name, handle.ends_with(disk_suffix));
  if (!part.is_snapshot) return rename_image(image, wanted.empty() ? rbd_name_by_handle(handle) : wanted);
  auto title = name.kind == "images" ? "readonly" : "snapshot_" + name.snapshot;
  auto* now = snapshot_with(image, "number", part.snapshot);
  if (!now || now->at("name") == title || image.at("name") != wanted || !is_plain_rbd_name(title)) return true;
  if (snapshot_with(image, "name", title)) return false;
  auto request = part.address();
  request["to"] = title;
  std::unique_lock naming{naming_};
  return calls_->change("rename_snapshot", request, "Cannot rename an RBD snapshot").map([](auto&&) { return true; });
}

// A snapshot that has clones only becomes invisible. Ceph removes it with its last clone.
outcome<void> ceph_store::remove_snapshot(const std::string& handle, const rbd_part& part) {
  auto image = describe(part.address());
  if (!image) return unless_missing(image);
  auto* found =
      part.snapshot != 0 ? snapshot_with(*image, "number", part.snapshot) : snapshot_with(*image, "name", handle);
  if (!found) return {};
  return unless_missing(calls_->change("remove_snapshot", {{"id", part.image}, {"snapshot", found->at("number")}},
                                       "Cannot remove an RBD snapshot"));
}

// Removes an image that no volume has any more, and then its parents of that kind. One with snapshots only frees its
// name. A rename creates an object, which a full pool refuses, so the removal does not depend on it.
outcome<void> ceph_store::collect(std::string image) {
  while (!image.empty() && !TRY(calls_->value_of(zombie_key(image))).empty()) {
    auto facts = describe({{"id", image}});
    TRY(unless_missing(facts));
    auto zombie = "zombie_troupe_" + image;
    outcome<bool> renamed = facts ? rename_image(*facts, zombie) : true;
    if (facts && !facts->at("snapshots").empty()) return renamed.map([](bool) {});
    // Also if it cannot be opened: that completes an interrupted removal.
    std::string name = facts ? facts->at("name").get<std::string>() : zombie;
    TRY(with_removal_claim(*calls_, zombie, data_deadline, [&] {
      return unless_missing(calls_->change("remove", {{"name", zombie}, {"id", image}},
                                           "Cannot remove the RBD image " + name, data_deadline));
    }));
    TRY(calls_->set({{zombie_key(image), ""}}));
    image = facts ? facts->at("parent") : "";
  }
  return {};
}

outcome<void> ceph_store::collect_all() {
  outcome<void> first;
  for (auto all = TRY(calls_->scan(std::string{zombie_prefix})); auto& each : all)
    if (auto done = collect(each.first.substr(zombie_prefix.size())); first) first = done;
  return first;
}

outcome<bool> ceph_store::remove(const std::string& handle, const handle_test&) {
  TRY(attachments_->end_all(handle));
  auto part = TRY(find_part(handle));
  if (!part) { // its creation was interrupted
    auto name = rbd_name_by_handle(handle);
    auto facts = describe({{"name", name}});
    TRY(unless_missing(
        calls_->change("remove", {{"name", name}}, "Cannot remove the RBD image " + name, data_deadline)));
    return collect(facts ? facts->at("parent") : "").map([] { return true; });
  }
  auto removed = part->is_snapshot ? remove_snapshot(handle, *part) : calls_->set({{zombie_key(part->image), "1"}});
  if (!removed && removed.error().code == fault::in_use) return false; // LXD's clones need their protected snapshot
  TRY(std::move(removed));
  if (auto collected = collect(part->image); !collected) {
    needs_collecting_ = true; // the next attempt may no longer find the image's parents
    const bool is_removed_by_another_member = collected.error().code == fault::busy;
    if (!is_removed_by_another_member) return tl::unexpected{collected.error()};
  }
  return calls_->set({{part_key(handle), ""}}).map([] { return true; });
}

void ceph_store::tidy() {
  attachments_->tidy();
  if (needs_collecting_.exchange(false) && !collect_all()) needs_collecting_ = true;
}

outcome<void> ceph_store::check_takeover(const std::vector<std::string>& holders, const volume_id& id) const {
  return catalog_->check_takeover(holders, id);
}

outcome<void> ceph_store::take_over(const std::vector<std::string>& holders, const volume_id& id) const {
  auto entry = TRY(catalog_->take_over(holders, id));
  if (entry && !entry->is_frozen)
    for (auto& handle : entry->parts()) TRY(attachments_->fence_others(handle));
  return {};
}

} // namespace troupe
