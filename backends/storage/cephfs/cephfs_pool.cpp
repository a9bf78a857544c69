#include "backends/host/replace_file.hpp"
#include "backends/storage/ceph/ceph_calls.hpp"
#include "backends/storage/cephfs/cephfs_driver.hpp"
#include "backends/storage/cephfs/write_barrier.hpp"
#include "backends/storage/mounts.hpp"
#include "backends/storage/pool_volumes.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"
#include "runtime/base/uuid.hpp"

#include <filesystem>
#include <sys/stat.h>
#include <sys/xattr.h>

namespace troupe {
namespace {

// An object of the data pool with a key for each holder: {"pool", "path", "client"}. It is not a file, because a lost
// member's session could keep the others from reading that.
constexpr const char* members_object = "troupe.members";
constexpr const char* top_directories[] = {"/.members", "/.volumes", "/custom"};

std::string field_of(const std::string& json, const char* name) {
  auto parsed = try_parse_json(json);
  return parsed.is_object() ? parsed.value(name, "") : "";
}

} // namespace

std::string cephfs_version() { return kernel_cephfs().is_supported() ? ceph_release_of("rados") : ""; }

cephfs_driver::cephfs_driver(pool_place place, config_map config)
    : place_{std::move(place)}, root_{place_.directory + "/.mount"}, calls_{std::make_shared<ceph_calls>(
                                                                         place_, config_map{})} {
  take_config(std::move(config));
}

config_map cephfs_driver::take_config(config_map config) {
  holder_ = get(config, holder_key);
  members_.emplace(place_.name, root_ + "/.members", holder_);
  static_cast<void>(adapt(config));
  return config;
}

outcome<void> cephfs_driver::adapt(const config_map& config) {
  std::lock_guard lock{settings_};
  config_ = config;
  calls_->configure(
      ceph_calls::config_for({std::string{value_or_default(cephfs_keys, config, "cephfs.cluster_name")},
                              std::string{value_or_default(cephfs_keys, config, "cephfs.user.name")}, data_pool_}));
  return {};
}

std::string cephfs_driver::setting(std::string_view key) const {
  std::lock_guard lock{settings_};
  return std::string{value_or_default(cephfs_keys, config_, key)};
}

cephfs_site cephfs_driver::site() const {
  auto out = cephfs_site_of(setting("cephfs.cluster_name"), setting("cephfs.user.name"), setting("cephfs.path"));
  out.fscache = is_true(setting("cephfs.fscache"));
  out.is_own_client = true;
  return out;
}

outcome<config_map> cephfs_driver::with_site(config_map config) const {
  TRY(check_pool_config(cephfs_traits.name, config));
  if (!host_cephfs_mounter().is_supported())
    return fail(fault::unsupported,
                "The storage driver cephfs needs the package ceph-common, and a kernel with CephFS");
  std::string path{get(config, "cephfs.path", get(config, "source"))};
  if (path.empty()) return fail(fault::invalid, "A cephfs pool needs a source: FILE_SYSTEM or FILE_SYSTEM/PATH");
  if (get(config, "source", path) != path)
    return fail(fault::invalid, "The config keys source and cephfs.path name different directories");
  config["source"] = config["cephfs.path"] = path;
  for (auto* key : {"cephfs.cluster_name", "cephfs.user.name"})
    config.insert_or_assign(key, std::string{value_or_default(cephfs_keys, config, key)});
  return config;
}

// Ceph is not asked here: one that is down would hold up the changes of all pools.
outcome<config_map> cephfs_driver::complete(config_map config) {
  config.insert_or_assign(std::string{holder_key}, make_uuid_v4());
  return take_config(TRY(with_site(std::move(config))));
}

outcome<config_map> cephfs_driver::recognise(config_map given) {
  auto config = take_config(TRY(with_site(std::move(given))));
  std::vector<std::string> found;
  if (TRY(find_file_system()))
    for (auto all = TRY(registered_members()); auto& [holder, pool] : all)
      if (holder == get(config, holder_key, holder)) found.push_back(holder);
  if (found.empty()) return fail(fault::not_found, "There is no storage pool in " + config["source"]);
  if (found.size() > 1)
    return fail(fault::invalid,
                "Several servers use " + config["source"] +
                    "; set volatile.holder to the one whose volumes to recover: " + joined(found, ", "));
  config[std::string{holder_key}] = found.front();
  return take_config(std::move(config));
}

// Afterwards `calls_` reach its data pool.
outcome<bool> cephfs_driver::find_file_system() {
  auto all = TRY(calls_->query({{"prefix", "fs ls"}}, "Cannot list the file systems of Ceph"));
  for (auto name = site().file_system; auto& each : all) {
    if (each.value("name", "") != name) continue;
    std::unique_lock lock{settings_};
    data_pool_ = each.value("/data_pools/0"_json_pointer, "");
    auto config = config_;
    lock.unlock();
    return adapt(config).map([] { return true; });
  }
  return false;
}

outcome<void> cephfs_driver::require_file_system() {
  if (TRY(find_file_system())) return {};
  return fail(fault::invalid,
              "The CephFS " + site().file_system +
                  " does not exist; create it, or set cephfs.create_missing, cephfs.meta_pool and cephfs.data_pool");
}

outcome<void> cephfs_driver::create_file_system() {
  auto name = site().file_system, meta = setting("cephfs.meta_pool"), data = setting("cephfs.data_pool");
  if (meta.empty() || data.empty() || meta == data)
    return fail(fault::invalid,
                "cephfs.create_missing needs two different OSD pools in cephfs.meta_pool and cephfs.data_pool");
  auto existing = TRY(calls_->query({{"prefix", "osd pool ls"}}, "Cannot list the OSD pools"));
  for (auto& pool : {meta, data})
    if (std::ranges::find(existing, nlohmann::json(pool)) == existing.end())
      TRY(calls_->create_osd_pool(pool, setting("cephfs.osd_pg_num"), setting("cephfs.osd_pool_size")));
  return calls_
      ->command({{"prefix", "fs new"}, {"fs_name", name}, {"metadata", meta}, {"data", data}},
                "Cannot create the CephFS " + name)
      .map([](auto&&) {});
}

outcome<void> cephfs_driver::check_servers() {
  auto name = site().file_system;
  auto state =
      TRY(calls_->query({{"prefix", "fs get"}, {"fs_name", name}}, "Cannot get the state of the CephFS " + name));
  auto servers = state.value("/mdsmap/info"_json_pointer, nlohmann::json::object());
  auto is_active = [](const nlohmann::json& one) {
    return one.value("state", "") == "up:active" && !one.contains("laggy_since");
  };
  if (std::ranges::any_of(servers, is_active)) return {};
  return fail(fault::unavailable, "The CephFS " + name + " has no active metadata server; see ceph fs status");
}

// The holders that use this directory, with the names of their storage pools.
outcome<config_map> cephfs_driver::registered_members() {
  config_map out;
  for (auto all = TRY(calls_->scan("", members_object)); auto& [holder, facts] : all)
    if (field_of(facts, "path") == site().path) out.emplace(holder, field_of(facts, "pool"));
  return out;
}

outcome<void> cephfs_driver::register_client() {
  char client[64]; // "client4711"; kernels before 5.12 do not tell it
  auto size = getxattr(root_.c_str(), "ceph.client_id", client, sizeof client);
  std::string id{trimmed({client, static_cast<size_t>(std::max<ssize_t>(size, 0))}, "client.")};
  nlohmann::json facts{{"pool", place_.name}, {"path", site().path}, {"client", id}};
  return calls_->set({{holder_, dump_json(facts, {.on_bad_utf8 = bad_utf8::replace})}}, {}, members_object);
}

outcome<std::string> cephfs_driver::client_of(const std::string& holder) {
  return field_of(TRY(calls_->value_of(holder, members_object)), "client");
}

// The mount point exists only if the pool was mounted once. Without it, `destroy` need not reach Ceph.
outcome<void> cephfs_driver::mount_root() {
  if (is_mount_point(root_)) return {};
  TRY(make_pool_directory(place_.directory));
  bool is_new = mkdir(root_.c_str(), 0700) == 0;
  auto mounted = host_cephfs_mounter().mount(site(), root_);
  if (!mounted && is_new) rmdir(root_.c_str());
  return mounted ? sync_folder(place_.directory) : mounted;
}

// A Ceph user that is restricted to the directory cannot mount the top, so the directory is tried first.
outcome<void> cephfs_driver::mount_or_create_root() {
  if (auto mounted = mount_root(); mounted || mounted.error().code != fault::not_found) return mounted;
  auto top = site();
  auto path = std::exchange(top.path, "/"), temporary = place_.directory + "/.top";
  mkdir(temporary.c_str(), 0700);
  auto made = host_cephfs_mounter().mount(top, temporary).and_then([&]() -> outcome<void> {
    std::error_code problem;
    std::filesystem::create_directories(temporary + path, problem);
    static_cast<void>(detach_mount(temporary));
    return problem ? fail_errno(problem.value(), "Cannot create " + path + " in the CephFS") : outcome<void>{};
  });
  rmdir(temporary.c_str());
  return made.and_then([&] { return mount_root(); });
}

outcome<void> cephfs_driver::make_layout() {
  for (auto all = TRY(registered_members()); auto& [holder, pool] : all)
    if (pool != place_.name) return fail(fault::in_use, setting("source") + " is in use by the storage pool " + pool);
  auto names = TRY(read_names(root_));
  if (!names.empty() && std::ranges::count(names, ".members") == 0)
    return fail(fault::invalid, "The source " + setting("source") + " is not empty");
  for (auto* name : top_directories)
    if (mkdir((root_ + name).c_str(), 0700) != 0 && errno != EEXIST)
      return fail_errno(errno, "Cannot create " + root_ + name);
  TRY(make_pool_directory(layout().directory()));
  return layout().make();
}

outcome<void> cephfs_driver::create() {
  std::lock_guard lock{pool_};
  TRY(make_pool_directory(place_.directory));
  if (is_true(setting("cephfs.create_missing")) && !TRY(find_file_system())) TRY(create_file_system());
  TRY(require_file_system());
  TRY(mount_or_create_root());
  return make_layout();
}

outcome<void> cephfs_driver::open() {
  std::lock_guard lock{pool_};
  TRY(check_servers());
  TRY(require_file_system());
  if (is_mount_point(root_) && !layout().require_made()) TRY(detach_mount(root_)); // it was evicted for good
  TRY(mount_root());
  TRY(layout().complete());
  TRY(write_barrier::begin(root_)); // so that no start of an instance is told of the writes that an eviction has lost
  TRY(register_client());
  auto link = place_.directory + "/custom"; // where administrators know the volumes from LXD
  if (symlink(".mount/custom", link.c_str()) != 0 && errno != EEXIST) return fail_errno(errno, "Cannot create " + link);
  is_up_ = true;
  return {};
}

outcome<void> cephfs_driver::close() {
  std::lock_guard lock{pool_};
  is_up_ = false;
  calls_->disconnect();
  return is_mount_point(root_) ? detach_mount(root_) : outcome<void>{};
}

outcome<void> cephfs_driver::unregister() {
  if (TRY(calls_->value_of(holder_, members_object)).empty()) return {};
  return calls_->set({{holder_, ""}}, {}, members_object);
}

// Only empty directories are removed, so the last member takes those that all have used.
outcome<void> cephfs_driver::leave_file_system() {
  if (!TRY(find_file_system())) return {};
  TRY(check_servers());
  if (auto mounted = mount_root(); !mounted)
    return mounted.error().code == fault::not_found ? outcome<void>{} : mounted;
  if (access(layout().directory().c_str(), F_OK) != 0 && errno == ENOENT) return {};
  is_up_ = true;
  if (layout().require_made()) TRY(empty_trash());
  TRY(unmake_pool(layout()));
  TRY(unregister());
  TRY(remove_pool_directory(layout().directory()));
  for (auto* name : top_directories)
    if (rmdir((root_ + name).c_str()) != 0 && errno != ENOENT) break;
  return {};
}

outcome<void> cephfs_driver::destroy() {
  if (std::lock_guard lock{pool_}; is_mount_point(root_) || access(root_.c_str(), F_OK) == 0) TRY(leave_file_system());
  return remove_directory();
}

outcome<void> cephfs_driver::remove_directory() {
  TRY(close());
  auto temporary = place_.directory + "/.top";
  if (is_mount_point(temporary)) TRY(detach_mount(temporary));
  unlink((place_.directory + "/custom").c_str());
  for (auto& directory : {temporary, root_, place_.directory}) TRY(remove_pool_directory(directory));
  return {};
}

outcome<pool_space> cephfs_driver::space() {
  TRY(require_up());
  return calls_->space_of(calls_->site().pool);
}

// The monitors are asked first, because a look at the mount hangs while Ceph is down.
pool_health cephfs_driver::check() {
  auto healthy = check_servers().and_then([&] { return layout().require_made(); });
  if (healthy) return {.troubles = {}, .needs_tidying = has_trash_->exchange(false)};
  is_up_ = false;
  return {{{pool_trouble::unavailable, healthy.error().message}}};
}

outcome<void> cephfs_driver::require_up() const {
  if (is_up_) return {};
  return fail(fault::wrong_state, "The storage pool " + place_.name + " is unavailable: its CephFS does not answer");
}

} // namespace troupe
