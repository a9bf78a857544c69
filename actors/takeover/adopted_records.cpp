#include "actors/archives/lost_things.hpp"
#include "actors/archives/recovery.hpp"
#include "actors/images/images.hpp"
#include "actors/instances/plans/inherited_ids.hpp"
#include "actors/instances/plans/recorded_idmap.hpp"
#include "actors/messaging/commit.hpp"
#include "actors/operations/helper_steps.hpp"
#include "actors/storage/pools.hpp"
#include "actors/takeover/inventory.hpp"
#include "actors/takeover/saved_descriptions.hpp"
#include "actors/takeover/takeover.hpp"
#include "backends/instance/qemu/firmware.hpp"
#include "backends/instance/qemu/uefi_variables.hpp"
#include "backends/transfer/received_volume.hpp"
#include "messages/json_read.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"

#include <filesystem>

namespace troupe {
namespace {

using json = nlohmann::json;

// The readers of backups expect YAML, in which booleans are text.
json as_in_backup(json entry) {
  for (auto& field : entry)
    if (field.is_boolean()) field = dump_json(field);
  return entry;
}

json all_as_in_backup(const json& entries) {
  auto out = json::array();
  for (auto& each : entries) out.push_back(as_in_backup(each));
  return out;
}

config_map kept_volatile_keys(const json& entry) {
  auto out = identity_keys(entry.at("config"));
  std::erase_if(out, [](auto& each) { return each.first.ends_with(".host_name"); });
  record_disk_idmap(out, entry.at("stored").at("idmap").get<std::string>());
  return out;
}

lost_thing thing_of_entry(const json& entry) {
  lost_thing out{entry.at("pool"), entry.at("project"), entry.at("name"), entry.at("stored").at("id")};
  for (auto& taken : entry.at("snapshots"))
    out.snapshots.push_back({volume_words(taken.at("stored").at("id")), false, kept_volatile_keys(taken)});
  return out;
}

// The marker must be right before a record exists: a start and a return both shift the tree by it.
outcome<root_mount> settle_foreign(const services& with, const json& entry, backup_kind kind) {
  auto driver = TRY(await_driver(with, entry.at("pool").get<std::string>()));
  foreign_volume volume = entry.at("stored");
  auto root = TRY(driver->use(volume.id));
  if (layout_of(kind).is_instance) TRY(save_description(with, volume.id, root.path));
  if (volume.has_files) TRY(settle_received(root.path, kind, volume.idmap));
  return root;
}

// LXD's file may be of another build of the firmware, so its variables are written into a new one. They hold the boot
// entries and the keys of Secure Boot.
outcome<void> copy_uefi_variables(const json& instance, const std::string& volume) {
  constexpr uintmax_t bytes_max = 64 << 20;
  namespace fs = std::filesystem;
  std::error_code none;
  fs::remove(qemu::nvram_path(volume), none); // of an earlier takeover
  auto config = foreign_config(instance, "expanded_config");
  auto link = fs::read_symlink(volume + "/qemu.nvram", none).filename();
  auto path = fs::path{volume} / (link.empty() ? "qemu.nvram" : link);
  if (!fs::is_regular_file(fs::symlink_status(path, none)) || fs::file_size(path) > bytes_max ||
      is_true(get(config, "volatile.apply_nvram")))
    return {};
  auto former = qemu::read_uefi_variables(TRY(read_whole_file(path)));
  if (!former) return {}; // LXD has this file for a BIOS, too
  auto copied = qemu::change_nvram(instance.at("architecture"), config, volume, [&](std::string image) {
    return qemu::with_uefi_variables(std::move(image), *former);
  });
  return copied || copied.error().code == fault::unsupported ? outcome<void>{} : copied;
}

outcome<message<schema::ImageSpec>> image_as_it_was(const json& image, bool is_split) {
  json fields{{"profiles", json::array({"default"})}};
  for (auto* name : {"fingerprint", "filename", "architecture", "size", "type", "public", "auto_update", "cached",
                     "created_at", "expires_at", "uploaded_at", "properties"})
    if (image.contains(name)) fields[name] = image[name];
  if (image.contains("update_source") && image["update_source"].is_object())
    for (auto* name : {"alias", "certificate", "protocol", "server", "image_type"})
      fields["update_source"][name] = image["update_source"].value(name, "");
  return changed(TRY(message_from<schema::ImageSpec>(fields)), [&](schema::ImageSpec::Builder spec) {
    spec.setSplit(is_split);
    if (spec.hasUpdateSource()) spec.getUpdateSource().setTrusted(!image.value("restricted", true));
  });
}

} // namespace

// The image store links the files where it can.
takeover_answer adopt_image(const takeover_call& call) {
  std::string project = call.body.at("project"), fingerprint = call.body.at("fingerprint"), path = call.body.at("path");
  auto key = in_project(project, fingerprint);
  auto upload = std::make_shared<image_upload>();
  upload->metadata = TRY(open_path(path, O_RDONLY));
  if (std::filesystem::exists(path + ".rootfs")) upload->rootfs = TRY(open_path(path + ".rootfs", O_RDONLY));
  auto spec = TRY(image_as_it_was(call.body, static_cast<bool>(upload->rootfs)));
  if (!call.with.db.read().get(table::images, key)) {
    import_image request{in_project_of(call.head, project), upload};
    request.expected_fingerprint = fingerprint;
    TRY(run_operation_and_wait(call.with, role::images, std::move(request)));
  }
  batch change;
  auto records = call.with.db.read();
  change.conditions.push_back(unchanged(records, table::images, key));
  change.writes = {put(table::images, key, spec), image_used(records, project, fingerprint)};
  TRY(commit_and_wait(call.with, change));
  return json::object();
}

takeover_answer adopt_volume(const takeover_call& call) {
  auto& entry = call.body;
  auto index = TRY(volume_described({{"volume", entry}, {"volume_snapshots", entry.at("snapshots")}}));
  auto config = foreign_config(entry);
  config.merge(foreign_config(entry.at("stored"), "options"));
  index.volume = with_config(index.volume, config);
  auto thing = thing_of_entry(entry);
  thing.custom = std::make_shared<volume_index>(std::move(index));
  auto mounted = TRY(settle_foreign(call.with, entry, backup_kind::volume));
  TRY(recover_thing(call.with, call.head, thing));
  return json::object();
}

takeover_answer adopt_instance(const takeover_call& call) {
  auto& entry = call.body;
  auto what = TRY(instance_described({{"container", as_in_backup(entry)},
                                      {"snapshots", all_as_in_backup(entry.at("snapshots"))},
                                      {"volume", entry.at("volume")}}));
  auto thing = thing_of_entry(entry);
  thing.own = kept_volatile_keys(entry);
  auto config = foreign_config(entry, "expanded_config");
  thing.ids = {parse_number<uint32_t>(get(config, "volatile.idmap.base")).value_or(0),
               parse_number<uint32_t>(get(config, "security.idmap.size")).value_or(65536)};
  if (auto whole = shown_id_range(config); keeps_whole_range(call.with.ids, whole, config)) thing.ids = whole;
  thing.own.emplace("volatile.cloud-init.instance-id", thing.name); // as LXD does for an instance without the key
  auto mounted = TRY(settle_foreign(call.with, entry, what.kind()));
  if (what.is_machine()) {
    TRY(copy_uefi_variables(entry, mounted.path));
    config = config_in(what.instance);
    config.emplace("image.vm_layout", "lxd");
    config.emplace("image.vm_serials", entry.value("disk_serials", "lxd"));
    what.instance = with_config(what.instance, config);
  }
  thing.instance = std::make_shared<backup_index>(backup_index{thing.name, thing.pool, "", false, std::move(what)});
  TRY(recover_thing(call.with, call.head, thing));
  return json::object();
}

} // namespace troupe
