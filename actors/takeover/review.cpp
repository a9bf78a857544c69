#include "actors/config/instance_kinds.hpp"
#include "actors/config/project_keys.hpp"
#include "actors/instances/plans/inherited_ids.hpp"
#include "actors/storage/backup_index.hpp"
#include "actors/storage/volume_options.hpp"
#include "actors/takeover/inventory.hpp"
#include "actors/takeover/takeover.hpp"
#include "backends/storage/dir/project_quota.hpp"
#include "backends/storage/ids/disk_ids.hpp"
#include "backends/storage/pool_config.hpp"
#include "backends/storage/pool_layout.hpp"
#include "backends/storage/run_program.hpp"
#include "messages/nic_kind.hpp"
#include "net/network_driver.hpp"

#include <set>

namespace troupe {
namespace {

using json = nlohmann::json;
using entry_check = std::function<outcome<void>(const config_map& one_entry)>;

// Without these, a guest or a tenant could do more than before.
constexpr std::string_view restricting_keys =
    "security.syscalls.deny* security.sev* security.selinux.* "
    "security.acls* limits.instances limits.disk* restricted restricted.storage-pools.access";

class inventory_review {
public:
  explicit inventory_review(const takeover_call& call) : with_{call.with}, all_(call.body) {}

  json run() && {
    review_server();
    for (auto& project : all_["projects"])
      keep_supported(title_of_entry("Project", project), project, check_project_config);
    for (auto& network : all_["networks"]) review_network(network);
    for (auto& profile : all_["profiles"]) review_settings(title_of_entry("Profile", profile), profile);
    for (auto& pool : all_["pools"]) review_pool(pool);
    for (auto& instance : all_["instances"]) review_instance(instance);
    for (auto& volume : all_["volumes"]) review_volume(volume);
    if (all_["obstacles"].empty()) rehearse_records(with_, all_);
    return std::move(all_);
  }

private:
  void differs(const std::string& title, const std::string& text) {
    all_["differences"].push_back(title + ": " + text);
  }
  void blocks(const std::string& title, const std::string& text) { all_["obstacles"].push_back(title + ": " + text); }

  // A key that Troupe refuses is kept where it can be read. An empty `title` reports nothing.
  void keep_supported(const std::string& title, json& entry, const entry_check& check) {
    config_map kept;
    for (auto& [key, value] : foreign_config(entry)) {
      auto good = value.empty() ? outcome<void>{} : check({{key, value}});
      if (!value.empty() && (good || !key.starts_with("volatile."))) kept[good ? key : "user.lxd." + key] = value;
      if (good || title.empty() || key.starts_with("volatile.")) continue;
      if (matches_key(restricting_keys, key))
        blocks(title, good.error().message + "; unset " + key + " first");
      else
        differs(title, key + " has no effect, and is kept as user.lxd." + key + " (" + good.error().message + ")");
    }
    entry["config"] = kept;
  }

  // The values of unsupported keys may be secrets, so they are dropped.
  void review_server() {
    auto& config = all_["server"]["config"];
    for (auto before = config; auto& [key, value] : before.items()) {
      auto good = value.is_string() ? check_server_config({{key, value}}) : outcome<void>{};
      if (matches_key("authorization.scriptlet openfga.*", key))
        blocks("Server",
               "Troupe does not enforce " + key + "; unset it first, and restrict the clients in another way");
      else if (!value.is_string() || key == "core.trust_password")
        differs("Server", key + " cannot be read, and must be set again");
      else if (matches_key("storage.images_volume storage.backups_volume", key))
        differs("Server", key + " is not set; its volume stays as a custom volume, and images are copied out of it");
      else if (good && key != "cluster.https_address")
        continue;
      else if (!good && !key.starts_with("volatile."))
        differs("Server", key + " is not set (" + good.error().message + ")");
      config.erase(key);
    }
  }

  void review_network(json& network) {
    auto title = title_of_entry("Network", network);
    auto* driver = with_.network_drivers(network.value("type", ""));
    if (!driver) return blocks(title, "its type " + network.value("type", "") + " is not supported");
    keep_supported(title, network, [&](auto& one) { return driver->keys().check(one); });
  }

  // Of a profile, an instance or a snapshot.
  void review_settings(const std::string& title, json& entry) {
    config_map renamed;
    for (auto& [key, value] : foreign_config(entry)) renamed[present_key_name(key)] = value;
    entry["config"] = renamed;
    keep_supported(title, entry, [](const config_map& one) {
      return one.begin()->first.starts_with("volatile.") ? outcome<void>{} : check_instance_config(one);
    });
    for (auto& [name, device] : entry["devices"].items())
      if (auto good = check_devices({{name, device.get<config_map>()}}); !good && !title.empty())
        blocks(title, good.error().message);
  }

  void review_pool(json& pool) {
    auto title = title_of_entry("Storage pool", pool);
    std::string name = pool.at("name"), driver = pool.at("driver"), directory = all_.at("directory");
    if (traits_of(driver).name.empty()) return blocks(title, "its driver " + driver + " is not supported");
    for (auto [needed_by, program] : {std::pair{"zfs", "zpool"}, {"lvm", "lvm"}}) // the snap has its own
      if (driver == needed_by && !is_installed(program))
        return blocks(title, std::string{"the program "} + program + " is not installed");
    if (pool.value("buckets", 0) > 0) return blocks(title, "buckets cannot be taken over");
    if (traits_of(driver).holds == pool_content::buckets)
      return blocks(title, "a pool for buckets cannot be taken over; delete it, and create it again in Troupe");
    if (pool.value("status", "Created") != "Created") return blocks(title, "it is not available");
    keep_supported(title, pool, [&](auto& one) {
      bool is_uuid_source = driver == "btrfs" && one.contains("source"); // replaced below
      return is_uuid_source ? outcome<void>{}
                            : check_pool_config(driver, one).and_then([&] { return check_pool_defaults(driver, one); });
    });
    foreign_pool found{driver, foreign_config(pool)};
    if (auto source = open_directory(found.config["source"]);
        driver == "dir" && source && !has_project_quotas(source->get()))
      without_quotas_.insert(name);
    auto volumes = locate_foreign_pool(place_of_pool(with_, name), directory, found).and_then([&] {
      return assign_volumes(all_, pool);
    });
    if (!volumes) return blocks(title, volumes.error().message);
    found.volumes = std::move(*volumes);
    if (found.config["source"].starts_with(directory + '/'))
      differs(title, "it stays in " + found.config["source"] + ", which purging the old server's package would delete");
    if (driver == "cephfs" && std::ranges::any_of(found.volumes, [](auto& each) { return !each.snapshot.empty(); }))
      blocks(title, "the snapshots of CephFS volumes cannot be taken over; copy or delete them first");
    pool["stored"] = found;
  }

  // LXD has not enforced this size, so the volume may be larger.
  void drop_root_size(const std::string& title, json& instance) {
    for (auto& [name, device] : instance["expanded_devices"].items()) {
      if (device.value("type", "") != "disk" || device.value("path", "") != "/" || device.erase("size") == 0) continue;
      instance["devices"][name] = device;
      if (!title.empty()) differs(title, "the size of its root disk is unset, because its pool has no project quotas");
    }
  }

  void review_container_ids(const std::string& title, const json& instance) {
    auto config = foreign_config(instance, "expanded_config");
    auto was = shown_id_range(config), all = with_.ids;
    bool is_isolated = is_true(get(config, "security.idmap.isolated"));
    bool fits = was.host >= all.host && uint64_t{was.host} + was.size <= uint64_t{all.host} + all.size;
    if (was.size == 0 || (is_isolated ? fits || config.contains("security.idmap.base") : fits && was.host == all.host))
      return;
    auto range = std::to_string(was.host) + ':' + std::to_string(was.size);
    differs(title,
            "it gets other host IDs, so files in directories of the host change their owners for it. To avoid that, "
            "give root the old server's range in /etc/subuid and /etc/subgid, and restart Troupe; this container has " +
                range);
  }

  void review_instance(json& instance) {
    auto title = title_of_entry("Instance", instance);
    bool is_vm = instance.at("type") == "virtual-machine";
    if (auto config = foreign_config(instance);
        is_true(get(config, "volatile.container.oci")) && is_true(get(config, "security.privileged")))
      blocks(title, "it is a privileged application container, which Troupe does not run");
    review_settings(title, instance);
    bool loses_size = !is_vm && without_quotas_.contains(instance.at("pool"));
    if (loses_size) drop_root_size(title, instance);
    for (auto& taken : instance["snapshots"]) {
      review_settings("", taken);
      if (auto good = check_devices(taken["devices"].is_object() ? taken["devices"].get<device_map>() : device_map{});
          !good)
        blocks(title, "its snapshot " + taken.value("name", "") + ": " + good.error().message);
      if (loses_size) drop_root_size("", taken);
      if (std::exchange(taken["stateful"], false) == true)
        differs(title, "its snapshot " + taken.value("name", "") + " is kept without its saved memory");
    }
    json expanded{{"config", instance["expanded_config"]}, {"devices", json::object()}};
    review_settings("", expanded);
    auto type = is_vm ? schema::InstanceType::VIRTUAL_MACHINE : schema::InstanceType::CONTAINER;
    if (auto good = check_kind(type, {foreign_config(expanded), instance["expanded_devices"].get<device_map>()}); !good)
      blocks(title, good.error().message);
    if (std::exchange(instance["stateful"], false) == true) differs(title, "it boots without its saved memory");
    if (instance.value("status", "") == "Frozen") differs(title, "it is frozen, and will run");
    if (instance.value("ephemeral", false) && instance.value("status", "") != "Stopped")
      blocks(title, "it is ephemeral, and would be deleted when it stops");
    if (!is_vm) review_container_ids(title, instance);
    if (instance.value("backups", 0) > 0) differs(title, "its backups stay in the old server's directory");
  }

  void review_volume(json& volume) {
    auto pool = std::ranges::find_if(all_["pools"], [&](auto& each) { return each.at("name") == volume.at("pool"); });
    if (!volume.contains("stored")) return;
    auto keys = volume_keys_of(pool->at("driver").get<std::string>());
    auto title = title_of_entry("Storage volume", volume);
    bool loses_size = without_quotas_.contains(volume.at("pool")) && volume["stored"].at("has_files");
    auto review = [&](const std::string& as, json& entry) {
      for (auto& [key, value] : driver_options(foreign_config(entry))) entry["config"].erase(key);
      keep_supported(as, entry, [&](const config_map& one) -> outcome<void> {
        if (loses_size && one.contains("size")) return fail(fault::unsupported, "its pool has no project quotas");
        return check_config({.owner = "volume", .keys = keys}, one);
      });
    };
    review(title, volume);
    for (auto& taken : volume["snapshots"]) review("", taken);
  }

  const services& with_;
  json all_;
  std::set<std::string> without_quotas_; // pools
};

} // namespace

takeover_answer review_inventory(const takeover_call& call) { return inventory_review{call}.run(); }

} // namespace troupe
