#include "actors/instances/image_volumes.hpp"

#include "actors/config/device_options.hpp"
#include "actors/records/volume_records.hpp"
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

template <class Items>
void append_all(Items& to, const Items& more) {
  to.insert(to.end(), more.begin(), more.end());
}

void join_saga(saga& plan, const saga& part, const admitted_instance& it) {
  append_all(plan.before, part.before);
  append_all(plan.commit.conditions, part.commit.conditions);
  append_all(plan.commit.writes, part.commit.writes);
  append_all(plan.commit.events, part.commit.events);
  also_admit(plan, part.admit);
  if (part.claim && plan.claim && it.project.home_of(feature::volumes) == it.project.name) *plan.claim += *part.claim;
}

} // namespace

// An existing volume is never taken: it has the data of a former instance of that name.
void image_volumes::add(const snapshot& records, wanted_volume volume, const std::string& device, instance_draft& to) {
  const auto home = home_of(records, to.project, feature::volumes);
  volume.name = first_free_name(to.name.substr(0, 28) + '-' + word_for_path(volume.path), [&](const std::string& name) {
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
    to.devices[device] = {{"type", "disk"}, {"pool", pool}, {"path", path}, {"initial.copy", "true"}};
    add(records, {pool, "", path}, device, to);
  }
}

void image_volumes::copy_from(const snapshot& records, const std::string& project, const device_map& original,
                              instance_draft& to) {
  if (get(to.config, "image.type") != "oci") return;
  for (const auto& [name, device] : original) {
    const std::string path{get(device, "path")}, pool{get(device, "pool")};
    if (name.starts_with(std::string{image_disk_prefix} + word_for_path(path)) && is_custom_disk(device) &&
        to.devices.contains(name) && to.devices[name] == device)
      add(records, {pool, "", path, std::string{disk_source_of(device).volume}, project}, name, to);
  }
}

outcome<void> image_volumes::check_rights(const principal& who, const std::string& project) const {
  for (const auto& each : all_) {
    auto may_view = [&](const std::string& in, const std::string& name) {
      return name.empty() || who.may("can_view", volume_entity(in, {in, each.pool, name}));
    };
    if (!who.may("can_create_storage_volumes", the_project(project)) || !may_view(project, each.name) ||
        !may_view(each.source_project, each.source))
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
      source.setName(each.source);
      source.setPool(each.pool);
      source.setProject(each.source_project);
    });
    join_saga(plan, *TRY(plan_of(it.records, create_volume{each.pool, {post, plan.head}})), it);
  }
  return {};
}

} // namespace troupe
