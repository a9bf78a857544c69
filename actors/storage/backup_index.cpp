#include "actors/storage/backup_index.hpp"

#include "actors/config/config_keys.hpp"
#include "actors/config/volatile_keys.hpp"
#include "actors/records/root_volumes.hpp"
#include "actors/storage/volume_options.hpp"
#include "backends/image/backup_limits.hpp"
#include "backends/image/bounded_yaml.hpp"
#include "backends/storage/storage_driver.hpp"
#include "messages/architecture_table.hpp"
#include "messages/json.hpp"
#include "messages/json_read.hpp"
#include "messages/json_text.hpp"
#include "messages/nic_kind.hpp"
#include "messages/time.hpp"

#include <algorithm>
#include <nlohmann/json.hpp>

namespace troupe {
namespace {

using json = nlohmann::json;
constexpr size_t small_yaml_bytes = 1 << 20, yaml_nodes_min = 200'000, yaml_nodes_max = 1'000'000;
constexpr size_t backup_snapshots_max = 16'384;

// What is taken over of an instance and of a snapshot; all else shows the state of a server.
constexpr const char* texts[] = {"name", "description", "architecture", "created_at"};
constexpr const char* flags[] = {"ephemeral", "stateful"};
constexpr const char* trees[] = {"profiles", "config", "devices"};

// The first two mark a VM of LXD or Incus.
constexpr std::string_view read_volatile_keys =
    "volatile.vsock_id volatile.vm.* volatile.uuid volatile.cloud-init.instance-id volatile.machine_type.id";

// What LXD called them until 4.4, and what Incus calls them.
struct renamed_key {
  std::string_view before, now;
};
constexpr renamed_key renamed_keys[] = {{"security.guestapi", "security.devlxd"},
                                        {"security.guestapi.images", "security.devlxd.images"},
                                        {"security.syscalls.blacklist", "security.syscalls.deny"},
                                        {"security.syscalls.blacklist_compat", "security.syscalls.deny_compat"},
                                        {"security.syscalls.blacklist_default", "security.syscalls.deny_default"},
                                        {"security.syscalls.whitelist", "security.syscalls.allow"}};

// What LXD does and this server does not: kept where it can be read, as the backup would be lost otherwise; but not
// what keeps an instance from something, as nobody would miss that in time.
void take_key(json& kept, const std::string& key, const json& value) {
  auto name = present_key_name(key);
  auto row = find_instance_key(name);
  bool set = value.is_string() && !value.get_ref<const std::string&>().empty();
  if (!row || row->refused.empty() || !set) {
    kept[name] = value;
    return;
  }
  if (row->form == &forms::boolean && !is_true(value.get_ref<const std::string&>())) return;
  kept[(name.starts_with("security.syscalls.deny") ? "" : "user.lxd.") + name] = value;
}

const json& part(const json& of, const char* name) {
  static const json none;
  auto at = of.is_object() ? of.find(name) : of.end();
  return at == of.end() ? none : *at;
}

// The depth of the recursion is bounded by yaml_limits::nesting.
bool has_overlong_list(const json& value) {
  if (value.is_array() && value.size() > backup_snapshots_max) return true;
  return value.is_structured() && std::any_of(value.begin(), value.end(), has_overlong_list);
}

std::string word(const json& of, const char* name) {
  const auto& value = part(of, name);
  return value.is_string() ? value.get<std::string>() : "";
}

bool flag(const json& of, const char* name) { return is_true(word(of, name)); }

// Version 2, which LXD writes since 6.4, has a list of volumes, each with its snapshots.
json in_version_1(json config, bool is_custom) {
  for (auto& volume : part(config, "volumes")) {
    auto type = word(volume, "type");
    if (config.contains("volume") || (!type.empty() && (type == "custom") != is_custom)) continue;
    config["volume_snapshots"] = part(volume, "snapshots");
    config["volume"] = volume;
  }
  return config;
}

json in_version_2(json config, const json& pool) {
  json volume = config["volume"];
  volume["pool"] = part(pool, "name");
  if (config.contains("volume_snapshots")) volume["snapshots"] = config["volume_snapshots"];
  if (config.contains("container")) config["instance"] = part(config, "container");
  for (const char* former : {"container", "pool", "volume", "volume_snapshots"}) config.erase(former);
  config.update({{"version", 2}, {"pools", json::array({pool})}, {"volumes", json::array({volume})}});
  return config;
}

// A null is an empty one: `devices: {}` and `devices:` say the same.
json common_fields(const json& of) {
  auto out = json::object();
  for (auto name : texts)
    if (auto value = part(of, name); !value.is_null()) out[name] = value;
  for (auto name : flags) out[name] = flag(of, name);
  for (auto name : trees)
    if (auto value = part(of, name); !value.is_null()) out[name] = value;
  auto config = out.find("config");
  if (config == out.end() || !config->is_object()) return out;
  auto kept = json::object();
  for (auto& [key, value] : config->items())
    if (!is_servers_own(key) || matches_key(read_volatile_keys, key)) take_key(kept, key, value);
  *config = std::move(kept);
  return out;
}

// "c1/snap0" is how some write it.
std::string last_part(const std::string& name) { return name.substr(name.rfind('/') + 1); }

template <class Spec>
std::vector<std::string> names_of(const std::vector<message<Spec>>& snapshots) {
  std::vector<std::string> out;
  out.reserve(snapshots.size());
  for (auto& taken : snapshots) out.push_back(taken.read([](auto s) { return text(s.getName()); }));
  return out;
}

// A stream has the IDs that its server's disk had, and so has LXD's tarball of a custom volume.
config_map idmaps_in(const json& own, const json& snapshots, const char* key) {
  config_map out;
  auto add = [&](const std::string& name, const json& of) {
    if (auto idmap = word(part(of, "config"), key); !idmap.empty() && idmap != "[]") out.emplace(name, idmap);
  };
  add("", own);
  if (snapshots.is_array())
    for (auto& each : snapshots) add(last_part(word(each, "name")), each);
  return out;
}

// Names beside the description: both must list the same snapshots. Whether there are any.
outcome<bool> check_names(const json& index, const std::vector<std::string>& described) {
  std::vector<std::string> named;
  if (auto names = part(index, "snapshots"); names.is_array())
    for (auto& each : names) named.push_back(each.is_string() ? last_part(each.get<std::string>()) : "");
  if (!named.empty() && named != described)
    return fail(fault::invalid, "The two snapshot lists in the backup's index differ");
  return !named.empty();
}

// Other drivers' settings.
bool is_of_driver(std::string_view key) {
  constexpr std::string_view fronts[] = {"volatile.", "block.", "lvm.", "zfs."};
  return std::any_of(std::begin(fronts), std::end(fronts), [&](auto front) { return key.starts_with(front); });
}

json volume_fields(const json& of, const std::string& name) {
  json out{{"name", name}};
  for (auto field : {"description", "content_type", "created_at", "expires_at"})
    if (auto value = part(of, field); !value.is_null()) out[field] = value;
  auto config = part(of, "config");
  if (!config.is_object()) return out;
  for (auto& [key, value] : config.items())
    if (!is_of_driver(key)) out["config"][key] = value;
  return out;
}

template <class Reader>
bool same_settings(Reader a, Reader b) {
  auto config = [](Reader of) {
    auto out = to_map(of.getConfig());
    std::erase_if(out, [](auto& entry) { return entry.first.starts_with("volatile."); });
    return out;
  };
  return canonical_architecture(view(a.getArchitecture())) == canonical_architecture(view(b.getArchitecture())) &&
         a.getEphemeral() == b.getEphemeral() && to_vector(a.getProfiles()) == to_vector(b.getProfiles()) &&
         config(a) == config(b) && to_map(a.getDevices()) == to_map(b.getDevices());
}

template <class Schema>
bool same(const message<Schema>& a, const message<Schema>& b) {
  return a.read([&](auto one) {
    return b.read(
        [&](auto other) { return view(one.getName()) == view(other.getName()) && same_settings(one, other); });
  });
}

// ---- writing

// The fields that REST shows, and what the profiles make of them.
template <class Reader>
json shown(const snapshot& records, std::string_view project, Reader spec) {
  std::string fields = "{";
  write_json_fields(fields, spec);
  auto out = parse_json(fields + "}");
  auto effective =
      expand(records, project, to_vector(spec.getProfiles()), to_map(spec.getConfig()), to_map(spec.getDevices()));
  out["expanded_config"] = effective.config;
  out["expanded_devices"] = effective.devices;
  return out;
}

json volume_json(const std::string& name, const std::string& created, bool machine, const volume_notes& notes) {
  return {{"name", name},
          {"description", notes.description},
          {"content_type", machine ? "block" : "filesystem"},
          {"config", notes.config},
          {"created_at", created}};
}

json pool_json(const snapshot& records, std::string_view name) {
  auto pool = load<schema::PoolSpec>(records, table::pools, name);
  json out{{"name", name}, {"description", ""}, {"status", "Created"}, {"config", json::object()}};
  if (pool) out["driver"] = pool->read([](auto p) { return text(p.getDriver()); });
  return out;
}

json profiles_json(schema::InstanceSpec::Reader instance) {
  auto out = json::array();
  for (auto& name : to_vector(instance.getProfiles())) out.push_back({{"name", name}});
  return out;
}

} // namespace

// The limits grow with the text, so that a small one cannot expand to much. libyaml takes quadratic time for
// directives, which can only precede the content.
outcome<json> read_backup_yaml(std::string_view yaml, const std::string& file) {
  auto what = "The backup's " + file;
  if (yaml.size() > backup_yaml_bytes_max) return fail(fault::too_large, what + " is larger than 64 MiB");
  if (yaml.size() > small_yaml_bytes && (yaml[0] < 'a' || yaml[0] > 'z') && yaml[0] != '{' && !yaml.starts_with("---"))
    return fail(fault::invalid, what + " is larger than 1 MiB, and does not start with a key");
  yaml_limits limits{.bytes = std::max(yaml.size(), small_yaml_bytes),
                     .nodes = std::clamp(yaml.size() / 8, yaml_nodes_min, yaml_nodes_max),
                     .nesting = 12};
  auto all = json_of_yaml(yaml, what, limits);
  if (all && has_overlong_list(*all))
    return fail(fault::too_large, what + " lists more than " + std::to_string(backup_snapshots_max) + " snapshots");
  return all;
}

std::string present_key_name(const std::string& key) {
  auto at =
      std::find_if(std::begin(renamed_keys), std::end(renamed_keys), [&](auto& row) { return row.before == key; });
  return at == std::end(renamed_keys) ? key : std::string{at->now};
}

outcome<backup_description> instance_described(const json& given) {
  auto config = in_version_1(given, false);
  auto instance = part(config, "container");
  if (instance.is_null()) instance = part(config, "instance"); // as LXD 6 writes it
  if (!instance.is_object()) return fail(fault::invalid, "The backup does not say which instance it holds");
  if (flag(part(instance, "config"), "volatile.container.oci")) instance["config"]["image.type"] = "oci";
  backup_description out;
  auto fields = common_fields(instance);
  if (auto type = word(instance, "type"); !type.empty()) fields["type"] = type;
  auto spec = message_from<schema::InstanceSpec>(fields);
  if (!spec) return tl::unexpected{spec.error()};
  out.instance = with_notes(*spec, notes_in(part(config, "volume")));
  auto notes = notes_by_name(part(config, "volume_snapshots"));
  const auto& snapshots = part(config, "snapshots");
  if (!snapshots.is_null() && !snapshots.is_array())
    return fail(fault::invalid, "The backup's snapshots are not a list");
  for (auto& each : snapshots) {
    auto own = common_fields(each);
    own.erase("description");
    own["name"] = last_part(word(each, "name"));
    if (auto expires = part(each, "expires_at"); !expires.is_null()) own["expires_at"] = expires;
    auto taken = message_from<schema::SnapshotSpec>(own);
    if (!taken) return tl::unexpected{taken.error()};
    out.snapshots.push_back(with_notes(*taken, notes[own["name"].get<std::string>()]));
  }
  return out;
}

outcome<backup_index> parse_backup_index(std::string_view yaml) {
  auto all = read_backup_yaml(yaml, "index.yaml");
  if (!all) return tl::unexpected{all.error()};
  auto type = word(*all, "type");
  if (type != "container" && type != "virtual-machine" && !type.empty())
    return fail(fault::unsupported, "A backup of type \"" + type.substr(0, 60) + "\" is not supported yet");
  if (part(*all, "config").is_null())
    return fail(fault::unsupported,
                "The backup is from a server older than LXD 4.12: its index does not describe the instance");
  auto what = instance_described(part(*all, "config"));
  if (!what) return tl::unexpected{what.error()};
  if (what->is_machine() != (type == "virtual-machine"))
    return fail(fault::invalid, "The backup's index has two types for its instance");
  backup_index out{word(*all, "name"), word(*all, "pool"), word(*all, "backend"), flag(*all, "optimized"),
                   std::move(*what)};
  const auto& config = part(*all, "config");
  if (out.optimized)
    out.idmaps = idmaps_in(part(config, config.contains("container") ? "container" : "instance"),
                           part(config, "snapshots"), "volatile.last_state.idmap");
  auto has_snapshots = check_names(*all, names_of(out.what.snapshots));
  if (!has_snapshots) return tl::unexpected{has_snapshots.error()};
  if (!*has_snapshots) out.what.snapshots.clear(); // an instance may still be described with them
  auto name = out.what.instance.read([](auto i) { return text(i.getName()); });
  if (out.name != name) return fail(fault::invalid, "The backup's index has two names for its instance");
  return out;
}

outcome<void> check_streams(std::string_view yaml) {
  if (yaml.empty()) return {};
  auto all = read_backup_yaml(yaml, "optimized_header.yaml");
  if (!all) return tl::unexpected{all.error()};
  auto subvolumes = part(*all, "subvolumes");
  if (!subvolumes.is_array()) return fail(fault::invalid, "The backup's optimized_header.yaml lists no subvolumes");
  for (auto& each : subvolumes)
    if (word(each, "path") != "/")
      return fail(fault::unsupported, "The backup holds subvolumes inside of its instance, which is not supported");
  return {};
}

outcome<backup_description> parse_backup_description(std::string_view yaml) {
  auto all = read_backup_yaml(yaml, "backup.yaml");
  if (!all) return tl::unexpected{all.error()};
  return instance_described(*all);
}

outcome<void> check_same(const backup_description& index, const backup_description& beside) {
  auto differ = [](const std::string& what) {
    return fail(fault::invalid, "The backup's index.yaml and backup.yaml disagree about " + what);
  };
  if (!same(index.instance, beside.instance)) return differ("the instance");
  if (index.snapshots.empty()) return {}; // it may have been packed without them
  if (index.snapshots.size() != beside.snapshots.size()) return differ("the snapshots");
  for (size_t i = 0; i < index.snapshots.size(); ++i)
    if (!same(index.snapshots[i], beside.snapshots[i]))
      return differ("the snapshot \"" + index.snapshots[i].read([](auto s) { return text(s.getName()); }) + "\"");
  return {};
}

backup_texts describe_backup(const snapshot& records, schema::InstanceSpec::Reader instance,
                             const std::vector<message<schema::SnapshotSpec>>& snapshots, bool optimized,
                             bool is_version_2) {
  auto name = text(instance.getName()), project = text(instance.getProject());
  auto pool = pool_json(records, view(instance.getPool()));
  auto type = std::string{word_of(instance.getType())};
  bool machine = instance.getType() == schema::InstanceType::VIRTUAL_MACHINE;
  auto container = shown(records, project, instance);
  container["status"] = "Stopped";
  container["status_code"] = 102;
  json config{{"container", container},
              {"pool", pool},
              {"profiles", profiles_json(instance)},
              {"volume", volume_json(name, container["created_at"], machine, read_notes(instance.getVolumeNotes()))}};
  config["volume"]["type"] = type;
  auto names = json::array();
  for (auto& each : snapshots)
    each.read([&](schema::SnapshotSpec::Reader taken) {
      auto one = shown(records, project, taken);
      names.push_back(text(taken.getName()));
      auto volume = volume_json(text(taken.getName()), one["created_at"], machine, read_notes(taken.getVolumeNotes()));
      volume["expires_at"] = one["expires_at"];
      config["volume_snapshots"].push_back(volume);
      config["snapshots"].push_back(std::move(one));
    });
  if (is_version_2) config = in_version_2(config, pool);
  json index{{"name", name},
             {"backend", pool.value("driver", "")},
             {"pool", pool["name"]},
             {"optimized", optimized},
             {"optimized_header", optimized && pool.value("driver", "") == "btrfs"},
             {"type", type},
             {"config", config}};
  if (!names.empty()) index["snapshots"] = names;
  return {yaml_of_json(index), yaml_of_json(config)};
}

// ---- custom volumes

outcome<volume_index> volume_described(const json& given) {
  auto config = in_version_1(given, true);
  const auto& volume = part(config, "volume");
  const auto& snapshots = part(config, "volume_snapshots");
  if (!volume.is_object()) return fail(fault::invalid, "The backup does not say which volume it holds");
  if (!snapshots.is_null() && !snapshots.is_array())
    return fail(fault::invalid, "The backup's snapshots are not a list");
  auto spec = message_from<schema::VolumeSpec>(volume_fields(volume, word(volume, "name")));
  if (!spec) return tl::unexpected{spec.error()};
  volume_index out{std::move(*spec), {}};
  out.idmaps = idmaps_in(volume, snapshots, "volatile.idmap.last");
  for (auto& each : snapshots) {
    auto taken = message_from<schema::VolumeSnapshotSpec>(volume_fields(each, last_part(word(each, "name"))));
    if (!taken) return tl::unexpected{taken.error()};
    out.snapshots.push_back(std::move(*taken));
  }
  return out;
}

outcome<volume_index> parse_volume_index(std::string_view yaml) {
  auto all = read_backup_yaml(yaml, "index.yaml");
  if (!all) return tl::unexpected{all.error()};
  if (word(*all, "type") != "custom")
    return fail(fault::invalid, "The backup is not of a custom volume: import it as an instance");
  auto read = volume_described(part(*all, "config"));
  if (!read) return read;
  auto out = std::move(*read);
  out.backend = word(*all, "backend");
  out.optimized = flag(*all, "optimized");
  auto has_snapshots = check_names(*all, names_of(out.snapshots));
  if (!has_snapshots) return tl::unexpected{has_snapshots.error()};
  if (!*has_snapshots) out.snapshots.clear();
  return out;
}

outcome<void> check_optimized_export(const snapshot& records, std::string_view pool, bool optimized) {
  auto driver = driver_name_of(records, pool);
  if (!optimized || traits_of(driver).backs_up_streams) return {};
  return fail(fault::unsupported,
              "The storage driver \"" + driver + "\" does not support optimized backups; only btrfs and zfs do");
}

outcome<void> check_optimized_import(const snapshot& records, const principal& who, const std::string& pool,
                                     const std::string& backend) {
  auto driver = driver_name_of(records, pool);
  auto traits = traits_of(driver);
  if (!traits.backs_up_streams || backend != traits.streams)
    return fail(fault::unsupported, "An optimized backup of the storage driver \"" + backend.substr(0, 60) +
                                        "\" cannot be imported into the pool \"" + pool + "\" of driver \"" + driver +
                                        "\": both must be btrfs, or both zfs; export it without --optimized-storage");
  if (may_supply_streams(who, traits)) return {};
  return fail(fault::forbidden,
              "Only an administrator may import an optimized backup of ZFS, because the kernel parses "
              "it; export it without --optimized-storage");
}

std::string describe_volume(const snapshot& records, schema::VolumeSpec::Reader volume,
                            const std::vector<message<schema::VolumeSnapshotSpec>>& snapshots, bool optimized,
                            bool is_version_2) {
  auto fields = [](auto spec) {
    std::string text = "{";
    write_json_fields(text, spec);
    return parse_json(text + "}");
  };
  auto pool = pool_json(records, view(volume.getPool()));
  json index{{"name", text(volume.getName())},
             {"backend", pool.value("driver", "")},
             {"pool", pool["name"]},
             {"optimized", optimized},
             {"optimized_header", optimized && pool.value("driver", "") == "btrfs"},
             {"type", "custom"}};
  index["config"]["volume"] = fields(volume);
  for (auto& each : snapshots) index["config"]["volume_snapshots"].push_back(each.read(fields));
  if (!snapshots.empty()) index["snapshots"] = names_of(snapshots);
  if (is_version_2) index["config"] = in_version_2(index["config"], pool);
  return yaml_of_json(index);
}

outcome<std::string> index_version(uint32_t requested) {
  if (requested > 2) return fail(fault::unsupported, "The version of a backup must be 1 or 2");
  return std::to_string(std::max(requested, 1U));
}

} // namespace troupe
