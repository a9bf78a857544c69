#include "backends/storage/managed/host_scans.hpp"
#include "backends/storage/managed/managed_driver.hpp"
#include "backends/storage/run_program.hpp"
#include "backends/storage/zfs/zfs_driver.hpp"
#include "backends/storage/zfs/zfs_store.hpp"
#include "messages/try.hpp"
#include "runtime/base/host_programs.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/size.hpp"
#include "runtime/base/text.hpp"

#include <bit>

namespace troupe {
namespace {

// Parents first. The catalog is last, and so says that all are there.
constexpr const char* own_datasets[] = {
    "/containers",         "/virtual-machines",         "/images",         "/custom",         "/deleted",
    "/deleted/containers", "/deleted/virtual-machines", "/deleted/images", "/deleted/custom", "/deleted/views",
    catalog_dataset};
constexpr uint64_t catalog_reservation = 16 << 20; // so that volumes can be deleted from a full pool

bool is_dataset_name(std::string_view name) {
  return !name.empty() && name.size() <= 100 && std::isalpha(static_cast<unsigned char>(name[0])) != 0 &&
         std::ranges::all_of(split(name, '/'), is_zfs_component);
}

std::string uuid_of(const config_map& config) { return std::string{get(config, "volatile.fs_uuid")}; }

// Indexed properties by their numbers, which are part of the disk format.
nlohmann::json properties_of_own(const config_map& config, std::string_view dataset) {
  constexpr int on = 1, posix_acls = 1, xattrs_in_inode = 2, no_device = 3, standard = 0;
  if (dataset.starts_with("/deleted/")) return nlohmann::json::object();
  nlohmann::json out{{pool_property, uuid_of(config)}, {"mountpoint", "legacy"}, {"xattr", xattrs_in_inode}};
  if (dataset == catalog_dataset)
    out.update({{"reservation", catalog_reservation}, {"sync", standard}});
  else
    out.update({{"acltype", posix_acls}, {"setuid", on}, {"exec", on}, {"devices", on}, {"volmode", no_device}});
  return out;
}

outcome<void> hide_zvols(const config_map& config) {
  return hide_from_udev(uuid_of(config), "KERNEL==\"zd*\", PROGRAM==\"" + find_program("zvol_id") +
                                             " $devnode\", RESULT==\"" + base_dataset_of(config) + "/*\"");
}

} // namespace

constexpr value_form zfs_dataset_name{"string", "the name of a zpool or dataset, of at most 100 characters",
                                      is_dataset_name};
constexpr value_form zfs_source{
    "string", "an absolute path, or the name of a zpool or dataset",
    [](std::string_view v) { return v.starts_with('/') ? !has_control_characters(v) : is_dataset_name(v); }};
constexpr value_form zfs_block_size{"string", "a power of two from 512B to 16MiB", [](std::string_view v) {
                                      auto bytes = parse_size(v).value_or(0);
                                      return std::has_single_bit(bytes) && bytes >= 512 && bytes <= 16 << 20;
                                    }};

std::unique_ptr<storage_driver> make_zfs_driver(pool_place place, config_map config) {
  auto store = std::make_unique<zfs_store>(place);
  return std::make_unique<managed_driver>(zfs_traits, std::move(place), std::move(config), std::move(store));
}

std::string zfs_version() {
  constexpr const char* file = "/sys/module/zfs/version";
  if (!is_installed("zpool")) return {};
  if (access(file, F_OK) != 0) static_cast<void>(run_program({"modprobe", "zfs"}));
  return std::string{trimmed(read_whole_file(file).value_or(""))};
}

std::string zfs_store::base() const {
  std::lock_guard lock{mutex_};
  return base_;
}

// The datasets down to that depth, each with the pool that it was created for, or "-".
outcome<std::map<std::string, std::string>> zfs_store::owners_below(const std::string& dataset, int depth) {
  std::map<std::string, std::string> out;
  if (!TRY(calls_.exists(dataset))) return out;
  auto listed = TRY(calls_.run({"zfs", "get", "-H", "-t", "filesystem,volume", "-d", std::to_string(depth), "-o",
                                "name,value,source", pool_property, dataset}));
  for (auto line : split_nonempty(listed, '\n'))
    if (auto row = split(line, '\t'); row.size() == 3)
      out.emplace(row[0], row[2] == "local" || row[2] == "received" ? row[1] : "-");
  return out;
}

outcome<void> zfs_store::complete_dataset(config_map& config) {
  auto source = config["source"];
  auto refuse = [&](const std::string& why) { return fail(fault::invalid, "The source " + source + why); };
  if (config.try_emplace("zfs.pool_name", source).first->second != source)
    return refuse(" is a zpool or dataset, so zfs.pool_name cannot name another one");
  if (state_of_zpool(source).empty()) return refuse(" is not in an imported zpool");
  auto there = TRY(owners_below(source, 1));
  if (there.contains(source + catalog_dataset) && there[source + catalog_dataset] != "-")
    return refuse(" holds a storage pool already; troupe recover brings it back");
  if (there.size() > 1) return refuse(" is not empty; name a new dataset in it, such as " + source + '/' + place_.name);
  if (there.empty() && !TRY(calls_.exists(source.substr(0, source.rfind('/')))))
    return refuse(" has no parent dataset");
  return {};
}

outcome<config_map> zfs_store::complete(config_map config) {
  if (zfs_version().empty())
    return fail(fault::unsupported, "The storage driver zfs needs the packages zfsutils-linux and zfs-dkms");
  std::string source{get(config, "source")};
  bool is_loop = source.empty() || source == loop_file_of(place_);
  if (!is_loop && config.contains("size"))
    return fail(fault::invalid, "The config key size is only for a storage pool in a loop file");
  if (!is_loop) config.insert_or_assign("volatile.initial_source", source);
  if (!is_loop && !source.starts_with('/')) return complete_dataset(config).map([&] { return config; });
  TRY(is_loop ? complete_new_loop(place_, config) : check_new_disk(source, config));
  auto name = config.try_emplace("zfs.pool_name", place_.name).first->second;
  if (!is_dataset_name(name) || name != zpool_of(name))
    return fail(fault::invalid, "A new zpool cannot be named " + name + "; set zfs.pool_name");
  if (!state_of_zpool(name).empty())
    return fail(fault::already_exists, "The zpool " + name + " exists; use it as the source, or set zfs.pool_name");
  if (!is_loop) config.insert_or_assign("source", name);
  return config;
}

void zfs_store::note_repair(std::string text) {
  std::lock_guard lock{mutex_};
  repairs_.push_back(std::move(text));
}

std::vector<std::string> zfs_store::take_repairs() {
  std::lock_guard lock{mutex_};
  return std::exchange(repairs_, {});
}

void zfs_store::adapt(const config_map& config) {
  if (is_true(get(config, maintenance_key.key))) was_open_ = false;
}

// The UUID is in the zpool, so this imports it.
outcome<config_map> zfs_store::recognise(config_map config) {
  auto source = config.try_emplace("source", loop_file_of(place_)).first->second;
  auto missing = [&] { return fail(fault::not_found, "There is no storage pool of type zfs in " + source); };
  if (zfs_version().empty()) return missing();
  if (source == loop_file_of(place_)) TRY(recognise_loop(place_, config));
  const auto label = source.starts_with('/') ? label_of(source) : zpool_label{source, ""};
  const auto& name = label.name;
  if (!label.guid.empty()) TRY(require_no_namesake(label, source));
  if (source != loop_file_of(place_)) config.insert_or_assign("source", name);
  config.insert_or_assign("zfs.pool_name", name);
  if (name.empty() || !TRY(import(config, label.guid))) return missing();
  auto owner = TRY(owners_below(name + catalog_dataset, 0));
  if (owner.empty() || owner.begin()->second == "-") return missing();
  config.insert_or_assign("volatile.fs_uuid", owner.begin()->second);
  return config;
}

outcome<void> zfs_store::create_base(const config_map& config) {
  auto name = base_dataset_of(config);
  bool is_loop = get(config, "source") == loop_file_of(place_);
  std::string device{get(config, is_loop ? "source" : "volatile.initial_source")};
  if (device.starts_with('/') && stored_guid().empty()) TRY(note_creation());
  bool is_imported = is_loop || !device.starts_with('/') ? TRY(import(config)) : !state_of_zpool(name).empty();
  if (!device.starts_with('/')) {
    if (!is_imported) return fail(fault::invalid, "The zpool of " + name + " is missing");
    if (TRY(calls_.exists(name))) return {};
    nlohmann::json properties{{pool_property, uuid_of(config)}, {"mountpoint", "legacy"}};
    return calls_.change({{"call", "create"}, {"name", name}, {"properties", properties}}, "Cannot create " + name);
  }
  if (is_imported && TRY(owners_below(name, 0))[name] == uuid_of(config)) return {};
  if (is_imported) return fail(fault::already_exists, "The zpool " + name + " exists already");
  TRY(is_loop ? create_loop_file(place_, config) : check_new_disk(device, config));
  if (!is_loop && is_true(get(config, "source.wipe"))) TRY(wipe_disk(device));
  return calls_
      .run({"zpool", "create", "-f", "-m", "legacy", "-o", "cachefile=none", "-o", "autotrim=on", "-O",
            "compression=on", "-O", std::string{pool_property} + '=' + uuid_of(config), name, device})
      .map([](auto&&) {});
}

outcome<void> zfs_store::create_own_datasets(const config_map& config) {
  auto root = base_dataset_of(config);
  auto there = TRY(owners_below(root, 2));
  for (std::string_view own : own_datasets) {
    auto name = root + std::string{own};
    if (!there.contains(name))
      TRY(calls_.change({{"call", "create"}, {"name", name}, {"properties", properties_of_own(config, own)}},
                        "Cannot create " + name));
    else if (there[name] != uuid_of(config) && !own.starts_with("/deleted/"))
      return fail(fault::already_exists, "The dataset " + name + " exists already");
  }
  return {};
}

outcome<void> zfs_store::create(const config_map& config, const std::string& catalog) {
  TRY(create_base(config));
  TRY(create_own_datasets(config));
  return open(config, catalog);
}

outcome<void> zfs_store::open(const config_map& config, const std::string& catalog) {
  std::unique_lock lock{mutex_};
  base_ = base_dataset_of(config);
  lock.unlock();
  TRY(hide_zvols(config));
  if (!TRY(import(config))) return fail(fault::wrong_state, "The zpool " + zpool_of(base()) + " is missing");
  if (!is_responsive())
    return fail(fault::wrong_state, "The zpool " + zpool_of(base()) + " is " + state_of_zpool(base()));
  if (TRY(owners_below(base() + catalog_dataset, 0))[base() + catalog_dataset] != uuid_of(config))
    return fail(fault::wrong_state, "The dataset " + base() + " does not hold this storage pool");
  TRY(store_guid());
  TRY(load_parts());
  was_open_ = true;
  was_cleared_ = false;
  auto mount = [&] { return mount_catalog(base() + catalog_dataset, "zfs", catalog); };
  return mount() ? outcome<void>{} : load_key().and_then(mount);
}

// The zpool of a loop file is always exported: it would go on using the file after a restore has replaced that.
outcome<void> zfs_store::close(const config_map& config) {
  was_open_ = false;
  auto name = base_dataset_of(config);
  bool is_loop = get(config, "source") == loop_file_of(place_);
  bool exports = (is_loop || is_true(value_or_default(zfs_keys, config, "zfs.export"))) && name == zpool_of(name);
  if (!exports || state_of_zpool(name).empty() || TRY(owners_below(name, 0))[name] != uuid_of(config)) return {};
  if (auto exported = calls_.run({"zpool", "export", name}); !exported)
    return fail(fault::in_use, exported.error().message);
  remove_udev_rule(uuid_of(config));
  return {};
}

// The catalog cannot tell this if it failed to mount.
outcome<void> zfs_store::require_no_parts(const std::string& root) {
  std::unique_lock lock{mutex_};
  base_ = root;
  parts_.clear();
  handles_.clear();
  lock.unlock();
  TRY(load_parts());
  lock.lock();
  if (handles_.empty()) return {};
  return fail(fault::in_use, "The storage pool " + place_.name + " still holds " + handles_.begin()->first);
}

outcome<void> zfs_store::destroy(const config_map& config) {
  was_open_ = false;
  remove_udev_rule(uuid_of(config));
  if (TRY(import(config)))
    TRY(destroy_imported(config));
  else if (get(config, "source") == loop_file_of(place_))
    TRY(remove_unused_loop_file(base_dataset_of(config)));
  unlink(guid_file().c_str());
  return {};
}

outcome<void> zfs_store::remove_unused_loop_file(const std::string& zpool) {
  const auto file = loop_file_of(place_);
  if (auto renamed = label_of(file).name; !renamed.empty() && renamed != zpool)
    return fail(fault::in_use, "The loop file of the storage pool holds the zpool " + renamed + "; import it as " +
                                   zpool + " again, or move " + file + " away");
  return remove_loop_file(place_);
}

// Datasets of others stay, and with them the datasets, the zpool and the loop file that they are in.
outcome<void> zfs_store::destroy_imported(const config_map& config) {
  auto root = base_dataset_of(config);
  auto there = TRY(owners_below(root, 3));
  if (auto at = there.find(root + catalog_dataset); at != there.end() && at->second == uuid_of(config))
    TRY(require_no_parts(root));
  bool has_deleted = there.contains(root + "/deleted") && there[root + "/deleted"] == uuid_of(config);
  auto destroy_if_ours = [&](const std::string& name) -> outcome<void> {
    auto at = there.find(name);
    if (at == there.end() || (at->second != uuid_of(config) && !(has_deleted && name.starts_with(root + "/deleted/"))))
      return {};
    bool has_children = std::ranges::any_of(there, [&](auto& each) { return each.first.starts_with(name + '/'); });
    if (has_children || !TRY(calls_.snapshots(name)).empty()) return {};
    if (name != zpool_of(name)) TRY(calls_.change({{"call", "destroy"}, {"name", name}}, "Cannot destroy " + name));
    there.erase(name);
    return {};
  };
  for (auto own = std::rbegin(own_datasets); own != std::rend(own_datasets); ++own) TRY(destroy_if_ours(root + *own));
  bool is_our_zpool = root == zpool_of(root) && there[root] == uuid_of(config);
  TRY(destroy_if_ours(root));
  if (!is_our_zpool || !there.empty()) return {};
  auto layout = TRY(calls_.run({"zpool", "list", "-H", "-P", "-v", "-o", "name", root}));
  TRY(calls_.run({"zpool", "destroy", root}));
  for (auto line : split_nonempty(layout, '\n'))
    if (auto disk = split_nonempty(line, '\t')[0]; disk.starts_with("/dev/"))
      TRY(calls_.run({"zpool", "labelclear", std::string{disk}}));
  return get(config, "source") == loop_file_of(place_) ? remove_loop_file(place_) : outcome<void>{};
}

outcome<void> zfs_store::grow(const config_map& config) {
  auto file = TRY(open_path(loop_file_of(place_), O_RDWR | O_NOFOLLOW));
  auto bytes = static_cast<off_t>(TRY(parse_size(get(config, "size"))));
  if (lseek(file.get(), 0, SEEK_END) < bytes && (ftruncate(file.get(), bytes) != 0 || fsync(file.get()) != 0))
    return fail_errno(errno, "Cannot enlarge the loop file " + loop_file_of(place_));
  return calls_.run({"zpool", "online", "-e", base_dataset_of(config), loop_file_of(place_)}).map([](auto&&) {});
}

outcome<pool_space> zfs_store::space() {
  if (!is_responsive()) return fail(fault::wrong_state, "The storage pool " + place_.name + " is unavailable");
  auto now = TRY(calls_.properties(base(), "used available"));
  auto used = parse_number<uint64_t>(now["used"]).value_or(0);
  return pool_space{used, used + parse_number<uint64_t>(now["available"]).value_or(0)};
}

bool zfs_store::is_responsive() const {
  auto state = state_of_zpool(base());
  return state == "ONLINE" || state == "DEGRADED";
}

pool_health zfs_store::check() {
  auto state = state_of_zpool(base());
  auto says =
      "The zpool " + zpool_of(base()) + " is " + (state.empty() ? "not imported" : state + "; see zpool status");
  if (state != "ONLINE" && state != "DEGRADED") return {{{pool_trouble::unavailable, says}}};
  pool_health out;
  if (state == "DEGRADED") out.troubles.emplace(pool_trouble::degraded, says);
  std::lock_guard lock{mutex_};
  out.needs_tidying = !unused_views_.empty();
  return out;
}

} // namespace troupe
