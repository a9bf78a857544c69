#include "actors/cloud/inventory.hpp"

#include "actors/cloud/cloud_records.hpp"
#include "actors/cluster/membership.hpp"
#include "actors/config/server_keys.hpp"
#include "actors/messaging/member_requests.hpp"
#include "backends/cloud/components.hpp"
#include "backends/cloud/host_disks.hpp"
#include "messages/json.hpp"
#include "messages/json_text.hpp"
#include "messages/message_copy.hpp"
#include "messages/release.hpp"
#include "messages/try.hpp"
#include "net/links.hpp"
#include "runtime/base/text.hpp"

namespace troupe::cloud {
namespace {

constexpr size_t named_disks_max = 256;

// The interfaces of instances, and those that Troupe and Open vSwitch create, are of no use to a cloud.
bool is_internal_link(const link_facts& link) {
  return link.type == "loopback" || link.alias.starts_with("troupe") || link.kind == "tun" ||
         link.name.starts_with("ovs-") || link.name.starts_with("genev_sys") || link.name == "br-int" ||
         (link.kind == "veth" && !link.master.empty() && link.name.starts_with("veth"));
}

outcome<std::vector<host_interface>> list_interfaces() {
  std::vector<host_interface> out;
  for (auto& link : TRY(list_links())) {
    if (is_internal_link(link)) continue;
    auto& one = out.emplace_back(host_interface{link.name, link.kind, link.up && link.carrier});
    for (auto& address : link.addresses)
      if (address.scope == "global") one.addresses.push_back(address.address + '/' + address.netmask);
    if (link.type != "broadcast") one.problem = "is no Ethernet interface";
    if (!link.master.empty() && link.kind != "openvswitch") one.problem = "is a port of " + link.master;
  }
  return out;
}

names replaced_by_joining(const snapshot& records) {
  names out;
  for (auto [where, noun] :
       {std::pair{table::pools, "storage pool "}, {table::networks, "network "}, {table::images, "image "}})
    for (auto& key : keys_of(records, where)) out.push_back(noun + key.substr(key.find('/') + 1, 12));
  return out;
}

} // namespace

outcome<inventory> own_inventory(const services& with, const names& disks) {
  if (disks.size() > named_disks_max) return fail(fault::too_large, "At most 256 disks of one server can be named");
  inventory out;
  bool runs_cloud = false;
  {
    auto records = with.db.read();
    out = {own_name(records, with.server_name.substr(0, with.server_name.find('.'))), release_version(),
           server_text(records, "core.https_address")};
    if (auto may = check_may_join(records, false); !may) out.join_refusal = may.error().message;
    if (!is_clustered(records) && find_spec(records))
      out.join_refusal = "It has started a cloud of its own; run \"troupe cloud init --undo\" there";
    out.replaced = replaced_by_joining(records);
    runs_cloud = find_assignment(records, own_member(records)).has_value();
  }
  out.kernel_datapath = has_kernel_datapath();
  out.components = list_components(runs_cloud);
  out.disks = TRY(list_disks(disks));
  out.interfaces = TRY(list_interfaces());
  return out;
}

outcome<inventory> inventory_of(const cloud_host& host, member_id member, const names& disks) {
  if (member == own_member(host.with.db.read())) return own_inventory(host.with, disks);
  auto request = member_wide_request(internal_header(), [&](request_builder ask) {
    fill(ask.initInventory(static_cast<unsigned>(disks.size())), disks);
  });
  auto reply = TRY(call_member_and_wait(host.with, member, request));
  return inventory_from(
      parse_json(to_json(reply.read([](auto got) { return copy_of<schema::CloudInventory>(got.getInventory()); }))));
}

const host_disk* find_disk(const inventory& has, const std::string& path) {
  auto at = std::ranges::find_if(
      has.disks, [&](auto& disk) { return disk.path == path || std::ranges::count(disk.aliases, path) > 0; });
  return at == has.disks.end() ? nullptr : &*at;
}

} // namespace troupe::cloud
