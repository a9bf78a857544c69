#include "gateway/views/volume_view.hpp"

#include "actors/records/members.hpp"
#include "actors/records/project_homes.hpp"
#include "actors/records/root_volumes.hpp"
#include "actors/storage/volume_snapshots.hpp"

namespace troupe {
namespace {

// A snapshot, "data/snap0", beside its volume.
volume_record as_volume(const volume_record& of, const volume_snapshot& taken) {
  return taken.read([&](schema::VolumeSnapshotSpec::Reader s) {
    return changed(of, [&](schema::VolumeSpec::Builder v) {
      v.setName(text(v.asReader().getName()) + "/" + text(s.getName()));
      v.setDescription(s.getDescription());
      v.setCreatedAt(s.getCreatedAt());
      v.setConfig(s.getConfig());
    });
  });
}

void visit_instance(const snapshot& records, const std::string& pool, schema::InstanceSpec::Reader instance,
                    const volume_visitor& visit) {
  auto project = view(instance.getProject()), name = view(instance.getName());
  if (view(instance.getPool()) == pool) visit(root_volume(instance), {url_of_in("instances", project, name)});
  for (auto& taken : snapshots_of(records, project, name))
    taken.read([&](schema::SnapshotSpec::Reader s) {
      if (view(s.getPool()) != pool) return;
      auto url = "/1.0/instances/" + text(instance.getName()) + "/snapshots/" + text(s.getName());
      visit(as_volume(root_volume(instance), root_volume_snapshot(instance.getType(), taken)),
            {project == "default" ? url : url + "?project=" + std::string{project}});
    });
}

void visit_custom_volume(const snapshot& records, const volume_record& volume, const volume_visitor& visit) {
  visit(volume, users_of_volume(records, place_of(volume)));
  for (auto& taken : snapshots_of(records, place_of(volume))) visit(as_volume(volume, taken), {});
}

void each_custom_volume(const snapshot& records, const std::string& pool, const std::string& project,
                        const volume_visitor& visit) {
  auto prefix = home_of(records, project, feature::volumes) + '/' + pool + '/';
  records.scan(table::custom_volumes, prefix, [&](std::string_view, std::string_view bytes) {
    visit_custom_volume(records, volume_record::from_bytes(bytes), visit);
    return true;
  });
}

std::optional<spec_record> instance_of_volume(const snapshot& records, const std::string& project,
                                              std::string_view type, std::string_view name) {
  auto spec = load<schema::InstanceSpec>(records, table::instances, in_project(project, name));
  return spec && spec->read([&](auto s) { return word_of(s.getType()) == type; }) ? spec : std::nullopt;
}

} // namespace

void each_volume(const snapshot& records, const std::string& pool, const std::string& project, std::string_view type,
                 const volume_visitor& shown) {
  volume_visitor visit = [&](const volume_record& volume, const std::vector<std::string>& users) {
    shown(as_located(records, volume), users);
  };
  auto home = home_of(records, project, feature::images);
  auto asked = [type](schema::InstanceType is) { return type.empty() || type == word_of(is); };
  if (asked(schema::InstanceType::CONTAINER) || asked(schema::InstanceType::VIRTUAL_MACHINE))
    records.scan(table::instances, project + "/", [&](std::string_view, std::string_view bytes) {
      message<schema::InstanceSpec>::from_bytes(bytes).read([&](schema::InstanceSpec::Reader instance) {
        if (asked(instance.getType())) visit_instance(records, pool, instance, visit);
      });
      return true;
    });
  if (type.empty() || type == "image")
    records.scan(table::image_volumes, pool + "/image/", [&](std::string_view, std::string_view bytes) {
      auto volume = message<schema::VolumeSpec>::from_bytes(bytes);
      auto fingerprint = volume.read([](auto v) { return text(v.getName()); });
      if (records.get(table::images, in_project(home, fingerprint)))
        visit(volume, {url_of_in("images", home, fingerprint)});
      return true;
    });
  if (type.empty() || type == "custom") each_custom_volume(records, pool, project, visit);
}

std::optional<volume_and_users> find_shown_volume(const snapshot& records, const std::string& pool,
                                                  const std::string& project, std::string_view type,
                                                  std::string_view name) {
  std::optional<volume_and_users> found;
  auto keep = [&](const volume_record& volume, const std::vector<std::string>& users) {
    if (volume.read([&](auto v) { return view(v.getName()) == name; })) found.emplace(volume, users);
  };
  if (type == "custom") {
    volume_place where{home_of(records, project, feature::volumes), pool, std::string{name.substr(0, name.find('/'))}};
    if (auto volume = find_volume(records, where)) visit_custom_volume(records, *volume, keep);
    if (found) found->first = as_located(records, found->first);
  } else if (!is_root_volume_type(type)) {
    each_volume(records, pool, project, type, keep);
  } else if (auto instance = instance_of_volume(records, project, type, name.substr(0, name.find('/')))) {
    instance->read([&](auto spec) { visit_instance(records, pool, spec, keep); });
    if (found) found->first = as_located(records, found->first);
  }
  return found;
}

outcome<std::vector<volume_snapshot>> shown_snapshots(const snapshot& records, const std::string& pool,
                                                      const std::string& project, std::string_view type,
                                                      const std::string& name) {
  volume_place place{home_of(records, project, feature::volumes), pool, name};
  if (type == "custom" && records.get(table::custom_volumes, place.key())) return snapshots_of(records, place);
  if (type != "custom" && !is_root_volume_type(type))
    return fail(fault::invalid, "Only custom volumes and the volumes of instances have snapshots");
  auto instance = instance_of_volume(records, project, type, name);
  if (!instance || instance->read([&](auto spec) { return view(spec.getPool()) != pool; }))
    return fail(fault::not_found, "Storage volume not found");
  std::vector<volume_snapshot> out;
  for (auto& taken : snapshots_of(records, project, name))
    out.push_back(root_volume_snapshot(instance->read([](auto spec) { return spec.getType(); }), taken));
  return out;
}

volume_id volume_of(const snapshot& records, const std::string& project, const std::string& pool,
                    const std::string& type, const std::string& name) {
  auto slash = name.find('/'); // of a snapshot
  if (type == "custom") {
    volume_place where{home_of(records, project, feature::volumes), pool, name.substr(0, slash)};
    if (slash != name.npos)
      if (auto taken = find_volume_snapshot(records, where, name.substr(slash + 1)))
        return volume_named(volume_of(*taken));
    auto volume = find_volume(records, where);
    return volume_named(where.volume(volume ? content_of(*volume) : std::string{}));
  }
  bool image = type == "image";
  if (image) return {"images", name};
  if (auto taken = load<schema::SnapshotSpec>(records, table::snapshots, in_project(project, name)))
    return volume_named(volume_of(*taken));
  bool machine = type == word_of(schema::InstanceType::VIRTUAL_MACHINE);
  return {machine ? "virtual-machines" : "containers", instance_key(project, name)};
}

outcome<message<schema::PoolResources>> measure_pool(storage_driver& driver) {
  auto space = driver.space();
  if (!space) return tl::unexpected{space.error()};
  return message<schema::PoolResources>::make([&](schema::PoolResources::Builder out) {
    out.getSpace().setUsed(space->used);
    out.getSpace().setTotal(space->total);
    out.getInodes().setUsed(space->inodes_used);
    out.getInodes().setTotal(space->inodes_total);
  });
}

outcome<message<schema::VolumeState>> measure_volume(storage_driver& driver, const volume_id& id) {
  auto used = driver.usage(id);
  if (!used) return tl::unexpected{used.error()};
  return message<schema::VolumeState>::make([&](schema::VolumeState::Builder out) { out.getUsage().setUsed(*used); });
}

} // namespace troupe
