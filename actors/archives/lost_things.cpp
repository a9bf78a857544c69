#include "actors/archives/lost_things.hpp"

#include "actors/records/architecture.hpp"
#include "actors/records/names.hpp"
#include "actors/records/trash_records.hpp"
#include "actors/records/versioned_ids.hpp"
#include "actors/storage/volume_owner.hpp"
#include "actors/storage/volume_snapshots.hpp"
#include "backends/image/bounded_yaml.hpp"
#include "messages/config_key.hpp"
#include "messages/json_read.hpp"
#include "messages/try.hpp"
#include "runtime/base/uuid.hpp"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <set>

namespace troupe {
namespace {

using json = nlohmann::json;

json member(const json& of, const char* name) {
  auto at = of.is_object() ? of.find(name) : of.end();
  return at == of.end() ? json{} : *at;
}

std::string word_in(const json& of, const char* name) {
  auto value = member(of, name);
  return value.is_string() ? value.get<std::string>() : std::string{};
}

uint64_t number_in(const json& of, const char* name) { return std::strtoull(word_in(of, name).c_str(), nullptr, 10); }

// Null: there is none. One that is empty after a power cut, or damaged, is a list: it says nothing.
json read_label(const volume_labels& labels, const volume_id& volume) {
  auto text = labels.read(volume);
  if (!text) return nullptr;
  auto says = json_of_yaml(*text, "The label", {.bytes = volume_labels::bytes_max, .nodes = 200'000});
  return says && says->is_object() ? std::move(*says) : json::array();
}

outcome<void> check_label(const json& says, const volume_id& volume) {
  if (!says.is_array()) return {};
  return fail(fault::corrupt,
              "Its label, .labels/" + volume.kind + '/' + volume.name +
                  " in the pool, is empty or damaged: repair it, or delete it and lose the configuration that it held");
}

// ---- what the server itself kept of an instance, each in its form: a pool may come from anywhere

bool is_hash(std::string_view value) {
  return value.size() == 64 && value.find_first_not_of("0123456789abcdef") == value.npos;
}
bool is_link_name(std::string_view value) {
  constexpr std::string_view good = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.";
  return !value.empty() && value.size() < 16 && value != "." && value != ".." &&
         value.find_first_not_of(good) == value.npos;
}
bool is_template_event(std::string_view value) { return value == "create" || value == "copy" || value == "rename"; }
bool is_identity(std::string_view value) {
  return !value.empty() && value.size() < 256 && check_header_value("", value);
}
bool is_an_uuid(std::string_view value) { return is_uuid(value); }

struct own_key {
  std::string_view end; // of the key
  bool (*fits)(std::string_view value);
};
constexpr own_key own_keys[] = {
    {"volatile.uuid", is_an_uuid},
    {"volatile.base_image", is_hash},
    {"volatile.machine_type.id", is_config_key},
    {"volatile.apply_template", is_template_event},
    {"volatile.cloud-init.instance-id", is_identity},
    {".hwaddr", is_mac},
    {".host_name", is_link_name},
    {".name", is_link_name},
};

// ---- one volume

struct whole_label {
  volume_id volume;
  json says;
};
/// Snapshots by whose they are: "PROJECT/NAME".
using labelled_snapshots = std::map<std::string, std::vector<whole_label>>;

template <class Schema>
std::optional<message<Schema>> record_in(const json& says) {
  if (!says.is_object()) return std::nullopt;
  auto read = message_from<Schema>(says);
  return read ? std::optional{std::move(*read)} : std::nullopt;
}

template <class Schema>
std::vector<message<Schema>> records_in(const json& says, const char* name) {
  std::vector<message<Schema>> out;
  if (auto list = member(says, name); list.is_array())
    for (auto& each : list)
      if (auto record = record_in<Schema>(each)) out.push_back(std::move(*record));
  return out;
}

/// The snapshots' descriptions, oldest first; their volumes are noted in the same order.
json take_snapshots(lost_thing& out, const labelled_snapshots& all) {
  auto list = json::array();
  auto mine = all.find(in_project(out.project, out.name));
  if (mine == all.end()) return list;
  auto sorted = mine->second;
  auto age = [](const whole_label& of) { return word_in(member(of.says, "snapshot"), "created_at"); };
  std::stable_sort(sorted.begin(), sorted.end(), [&](auto& a, auto& b) { return age(a) < age(b); });
  for (auto& each : sorted) {
    list.push_back(member(each.says, "snapshot"));
    auto own = identity_keys(member(list.back(), "config"));
    out.snapshots.push_back({volume_words(each.volume), is_true(word_in(each.says, "scheduled")), std::move(own)});
  }
  return list;
}

// Without a label: as new ones are made that nobody says more of.
json plain_instance(const lost_thing& of) {
  return {{"name", of.name},
          {"type", of.volume.kind == "containers" ? "container" : "virtual-machine"},
          {"profiles", json::array({"default"})}};
}

outcome<void> describe_instance(lost_thing& out, const json& says, const labelled_snapshots& snapshots) {
  auto container = out.labelled ? member(says, "container") : plain_instance(out);
  auto what = instance_described({{"container", container}, {"snapshots", take_snapshots(out, snapshots)}});
  if (!what) return tl::unexpected{what.error()};
  auto name = what->instance.read([](auto i) { return text(i.getName()); });
  if (name != out.name || what->is_machine() != (out.volume.kind == "virtual-machines"))
    return fail(fault::invalid, "Its label belongs to another instance");
  out.own = identity_keys(member(container, "config"));
  out.id = number_in(says, "id");
  out.ids = {static_cast<uint32_t>(number_in(says, "idmap_base")),
             static_cast<uint32_t>(number_in(says, "idmap_size"))};
  out.profiles = records_in<schema::ProfileSpec>(says, "profiles");
  out.networks = records_in<schema::NetworkSpec>(says, "networks");
  out.instance = std::make_shared<backup_index>(backup_index{name, out.pool, "", false, std::move(*what)});
  return {};
}

outcome<void> describe_custom(lost_thing& out, const json& says, const labelled_snapshots& snapshots) {
  json plain{{"name", out.name}, {"content_type", out.volume.kind == "disks" ? "block" : "filesystem"}};
  auto what = volume_described({{"volume", out.labelled ? member(says, "volume") : plain},
                                {"volume_snapshots", take_snapshots(out, snapshots)}});
  if (!what) return tl::unexpected{what.error()};
  if (what->volume.read([](auto v) { return text(v.getName()); }) != out.name)
    return fail(fault::invalid, "Its label belongs to another volume");
  out.custom = std::make_shared<volume_index>(std::move(*what));
  return {};
}

// The name says whose it is: instances have no underscore, and neither have projects.
lost_thing thing_in(const std::string& pool, const volume_id& volume) {
  bool custom = volume.kind == "custom" || volume.kind == "disks";
  auto line = custom ? volume.name.find('_') : volume.name.rfind('_');
  lost_thing out;
  out.pool = pool;
  out.volume = volume;
  out.project = line == std::string::npos ? "default" : volume.name.substr(0, line);
  out.name = line == std::string::npos ? volume.name : volume.name.substr(line + 1);
  return out;
}

bool is_snapshot(const volume_id& volume) {
  bool custom = volume.kind == "custom" || volume.kind == "disks"; // whose own names all have an underscore
  return volume.kind == "snapshots" ||
         (custom && volume.name.starts_with("snapshot-") && volume.name.find('_') == std::string::npos);
}

// Those of a custom volume have the name of one only in its pool, which this is.
labelled_snapshots read_snapshots(const std::vector<volume_id>& volumes, const volume_labels& labels, bool custom,
                                  size_t& unknown) {
  labelled_snapshots out;
  for (auto& volume : volumes) {
    if (!is_snapshot(volume) || custom != (volume.kind != "snapshots")) continue;
    auto says = read_label(labels, volume);
    auto of = word_in(says, "of");
    of.empty() ? void(++unknown) : out[of].push_back({volume, std::move(says)});
  }
  return out;
}

// Snapshots' volumes are named by UUIDs: no other pool has one of the same name.
std::set<std::string> recorded_snapshots(const snapshot& records) {
  std::set<std::string> out;
  records.scan(table::snapshots, "", [&](std::string_view, std::string_view bytes) {
    out.insert(volume_of(snapshot_record::from_bytes(bytes)));
    return true;
  });
  records.scan(volume_snapshots_table, "", [&](std::string_view, std::string_view bytes) {
    out.insert(volume_of(volume_snapshot::from_bytes(bytes)));
    return true;
  });
  return out;
}

// An older copy of the records may know the instance, and not what was taken of it since.
void tell_of_orphans(found_things& out, const snapshot& records, const std::string& pool, const labelled_snapshots& all,
                     bool custom) {
  for (auto& [owner, snapshots] : all) {
    auto slash = owner.find('/');
    auto is_it = [&, &owner = owner](const lost_thing& each) {
      return (each.custom != nullptr) == custom && owner == in_project(each.project, each.name);
    };
    if (slash == owner.npos || std::any_of(out.lost.begin(), out.lost.end(), is_it)) continue;
    auto project = owner.substr(0, slash), name = owner.substr(slash + 1);
    bool is_listed = custom ? records.get(table::custom_volumes, volume_place{project, pool, name}.key()).has_value()
                            : records.get(table::instances, owner).has_value();
    out.left.push_back(std::to_string(snapshots.size()) + " snapshots on pool \"" + pool + "\" of \"" + name +
                       "\" in project \"" + project +
                       (is_listed ? "\": they are newer than the database" : "\", which was not found"));
  }
}

// An older copy of the database has it under its former name, and that entry owns its snapshots.
void note_former_name(found_things& out, const snapshot& records, const lost_thing& it) {
  auto former =
      it.resource_id.empty() || !trash_id_in(it.name).empty() ? std::nullopt : record_with_id(records, it.resource_id);
  if (!former) return;
  auto snapshots = former->first == table::instances ? table::snapshots : table::volume_snapshots;
  if (keys_of(records, snapshots, former->second + '/').empty()) return;
  out.left.push_back("The older snapshots of the " + it.title() + ": they are listed under its former name, " +
                     former->second + ". Copy those that you need before you delete that entry");
}

bool has_name_of_instance(const snapshot& records, const lost_thing& it) {
  return it.instance && records.get(table::instances, in_project(it.project, it.name));
}

/// Those of `volumes` that belong to no record and no operation.
std::vector<volume_id> unrecorded_volumes(const snapshot& records, const std::string& pool,
                                          const storage_driver& driver, std::vector<volume_id> volumes) {
  auto recorded = recorded_snapshots(records);
  for (auto& entry : own_trash_in(records, pool)) // one without its volume may be from a restored database
    if (auto own = entry.read([](auto e) { return to_vector(e.getVolumes()); });
        std::ranges::count(volumes, volume_named(own.front())) > 0)
      recorded.insert(own.begin(), own.end());
  std::erase_if(volumes, [&](auto& each) {
    return each.kind == "images" || recorded.contains(each.kind + '/' + each.name) ||
           !is_lost(records, pool, driver, each);
  });
  return volumes;
}

struct pool_snapshots {
  size_t unlabelled = 0;
  labelled_snapshots of_instances, of_volumes;
};

pool_snapshots read_pool_snapshots(const std::vector<volume_id>& volumes, const volume_labels& labels) {
  pool_snapshots out;
  out.of_instances = read_snapshots(volumes, labels, false, out.unlabelled);
  out.of_volumes = read_snapshots(volumes, labels, true, out.unlabelled);
  return out;
}

outcome<lost_thing> read_thing(const std::string& pool, const volume_id& volume, const volume_labels& labels,
                               const pool_snapshots& snapshots) {
  const auto says = read_label(labels, volume);
  TRY(check_label(says, volume));
  auto out = thing_in(pool, volume);
  out.labelled = !says.is_null();
  out.resource_id = word_in(says, "resource_id");
  out.project_was = record_in<schema::ProjectSpec>(member(says, "project"));
  const bool is_custom = volume.kind == "custom" || volume.kind == "disks";
  TRY(is_custom ? describe_custom(out, says, snapshots.of_volumes)
                : describe_instance(out, says, snapshots.of_instances));
  return out;
}

} // namespace

config_map identity_keys(const json& config) {
  config_map out;
  if (!config.is_object()) return out;
  for (auto& [key, value] : config.items()) {
    if (!key.starts_with("volatile.") || !value.is_string()) continue;
    auto text = value.get<std::string>();
    for (auto& row : own_keys)
      if (key.ends_with(row.end) && row.fits(text)) out.emplace(key, text);
  }
  return out;
}

std::string volume_words(const volume_id& volume) {
  return volume.kind == "containers" ? volume.name : volume.kind + '/' + volume.name;
}

std::string lost_thing::type() const {
  return custom ? "volume" : volume.kind == "containers" ? "container" : "virtual-machine";
}

outcome<found_things> find_lost_things(const store& db, const std::string& pool, storage_driver& driver) {
  auto all = TRY(driver.list());
  const auto labels = driver.labels();
  const auto records = db.read();
  const auto volumes = unrecorded_volumes(records, pool, driver, std::move(all));
  const auto snapshots = read_pool_snapshots(volumes, labels);
  found_things out;
  for (const auto& volume : volumes) {
    if (is_snapshot(volume)) continue;
    auto it = read_thing(pool, volume, labels, snapshots);
    if (it && has_name_of_instance(records, *it))
      it = fail(fault::already_exists, "An instance with that name already exists");
    if (it)
      out.lost.push_back(std::move(*it));
    else
      out.left.push_back("storage-pools/" + pool + '/' + volume.kind + '/' + volume.name + ": " + it.error().message);
  }
  if (snapshots.unlabelled > 0)
    out.left.push_back(std::to_string(snapshots.unlabelled) + " snapshots on pool \"" + pool +
                       "\": their owner is unknown, because an older release created them");
  tell_of_orphans(out, records, pool, snapshots.of_instances, false);
  tell_of_orphans(out, records, pool, snapshots.of_volumes, true);
  for (const auto& it : out.lost) note_former_name(out, records, it);
  std::stable_partition(out.lost.begin(), out.lost.end(), [](auto& each) { return each.custom != nullptr; });
  return out;
}

outcome<std::vector<lost_thing>> read_all_things(const store& db, const std::string& pool, storage_driver& driver) {
  const auto volumes = TRY(driver.list());
  const auto labels = driver.labels();
  const auto snapshots = read_pool_snapshots(unrecorded_volumes(db.read(), pool, driver, volumes), labels);
  std::vector<lost_thing> out;
  for (const auto& volume : volumes) {
    if (is_snapshot(volume) || volume.kind == "images") continue;
    out.push_back(read_thing(pool, volume, labels, snapshots).value_or(thing_in(pool, volume)));
  }
  return out;
}

std::optional<message<schema::PoolSpec>> pool_as_it_was(const volume_labels& labels) {
  return record_in<schema::PoolSpec>(member(read_label(labels, pool_itself), "pool"));
}

} // namespace troupe
