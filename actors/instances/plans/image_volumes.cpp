#include "actors/instances/plans/image_volumes.hpp"

#include "actors/config/device_options.hpp"
#include "actors/instances/host/exclusive_disks.hpp"
#include "actors/records/volume_records.hpp"
#include "actors/storage/volume_snapshots.hpp"
#include "actors/storage/volumes.hpp"
#include "messages/try.hpp"
#include "runtime/base/shell_words.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

constexpr std::string_view image_disk_prefix = "volume-";

std::vector<std::string> declared_volumes(const config_map& config) {
  return shell_split(get(config, "image.oci.volumes")).value_or(std::vector<std::string>{});
}

/// "var-lib-data" of "/var/lib/data".
std::string word_for_path(std::string path) {
  std::ranges::replace_if(
      path, [](unsigned char c) { return c > 'z' || std::isalnum(c) == 0; }, '-');
  return std::string{trimmed(std::string_view{path}.substr(path.size() - std::min<size_t>(path.size(), 28)), "-")};
}

std::string first_free_name(const std::string& stem, const std::function<bool(const std::string&)>& is_taken) {
  auto name = stem;
  for (int number = 2; is_taken(name); ++number) name = stem + '-' + std::to_string(number);
  return name;
}

// A disk above the path counts too: a new volume would hide the data that the user keeps there.
bool has_disk_for(const device_map& devices, const std::string& path) {
  return std::ranges::any_of(devices, [&](auto& device) {
    std::string own{trimmed(get(device.second, "path"), "/")};
    return get(device.second, "type") == "disk" && !own.empty() && (path + '/').starts_with('/' + own + '/');
  });
}

/// "/NAME" of the volume's snapshot that was taken with one of its instance. Empty: there is none.
std::string snapshot_taken_at(const snapshot& records, const volume_place& of, int64_t time) {
  for (const auto& each : snapshots_of(records, of))
    if (each.read([](auto s) { return s.getCreatedAt(); }) == time)
      return '/' + each.read([](auto s) { return text(s.getName()); });
  return "";
}

template <class Items>
void append_all(Items& to, const Items& more) {
  to.insert(to.end(), more.begin(), more.end());
}

void join_saga(saga& plan, const saga& part, const admitted_instance& it) {
  append_all(plan.before, part.before);
  append_all(plan.commit.conditions, part.commit.conditions);
  append_all(plan.commit.writes, part.commit.writes);
  // A revert goes through the events backwards, and must delete the instance first.
  plan.commit.events.insert(plan.commit.events.begin(), part.commit.events.begin(), part.commit.events.end());
  also_admit(plan, part.admit);
  if (part.claim && it.project.home_of(feature::volumes) == it.project.name) it.add_claim(plan, *part.claim);
}

} // namespace

std::vector<std::string> volume_paths_on_root_disk(const config_map& config, const device_map& devices) {
  auto out = declared_volumes(config);
  std::erase_if(out, [&](const std::string& path) { return has_disk_for(devices, path); });
  return out;
}

// An existing volume is never taken: it has the data of a former instance of that name. A copy in another project keeps
// the name that its document or Compose file has for it.
void image_volumes::add(const snapshot& records, wanted_volume volume, const std::string& device, instance_draft& to) {
  const auto home = home_of(records, to.project, feature::volumes);
  const bool changes_project =
      !volume.source.empty() && home_of(records, volume.source_project, feature::volumes) != home;
  const auto stem = changes_project ? volume.source : to.name.substr(0, 28) + '-' + word_for_path(volume.path);
  volume.name = first_free_name(stem, [&](const std::string& name) {
    return records.get(table::custom_volumes, volume_place{home, volume.pool, name}.key()) ||
           std::ranges::count(all_, name, &wanted_volume::name) > 0;
  });
  set_volume_of_disk(to.devices[device], {home, volume.pool, volume.name});
  to.arriving_disks.push_back(device);
  all_.push_back(std::move(volume));
}

void image_volumes::add_missing(const snapshot& records, const config_map& properties, instance_draft& to) {
  for (const auto& path : declared_volumes(properties)) {
    const auto devices = expand(records, to.project, to.profiles, to.config, to.devices).devices;
    if (root_disk(devices) == nullptr || has_disk_for(devices, path)) continue;
    const std::string pool{get(*root_disk(devices), "pool")};
    auto device = first_free_name(std::string{image_disk_prefix} + word_for_path(path),
                                  [&](auto& name) { return devices.contains(name); });
    to.devices[device] = {
        {"type", "disk"}, {"pool", pool}, {"path", path}, {"initial.copy", "true"}, {"exclusive", "true"}};
    add(records, {pool, "", path}, device, to);
  }
}

bool image_volumes::attach_copy(config_map& disk) const {
  auto copy = std::ranges::find_if(all_, [&](const auto& each) {
    return is_custom_disk(disk) && each.source_pool == get(disk, "pool") && each.source == disk_source_of(disk).volume;
  });
  if (copy != all_.end()) set_volume_of_disk(disk, {"", copy->pool, copy->name});
  return copy != all_.end();
}

// A volume in the pool of the root disk follows that to another pool.
void image_volumes::copy_from(const snapshot& records, const std::string& project, const original& from,
                              instance_draft& to) {
  auto is_inherited = [&](const std::string& name) {
    return to.devices.contains(name) && to.devices[name] == from.devices.at(name);
  };
  for (const auto& [name, device] : from.devices) {
    if (auto copied = device; !is_exclusive_disk(device) || !is_inherited(name) || attach_copy(copied)) continue;
    const auto source = volume_of_disk(records, project, device);
    const auto devices = expand(records, to.project, to.profiles, to.config, to.devices).devices;
    const bool follows = source.pool == from.pool && root_disk(devices) != nullptr;
    add(records,
        {follows ? std::string{get(*root_disk(devices), "pool")} : source.pool, "", std::string{get(device, "path")},
         source.name, project, source.pool, snapshot_taken_at(records, source, from.taken_at)},
        name, to);
  }
  for (const auto& [name, device] : from.devices)
    if (is_inherited(name) && std::ranges::count(to.arriving_disks, name) == 0 && attach_copy(to.devices[name]))
      to.arriving_disks.push_back(name);
}

snapshot_record image_volumes::with_copies(const snapshot_record& taken) const {
  return all_.empty() ? taken : changed(taken, [&](schema::SnapshotSpec::Builder s) {
    auto devices = to_map(s.asReader().getDevices());
    for (auto& [name, device] : devices) attach_copy(device);
    fill(s.initDevices(count(devices)), devices);
  });
}

outcome<void> image_volumes::check_rights(const principal& who, const std::string& project) const {
  for (const auto& each : all_) {
    auto may_view = [&](const volume_place& one) {
      return one.name.empty() || who.may("can_view", volume_entity(one.project, one));
    };
    if (!who.may("can_create_storage_volumes", the_project(project)) || !may_view({project, each.pool, each.name}) ||
        !may_view({each.source_project, each.source_pool, each.source}))
      return fail(fault::forbidden, "The image's volume " + each.path +
                                        " needs a disk device, or the entitlements "
                                        "can_create_storage_volumes and can_view_storage_volumes");
  }
  return {};
}

outcome<void> image_volumes::create_in(saga& plan, const admitted_instance& it) const {
  for (const auto& each : all_) {
    auto post = message<schema::VolumesPost>::make([&](schema::VolumesPost::Builder out) {
      out.setName(each.name);
      out.setDescription(each.path + " of instance " + it.wanted().name);
      if (each.source.empty()) return fill(out.initConfig(1), config_map{{"size", it.root("size")}});
      auto source = out.initSource();
      source.setType("copy");
      source.setName(each.source + each.source_snapshot);
      source.setPool(each.source_pool);
      source.setProject(each.source_project);
    });
    join_saga(plan, *TRY(plan_of(it.records, create_volume{each.pool, {post, plan.head}})), it);
  }
  return {};
}

} // namespace troupe
