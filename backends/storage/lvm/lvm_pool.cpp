#include "backends/host/program_versions.hpp"
#include "backends/storage/lvm/lvm_driver.hpp"
#include "backends/storage/lvm/lvm_store.hpp"
#include "backends/storage/managed/file_systems.hpp"
#include "backends/storage/managed/host_scans.hpp"
#include "backends/storage/managed/managed_driver.hpp"
#include "backends/storage/run_program.hpp"
#include "messages/try.hpp"
#include "runtime/base/size.hpp"
#include "runtime/base/text.hpp"

#include <bit>
#include <unistd.h>

namespace troupe {
namespace {

constexpr std::string_view thin_tag = "troupe.thinpool="; // on the catalog
constexpr unsigned data_low_percent = 80, metadata_low_percent = 75, full_percent = 98;

bool is_lvm_name(std::string_view name) {
  auto is_allowed = [](unsigned char c) {
    return std::isalnum(c) != 0 || c == '+' || c == '_' || c == '.' || c == '-';
  };
  return !name.empty() && name.size() < 128 && name[0] != '-' && name != "." && name != ".." &&
         std::ranges::all_of(name, is_allowed);
}

std::string thin_pool_of(const config_map& config) {
  bool is_thin = is_true(value_or_default(lvm_keys, config, "lvm.use_thinpool"));
  return is_thin ? std::string{value_or_default(lvm_keys, config, "lvm.thinpool_name")} : "";
}

const logical_volume* named(const std::vector<logical_volume>& volumes, std::string_view name) {
  auto at = std::ranges::find(volumes, name, &logical_volume::name);
  return at == volumes.end() ? nullptr : &*at;
}

bool is_tagged(const std::vector<std::string>& tags, const config_map& config) {
  return std::ranges::count(tags, tag_of_pool(config)) > 0;
}

uint64_t percent_of(uint64_t used, uint64_t total) { return total == 0 ? 0 : used * 100 / total; }

pool_health unavailable(std::string why) { return {{{pool_trouble::unavailable, std::move(why)}}}; }

// The first write to a chunk clears or copies all of it. LVM would choose chunks of megabytes to keep the metadata
// small. At 64 bytes for each chunk, it starts at no more than a quarter of its limit.
uint64_t thin_chunk_bytes(uint64_t pool_bytes) {
  constexpr uint64_t chunks_max = (uint64_t{4} << 30) / 64;
  return std::max<uint64_t>(64 << 10, std::bit_ceil(pool_bytes / chunks_max));
}

outcome<void> hide_volumes(const config_map& config) {
  return hide_from_udev(std::string{get(config, "volatile.fs_uuid")},
                        "ENV{DM_VG_NAME}==\"" + std::string{get(config, "lvm.vg_name")} +
                            "\", ENV{DM_LV_NAME}==\"containers_*|virtual-machines_*|images_*|custom_*|troupe_*\"");
}

} // namespace

constexpr value_form lvm_name{"string", "a name of letters, digits and +_.-", is_lvm_name};
constexpr value_form lvm_source{"string", "an absolute path, or the name of a volume group", [](std::string_view v) {
                                  return v.starts_with('/') ? !has_control_characters(v) : is_lvm_name(v);
                                }};
constexpr value_form lvm_size{"string", "a size", [](std::string_view v) { return parse_size(v).has_value(); }};

std::unique_ptr<storage_driver> make_lvm_driver(pool_place place, config_map config) {
  auto store = std::make_unique<lvm_store>(place, config);
  return std::make_unique<managed_driver>(lvm_traits, std::move(place), std::move(config), std::move(store));
}

std::string lvm_version() { return is_installed("lvm") && has_device_mapper() ? version_of_program("lvm") : ""; }

lvm_store::lvm_store(pool_place place, const config_map& config)
    : place_{place}, group_{std::move(place)}, thin_pool_{thin_pool_of(config)} {}

std::string lvm_store::thin_pool() const {
  std::lock_guard lock{mutex_};
  return thin_pool_;
}

store_abilities lvm_store::abilities() const {
  bool is_thin = !thin_pool().empty();
  return {.clones = is_thin,
          .is_sparse = is_thin,
          .size_step = extent_,
          .vm_files_bytes = uint64_t{is_thin ? 10240u : 100u} << 20};
}

outcome<void> lvm_store::complete_existing(config_map& config) {
  auto refuse = [&](const std::string& why) {
    return fail(fault::invalid, "The volume group " + config["source"] + why);
  };
  if (config.try_emplace("lvm.vg_name", config["source"]).first->second != config["source"])
    return refuse(" is the source, so lvm.vg_name cannot name another one");
  if (!TRY(group_.find(config))) return refuse(" does not exist");
  auto volumes = TRY(group_.volumes());
  if (named(volumes, catalog_volume)) return refuse(" holds a storage pool already; troupe recover brings it back");
  auto* thin = named(volumes, thin_pool_of(config));
  if (thin && thin->type != "thin-pool") return refuse(" has a volume " + thin->name + " that is not a thin pool");
  if (thin && !thin->zeroes)
    return refuse(" has a thin pool that would show deleted data to guests; run: lvchange --zero y " +
                  group_.path_of(thin->name));
  if (volumes.size() > (thin ? 1u : 0u) && !is_true(get(config, "lvm.vg.force_reuse")))
    return refuse(" is not empty; set lvm.vg.force_reuse=true to use it beside its other volumes");
  return {};
}

outcome<config_map> lvm_store::complete(config_map config) {
  if (lvm_version().empty())
    return fail(fault::unsupported,
                "The storage driver lvm needs the package lvm2, and a kernel with the device mapper");
  std::string source{get(config, "source")};
  bool is_loop = source.empty() || source == loop_file_of(place_);
  if (thin_pool_of(config).empty() &&
      (config.contains("lvm.thinpool_name") || config.contains("lvm.thinpool_metadata_size")))
    return fail(fault::invalid, "The config keys lvm.thinpool_* need lvm.use_thinpool=true");
  if (!thin_pool_of(config).empty()) config.try_emplace("lvm.thinpool_name", thin_pool_of(config));
  if (!is_loop && config.contains("size"))
    return fail(fault::invalid, "The config key size is only for a storage pool in a loop file");
  if (!is_loop) config.insert_or_assign("volatile.initial_source", source);
  if (!is_loop && !source.starts_with('/')) return complete_existing(config).map([&] { return config; });
  TRY(is_loop ? complete_new_loop(place_, config) : check_new_disk(source, config));
  auto group = config.try_emplace("lvm.vg_name", place_.name).first->second;
  if (!is_lvm_name(group)) return fail(fault::invalid, "A volume group cannot be named " + group + "; set lvm.vg_name");
  if (TRY(group_.find({{"lvm.vg_name", group}})))
    return fail(fault::already_exists,
                "The volume group " + group + " exists; use it as the source, or set lvm.vg_name");
  if (!is_loop) config.insert_or_assign("source", group);
  return config;
}

outcome<config_map> lvm_store::recognise(config_map config) {
  auto source = config.try_emplace("source", loop_file_of(place_)).first->second;
  auto missing = [&] { return fail(fault::not_found, "There is no storage pool of type lvm in " + source); };
  if (lvm_version().empty()) return missing();
  if (source == loop_file_of(place_)) TRY(recognise_loop(place_, config));
  auto group = source.starts_with('/') ? TRY(group_.name_on(source)) : source;
  if (source != loop_file_of(place_)) config.insert_or_assign("source", group);
  config.insert_or_assign("lvm.vg_name", group);
  if (group.empty() || !TRY(group_.find(config))) return missing();
  auto volumes = TRY(group_.volumes());
  auto* catalog = named(volumes, catalog_volume);
  if (!catalog || catalog->tag(pool_tag).empty()) return missing();
  config.insert_or_assign("volatile.fs_uuid", catalog->tag(pool_tag));
  auto thin = catalog->tag(thin_tag);
  config.insert_or_assign(thin.empty() ? "lvm.use_thinpool" : "lvm.thinpool_name", thin.empty() ? "false" : thin);
  return config;
}

// A tenth of the group stays free, so that the metadata can grow.
outcome<void> lvm_store::create_thin_pool(const config_map& config) {
  auto words = stripe_options(config, "volume.");
  words.insert(words.begin(), {"lvcreate", "--yes", "--type", "thin-pool", "--zero", "y", "--extents", "90%FREE",
                               "--addtag", tag_of_pool(config), "--name", thin_pool_of(config), group_.name()});
  if (auto bytes = parse_size(get(config, "lvm.thinpool_metadata_size")).value_or(0); bytes > 0)
    words.insert(words.end(), {"--poolmetadatasize", std::to_string((bytes + 511) / 512) + 's'});
  else
    words.insert(words.end(), {"--chunksize", lvm_bytes(thin_chunk_bytes(TRY(group_.facts()).free))});
  return group_.change(std::move(words));
}

// It is thick if the group has space, and else has all its blocks from the start: a full thin pool must not stop it.
outcome<void> lvm_store::create_catalog(const config_map& config, bool has_thin_pool) {
  auto facts = TRY(group_.facts());
  auto mib = std::clamp<uint64_t>(facts.bytes >> 27, 32, 512);
  std::vector<std::string> words{"lvcreate", "--yes", "--name", catalog_volume, "--addtag", tag_of_pool(config)};
  auto thin = thin_pool_of(config);
  if (!thin.empty()) words.insert(words.end(), {"--addtag", std::string{thin_tag} + thin});
  if (has_thin_pool && facts.free < mib << 20)
    words.insert(words.end(), {"--thin", "--virtualsize", std::to_string(mib) + 'm', group_.path_of(thin)});
  else
    words.insert(words.end(), {"--size", std::to_string(mib) + 'm', group_.name()});
  return group_.change(std::move(words));
}

outcome<void> lvm_store::create(const config_map& config, const std::string& catalog) {
  TRY(hide_volumes(config));
  bool is_new_group =
      get(config, "source") == loop_file_of(place_) || get(config, "volatile.initial_source").starts_with('/');
  if (!TRY(group_.find(config))) {
    if (!is_new_group)
      return fail(fault::invalid, "The volume group " + std::string{get(config, "source")} + " does not exist");
    TRY(group_.create(config, tag_of_pool(config)));
  } else if (is_new_group && !is_tagged(TRY(group_.facts()).tags, config)) {
    return fail(fault::already_exists, "The volume group " + group_.name() + " exists already");
  }
  auto volumes = TRY(group_.volumes());
  auto thin = thin_pool_of(config);
  auto* found = named(volumes, catalog_volume);
  if (found && !is_tagged(found->tags, config))
    return fail(fault::already_exists, "The volume group " + group_.name() + " holds another storage pool");
  if (!found) TRY(create_catalog(config, named(volumes, thin) != nullptr));
  if (!thin.empty() && !named(volumes, thin)) TRY(create_thin_pool(config));
  auto node = TRY(group_.activate(catalog_volume)).node();
  if (!found || !mount_catalog(node, "ext4", catalog)) {
    if (std::ranges::any_of(volumes, [](auto& each) { return !each.tag("troupe.part=").empty(); }) && found)
      return fail(fault::corrupt, "The catalog in " + group_.path_of(catalog_volume) + " cannot be mounted");
    TRY(clear(catalog_volume));
    auto lock = TRY(lock_for_change(place_));
    TRY(run_program(
        {"mkfs.ext4", "-q", "-F", "-m", "0", "-b", "4096", "-i", "4096", "-E", ext4_options_for_zeroed(), node},
        {lock.get()}));
  }
  return open(config, catalog);
}

// LVM refuses to activate a volume that cannot work without the missing disk, also if it is active.
outcome<void> lvm_store::require_disks_of_pool(const std::string& thin) {
  if (!group_.is_degraded()) return {};
  for (const auto& name : {std::string{catalog_volume}, thin})
    if (!name.empty() && !group_.change({"lvchange", "--yes", "--activate", "y", group_.path_of(name)}))
      return fail(fault::wrong_state, "A disk that " + group_.path_of(name) + " needs is missing");
  return {};
}

// An administrator may have replaced the disk that has gone.
outcome<void> lvm_store::follow_disks() {
  auto now = std::chrono::steady_clock::now();
  bool has_lost = std::ranges::any_of(group_.disks(), [](auto& disk) { return access(disk.c_str(), F_OK) != 0; });
  if (!has_lost && (!group_.is_degraded() || now < look_for_disks_at_.load())) return {};
  look_for_disks_at_ = now + std::chrono::seconds{15};
  auto usable = group_.refresh_disks().and_then([&] { return require_disks_of_pool(thin_pool()); });
  if (!usable) is_open_ = false;
  return usable;
}

outcome<void> lvm_store::open(const config_map& config, const std::string& catalog) {
  if (!is_installed("lvm")) return fail(fault::wrong_state, "The program lvm is not installed");
  TRY(hide_volumes(config));
  auto before = group_.disks();
  if (!TRY(group_.find(config)))
    return fail(fault::wrong_state, "The volume group " + std::string{get(config, "lvm.vg_name")} + " is missing");
  auto volumes = TRY(group_.volumes());
  if (auto* ours = named(volumes, catalog_volume); !ours || !is_tagged(ours->tags, config))
    return fail(fault::wrong_state, "The volume group " + group_.name() + " does not hold this storage pool");
  is_metadata_allocated_ = group_.allocate_metadata_area().has_value(); // a full host must not block deletions
  // A disk that has come back may have another number than the active volumes know.
  if (!before.empty() && before != group_.disks() && !group_.is_degraded())
    TRY(group_.change({"vgchange", "--refresh", group_.name()}));
  auto thin = thin_pool_of(config);
  TRY(require_disks_of_pool(thin));
  extent_ = TRY(group_.facts()).extent;
  std::unique_lock lock{mutex_};
  thin_pool_ = thin;
  lock.unlock();
  TRY(load_parts());
  // Older releases, LXD and an interrupted resize leave small snapshots. `check` reports those that stay so.
  if (thin.empty()) static_cast<void>(enlarge_snapshots());
  if (!thin.empty() && !thin_status()) TRY(group_.activate(thin));
  TRY(mount_catalog(TRY(group_.activate(catalog_volume)).node(), "ext4", catalog));
  is_open_ = true;
  return {};
}

outcome<void> lvm_store::close(const config_map& config) {
  is_open_ = false;
  if (!is_installed("lvm") || !TRY(group_.find(config))) return {};
  std::vector<std::string> words{"lvchange", "--yes", "--activate", "n"};
  auto volumes = TRY(group_.volumes());
  for (auto& each : volumes)
    if (is_tagged(each.tags, config) || (!each.tag("troupe.part=").empty() && each.origin.empty()))
      words.push_back(group_.path_of(each.name));
  auto closed = words.size() > 4 ? group_.change(std::move(words)) : outcome<void>{};
  group_.release();
  if (!closed) return fail(fault::in_use, closed.error().message);
  remove_udev_rule(std::string{get(config, "volatile.fs_uuid")});
  return {};
}

// Volumes of others stay, and with them the thin pool, the group and the loop file that they are in.
outcome<void> lvm_store::destroy(const config_map& config) {
  is_open_ = false;
  bool is_loop = get(config, "source") == loop_file_of(place_);
  bool is_gone = !TRY(group_.find(config));
  if (is_gone && is_loop && access(loop_file_of(place_).c_str(), F_OK) == 0)
    if (auto renamed = TRY(group_.name_on(loop_file_of(place_))); !renamed.empty())
      return fail(fault::in_use, "The loop file of the storage pool holds the volume group " + renamed +
                                     "; run: vgrename " + renamed + ' ' + group_.name());
  if (!is_gone) {
    auto volumes = TRY(group_.volumes());
    auto* catalog = named(volumes, catalog_volume);
    auto part = std::ranges::find_if(volumes, [](auto& each) { return !each.tag("troupe.part=").empty(); });
    if (catalog && is_tagged(catalog->tags, config) && part != volumes.end())
      return fail(fault::in_use, "The storage pool " + place_.name + " still holds " + group_.path_of(part->name));
    for (auto& name : {std::string{catalog_volume}, thin_pool_of(config)}) {
      auto* ours = named(volumes, name);
      if (!ours || !is_tagged(ours->tags, config) || std::ranges::count(volumes, name, &logical_volume::pool) > 0)
        continue;
      TRY(group_.change({"lvremove", "--force", "--yes", group_.path_of(name)}));
      std::erase_if(volumes, [&](auto& each) { return each.name == name; });
    }
    is_gone = volumes.empty() && is_tagged(TRY(group_.facts()).tags, config);
    if (is_gone) TRY(group_.change({"vgremove", group_.name()}));
    if (is_gone && !is_loop && group_.disks().size() == 1)
      TRY(group_.change({"pvremove", "--yes", group_.disks().front()}));
  }
  group_.release();
  remove_udev_rule(std::string{get(config, "volatile.fs_uuid")});
  return is_gone && is_loop ? remove_loop_file(place_) : outcome<void>{};
}

outcome<void> lvm_store::grow(const config_map& config) {
  auto loop = TRY(attach_loop(loop_file_of(place_)));
  TRY(group_.refresh_disks());
  if (std::ranges::count(group_.disks(), loop.path) == 0)
    return fail(fault::wrong_state, "The volume group " + group_.name() + " is no longer in its loop file");
  TRY(grow_loop(loop_file_of(place_), TRY(parse_size(get(config, "size")))));
  TRY(group_.change({"pvresize", loop.path}));
  auto facts = TRY(group_.facts());
  if (thin_pool().empty() || facts.free < facts.bytes / 10 + abilities().size_step) return {};
  auto more = (facts.free - facts.bytes / 10) >> 22 << 2;
  return group_.change({"lvextend", "--size", '+' + std::to_string(more) + 'm', group_.path_of(thin_pool())});
}

std::optional<thin_pool_status> lvm_store::thin_status() const {
  auto name = mapper_name(group_.name(), thin_pool());
  for (auto& layer : {name + "-tpool", name})
    if (auto device = find_mapped(layer); device && device->type == "thin-pool")
      return parse_thin_pool_status(device->status, device->bytes);
  return std::nullopt;
}

outcome<void> lvm_store::require_space() const {
  if (group_.is_degraded()) return fail(fault::wrong_state, group_.missing_disk_text());
  auto status = thin_pool().empty() ? std::nullopt : thin_status();
  if (!status) return {};
  bool is_data = status->is_out_of_space || percent_of(status->data_used, status->data_total) >= full_percent;
  if (!is_data && percent_of(status->metadata_used, status->metadata_total) < full_percent) return {};
  return fail(fault::too_large, std::string{"The "} + (is_data ? "data" : "metadata") + " of the thin pool " +
                                    group_.path_of(thin_pool()) + " is full; delete volumes, or enlarge the pool");
}

outcome<pool_space> lvm_store::space() {
  if (auto status = thin_pool().empty() ? std::nullopt : thin_status())
    return pool_space{status->data_used, status->data_total};
  auto facts = TRY(group_.facts());
  return pool_space{facts.bytes - facts.free, facts.bytes};
}

// Returns what has grown. Metadata comes first, since a lack of it damages the pool; LVM keeps a spare copy of it.
outcome<std::string> lvm_store::enlarge_thin_pool(const thin_pool_status& status) {
  constexpr uint64_t mib = 1 << 20;
  const uint64_t extent = std::max<uint64_t>(extent_, mib);
  auto now = std::chrono::steady_clock::now();
  if (std::lock_guard lock{mutex_}; now < ask_for_space_at_ && !status.is_out_of_space) return "";
  auto free = TRY(group_.facts()).free;
  bool is_metadata = percent_of(status.metadata_used, status.metadata_total) >= metadata_low_percent;
  auto kept = is_metadata ? 0 : std::min(free, 2 * status.metadata_total);
  auto more = is_metadata ? std::min(std::max(status.metadata_total, extent), free / 2)
                          : std::min(std::max(status.data_total / 4, 256 * mib), free - kept);
  more = more / extent * extent;
  if (more == 0) {
    std::lock_guard lock{mutex_};
    ask_for_space_at_ = now + std::chrono::seconds{30};
    return "";
  }
  TRY(group_.change({"lvextend", is_metadata ? "--poolmetadatasize" : "--size", '+' + std::to_string(more / mib) + 'm',
                     group_.path_of(thin_pool())}));
  return std::string{is_metadata ? "metadata" : "data"} + " by " + size_text(more);
}

pool_health lvm_store::check() {
  if (!is_open_) return unavailable("The volume group is not active");
  if (auto usable = follow_disks(); !usable) return unavailable(usable.error().message);
  auto out = check_volumes();
  if (!is_metadata_allocated_) {
    auto allocated = group_.allocate_metadata_area();
    is_metadata_allocated_ = allocated.has_value();
    if (!allocated)
      out.troubles[pool_trouble::degraded] = "A power cut can destroy the volume group: " + allocated.error().message;
  }
  if (group_.is_degraded()) out.troubles[pool_trouble::degraded] = group_.missing_disk_text();
  return out;
}

pool_health lvm_store::check_volumes() {
  if (thin_pool().empty()) {
    auto trouble = snapshot_trouble();
    return trouble.empty() ? pool_health{} : pool_health{{{pool_trouble::degraded, trouble}}};
  }
  auto name = "The thin pool " + group_.path_of(thin_pool());
  auto status = thin_status();
  // LVM deactivates a thin pool for a moment when it gets its first volume. This command waits for that one.
  for (int attempt = 0; attempt < 3 && !status; ++attempt)
    if (group_.change({"lvchange", "--yes", "--activate", "y", group_.path_of(thin_pool())})) status = thin_status();
  if (!status || status->has_failed) return unavailable(name + (status ? " has failed" : " is not active"));
  auto data = [&] { return percent_of(status->data_used, status->data_total); };
  auto metadata = [&] { return percent_of(status->metadata_used, status->metadata_total); };
  pool_health out;
  std::string advice = ", and its volume group has no free space";
  if (data() >= data_low_percent || metadata() >= metadata_low_percent) {
    auto grew = enlarge_thin_pool(*status);
    if (!grew) advice = ", and it could not be enlarged: " + grew.error().message;
    out.grew = grew.value_or("");
    status = thin_status().value_or(*status);
  }
  if (status->is_out_of_space)
    out.troubles[pool_trouble::full] = name + " is full" + advice + ". Writes wait for a minute and then fail";
  if (out.grew.empty() && data() >= data_low_percent)
    out.troubles[pool_trouble::data_low] =
        name + " has used over " + std::to_string(data_low_percent) + " % of its data space" + advice;
  if (out.grew.empty() && metadata() >= metadata_low_percent)
    out.troubles[pool_trouble::metadata_low] =
        name + " has used over " + std::to_string(metadata_low_percent) + " % of its metadata space" + advice;
  if (status->is_read_only) out.troubles[pool_trouble::read_only] = name + " is read-only; see the kernel's log";
  if (status->needs_check) out.troubles[pool_trouble::degraded] = name + " needs a repair: see lvconvert --repair";
  return out;
}

} // namespace troupe
