#include "actors/records/mentions.hpp"

#include "actors/records/network_records.hpp"
#include "actors/records/placement_groups.hpp"
#include "actors/records/resource_tables.hpp"
#include "messages/disk_source.hpp"
#include "net/acl/acl.hpp"
#include "net/cidr.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

class mention_list {
public:
  void add(mention one) { all_.push_back(std::move(one)); }
  void name(table where, std::string_view name) { add({row_of(where).name, std::string{name}}); }
  void names(table where, const std::vector<std::string>& names) {
    for (const auto& one : names) name(where, one);
  }

  void config(const config_map& config) {
    if (auto group = get(config, "placement.group"); !group.empty()) name(placement_groups_table(), group);
    for (const auto& [key, value] : config)
      if (key.starts_with("volatile.") &&
          (key.ends_with(".hwaddr") || key.ends_with(".host_name") || key == "volatile.uuid"))
        add(identifier_mention(value));
  }

  void devices(const device_map& devices) {
    for (const auto& [name, device] : devices) {
      if (get(device, "type") == "disk") disk(device);
      if (get(device, "type") == "nic") nic(device);
    }
  }

  std::vector<mention> take() && { return std::move(all_); }

private:
  void disk(const config_map& device) {
    std::string pool{get(device, "pool")};
    if (pool.empty()) return;
    name(table::pools, pool);
    if (!is_root(device)) name(table::custom_volumes, pool + '/' + disk_source_of(device).volume);
  }

  void nic(const config_map& device) {
    names(network_tables().acls, acl_names(device));
    for (const auto* option : {"ipv4.address", "ipv6.address", "hwaddr"})
      if (auto value = get(device, option); !value.empty()) add(identifier_mention(value));
    for (auto network : {get(device, "network"), get(device, "parent")}) {
      if (network.empty()) continue;
      name(table::networks, network);
      if (device.contains("ipv4.address") || device.contains("ipv6.address")) add(static_address_mention(network));
    }
  }

  std::vector<mention> all_;
};

void list_mentions(mention_list& out, schema::InstanceSpec::Reader instance) {
  out.add(instance_id_mention(instance.getId()));
  out.name(table::pools, view(instance.getPool()));
  out.names(table::profiles, to_vector(instance.getProfiles()));
  out.config(to_map(instance.getConfig()));
  auto devices = to_map(instance.getDevices());
  out.devices(devices);
  for (const auto& [name, device] : devices)
    if (!is_root(device)) out.add(other_device_mention(name));
}

void list_mentions(mention_list& out, schema::InstanceStatus::Reader status) {
  if (status.getMonitor() <= 0) return;
  out.config(to_map(status.getConfig()));
  out.devices(to_map(status.getDevices()));
}

void list_mentions(mention_list& out, schema::ProfileSpec::Reader profile) {
  out.config(to_map(profile.getConfig()));
  out.devices(to_map(profile.getDevices()));
}

void list_mentions(mention_list& out, schema::SnapshotSpec::Reader taken) {
  out.name(table::pools, view(taken.getPool()));
  auto disks = to_map(taken.getDevices());
  std::erase_if(disks, [](const auto& device) { return get(device.second, "type") != "disk"; });
  out.devices(disks);
}

void list_mentions(mention_list& out, schema::VolumeSpec::Reader volume) {
  out.name(table::pools, view(volume.getPool()));
}

void list_mentions(mention_list& out, schema::ImageSpec::Reader image) {
  out.names(table::profiles, to_vector(image.getProfiles()));
}

void list_mentions(mention_list& out, schema::ImageAliasEntry::Reader alias) {
  out.name(table::images, view(alias.getTarget()));
}

void list_mentions(mention_list& out, schema::NetworkSpec::Reader network) {
  auto config = to_map(network.getConfig());
  out.names(network_tables().acls, acl_names(config));
  if (auto uplink = get(config, "network"); !uplink.empty()) out.name(table::networks, uplink);
}

void list_mentions(mention_list& out, schema::ProjectSpec::Reader project) {
  auto config = to_map(project.getConfig());
  out.names(network_tables().acls, words_of(get(config, "restricted.networks.acls")));
  if (!is_true(get(config, "features.profiles"))) out.add(inherited_profiles_mention());
}

template <class Schema>
void list_mentions_in(mention_list& out, std::string_view bytes) {
  message<Schema>::from_bytes(bytes).read([&](typename Schema::Reader record) { list_mentions(out, record); });
}

struct mention_row {
  table where;
  void (*list)(mention_list& out, std::string_view bytes);
  std::vector<table> named; // see has_mentions_of
};

const std::vector<mention_row>& mention_rows() {
  static const auto all = [] {
    auto acls = network_tables().acls, groups = placement_groups_table();
    return std::vector<mention_row>{
        {table::instances,
         list_mentions_in<schema::InstanceSpec>,
         {table::profiles, table::pools, table::custom_volumes, table::networks, acls, groups}},
        {table::profiles,
         list_mentions_in<schema::ProfileSpec>,
         {table::pools, table::custom_volumes, table::networks, acls, groups}},
        {table::snapshots, list_mentions_in<schema::SnapshotSpec>, {table::pools, table::custom_volumes}},
        {table::custom_volumes, list_mentions_in<schema::VolumeSpec>, {table::pools}},
        {table::images, list_mentions_in<schema::ImageSpec>, {table::profiles}},
        {table::aliases, list_mentions_in<schema::ImageAliasEntry>, {table::images}},
        {table::networks, list_mentions_in<schema::NetworkSpec>, {table::networks, acls}},
        {table::projects, list_mentions_in<schema::ProjectSpec>, {acls}},
        {table::statuses, list_mentions_in<schema::InstanceStatus>, {}},
    };
  }();
  return all;
}

const mention_row* mention_row_of(table where) {
  auto at = std::ranges::find(mention_rows(), where, &mention_row::where);
  return at == mention_rows().end() ? nullptr : &*at;
}

} // namespace

mention mention_of(const record_key& named) {
  const auto& [where, key] = named;
  const auto* resource = resource_table_of(where);
  return {row_of(where).name, resource != nullptr && resource->home ? key.substr(key.find('/') + 1) : key};
}

bool has_mentions_of(table where, table named) {
  const auto* row = mention_row_of(where);
  return row != nullptr && std::ranges::count(row->named, named) > 0;
}

mention identifier_mention(std::string_view value) {
  auto address = parse_ip(value);
  return {"identifier", address ? ip_text(*address) : lower(value)};
}

mention static_address_mention(std::string_view network) { return {"static", std::string{network}}; }
mention other_device_mention(std::string_view name) { return {"device", std::string{name}}; }
mention instance_id_mention(uint64_t id) { return {"id", std::to_string(id)}; }
mention inherited_profiles_mention() { return {"inherits", "profiles"}; }

std::vector<table> mentioning_tables() {
  std::vector<table> out;
  for (const auto& row : mention_rows()) out.push_back(row.where);
  return out;
}

std::vector<mention> mentions_in(table where, std::string_view key, std::string_view bytes) {
  mention_list out;
  if (const auto* row = mention_row_of(where)) row->list(out, bytes);
  if (where == table::images) out.add(mention_of({where, std::string{key}})); // finds the projects that have an image
  return std::move(out).take();
}

} // namespace troupe
