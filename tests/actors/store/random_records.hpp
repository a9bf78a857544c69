#pragma once

#include "actors/records/network_records.hpp"
#include "actors/records/placement_groups.hpp"

#include <random>

namespace troupe::test {

/// Records that draw on few names, so that they often refer to each other. They need not be valid.
class random_records {
public:
  using texts = std::vector<std::string>;
  const texts projects{"default", "p", "p-2"}, names{"a", "b", std::string(70, 'c')};
  const texts addresses{"10.0.0.1", "10.0.0.2", "fd00::1", "fd00:0::1"}, macs{"00:16:3e:00:00:aa", "00:16:3E:00:00:AA"};

  explicit random_records(uint64_t seed) : dice_{seed} {}

  bool one_in(unsigned count) { return dice_() % count == 0; }
  std::string any(const texts& of) { return of[dice_() % of.size()]; }

  write next() {
    auto out = record(any(projects));
    if (one_in(3)) out.value.reset();
    return out;
  }

  config_map nic() {
    config_map out{{"type", "nic"}, {one_in(3) ? "parent" : "network", any(names)}};
    sometimes(out, "security.acls", {"a", "b", "a, b"});
    sometimes(out, one_in(2) ? "ipv4.address" : "ipv6.address", addresses);
    sometimes(out, "hwaddr", macs);
    return out;
  }

private:
  void sometimes(config_map& into, const std::string& key, const texts& values) {
    if (one_in(4)) into[key] = any(values);
  }

  config_map config() {
    config_map out;
    sometimes(out, "limits.cpu", {"1", "3", "0-1", ""});
    sometimes(out, "limits.memory", {"1MiB", "5GiB", "10%"});
    sometimes(out, "limits.processes", {"7", "100"});
    sometimes(out, "placement.group", names);
    sometimes(out, "volatile.x.hwaddr", macs);
    return out;
  }

  config_map device() {
    if (one_in(6)) return {{"type", "none"}};
    if (one_in(3)) return nic();
    config_map out{{"type", "disk"}, {"pool", any(names)}, {"path", "/"}, {"size", any({"1GiB", "3MiB", ""})}};
    if (one_in(3)) out = {{"type", "disk"}, {"pool", any(names)}, {"path", "/data"}, {"source", any(names)}};
    return out;
  }

  template <class Builder>
  void settings(Builder into) {
    device_map devices;
    for (const auto* name : {"root", "x", "z"})
      if (one_in(3)) devices[name] = device();
    fill(into.initDevices(count(devices)), devices);
    set_config(into, config());
  }

  template <class Builder>
  void profiles(Builder into) {
    texts list;
    while (list.size() < 2 && !one_in(3)) list.push_back(any(names));
    fill(into.initProfiles(count(list)), list);
  }

  template <class Builder>
  static void set_config(Builder into, const config_map& config) {
    fill(into.initConfig(count(config)), config);
  }

  // Two of the keys are longer than the index stores them.
  write instance(const std::string& project) {
    auto name = any({"i", "j", "k", "l", std::string(420, 'm') + '1', std::string(420, 'm') + '2'});
    return put(table::instances, in_project(project, name), message<schema::InstanceSpec>::make([&](auto out) {
                 out.setProject(project);
                 out.setName(name);
                 out.setPool(any(names));
                 out.setType(one_in(3) ? schema::InstanceType::VIRTUAL_MACHINE : schema::InstanceType::CONTAINER);
                 out.setIdmapBase(dice_() % 4);
                 out.setIdmapSize(dice_() % 2);
                 profiles(out);
                 settings(out);
               }));
  }

  write project_record(const std::string& name) {
    return put(table::projects, name, message<schema::ProjectSpec>::make([&](auto out) {
                 config_map features;
                 for (const auto* key : {"features.profiles", "features.networks", "features.storage.volumes"})
                   features[key] = any({"true", "false"});
                 sometimes(features, "restricted.networks.acls", names);
                 set_config(out, features);
               }));
  }

  write network(const std::string& project, const std::string& name) {
    return put(table::networks, in_project(project, name), message<schema::NetworkSpec>::make([&](auto out) {
                 out.setName(name);
                 out.setProject(project);
                 out.setType(any({"ovn", "bridge"}));
                 config_map config;
                 sometimes(config, "network", names);
                 sometimes(config, "security.acls", names);
                 set_config(out, config);
               }));
  }

  write volume(const std::string& project, const std::string& name) {
    auto pool = any(names);
    return put(table::custom_volumes, project + '/' + pool + '/' + name,
               message<schema::VolumeSpec>::make([&](auto out) {
                 out.setProject(project);
                 out.setPool(pool);
                 out.setName(name);
                 set_config(out, {{"size", any({"1MiB", "2GiB", ""})}});
               }));
  }

  write record(const std::string& project) {
    auto name = any(names);
    auto key = in_project(project, name);
    switch (dice_() % 12) {
      case 0:
        return project_record(project);
      case 1:
        return network(project, name);
      case 2:
        return volume(project, name);
      case 3:
        return put(table::images, key, message<schema::ImageSpec>::make([&](auto out) { profiles(out); }));
      case 4:
        return put(table::aliases, key,
                   message<schema::ImageAliasEntry>::make([&](auto out) { out.setTarget(any(names)); }));
      case 5:
        return put(table::snapshots, key + "/s", message<schema::SnapshotSpec>::make([&](auto out) {
                     out.setPool(any(names));
                     settings(out);
                   }));
      case 6:
      case 7:
        return put(table::profiles, key, message<schema::ProfileSpec>::make([&](auto out) { settings(out); }));
      default:
        return instance(project);
    }
  }

  std::mt19937_64 dice_;
};

} // namespace troupe::test
