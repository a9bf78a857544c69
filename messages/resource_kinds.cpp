#include "messages/resource_kinds.hpp"

#include <algorithm>
#include <arpa/inet.h>
#include <cctype>

namespace troupe {
namespace {

// clang-format off
constexpr resource_kind kind_rows[] = {
    {.type = "project", .title = "Project", .url = "/1.0/projects/{name}", .table = "projects", .renamable = true,
     .command = "project"},
    {.type = "profile", .title = "Profile", .url = "/1.0/profiles/{name}", .table = "profiles",
     .feature = "features.profiles", .tenants_may_change = true, .renamable = true, .command = "profile",
     .fields = "config description devices", .columns = "name description used_by"},
    {.type = "network", .title = "Network", .url = "/1.0/networks/{name}", .table = "networks",
     .feature = "features.networks", .tenants_may_change = true, .renamable = true, .command = "network"},
    {.type = "network_address_set", .title = "Network address set", .url = "/1.0/network-address-sets/{name}",
     .table = "network_address_sets", .feature = "features.networks", .tenants_may_change = true, .renamable = true, .since_format = 9,
     .command = "network address-set", .fields = "addresses config description",
     .columns = "name description addresses used_by"},
    {.type = "network_acl", .title = "Network ACL", .url = "/1.0/network-acls/{name}", .table = "network_acls",
     .feature = "features.networks", .tenants_may_change = true, .renamable = true, .since_format = 9, .command = "network acl",
     .fields = "config description egress ingress", .columns = "name description used_by"},
    {.type = "network_forward", .title = "Network forward", .url = "/1.0/networks/{name}/forwards/{address}",
     .table = "network_forwards", .parent = "network", .feature = "features.networks",
     .access = permissions::of_parent, .tenants_may_change = true, .since_format = 9, .command = "network forward",
     .name_field = "listen_address", .names = name_form::ip_address, .fields = "config description ports",
     .columns = "listen_address description ports location"},
    {.type = "network_load_balancer", .title = "Network load balancer",
     .url = "/1.0/networks/{name}/load-balancers/{address}", .table = "network_load_balancers", .parent = "network",
     .feature = "features.networks", .access = permissions::of_parent, .tenants_may_change = true, .since_format = 9,
     .command = "network load-balancer", .name_field = "listen_address", .names = name_form::ip_address,
     .fields = "backends config description ports", .columns = "listen_address description backends ports location"},
    {.type = "network_zone", .title = "Network zone", .url = "/1.0/network-zones/{name}", .table = "network_zones",
     .feature = "features.networks.zones", .tenants_may_change = true, .since_format = 9, .command = "network zone",
     .names = name_form::dns_name, .columns = "name description used_by"},
    {.type = "network_zone_record", .title = "Network zone record",
     .url = "/1.0/network-zones/{name}/records/{record}", .table = "network_zone_records", .parent = "network_zone",
     .feature = "features.networks.zones", .access = permissions::of_parent, .tenants_may_change = true,
     .since_format = 9, .command = "network zone record", .fields = "config description entries",
     .columns = "name description entries"},
    {.type = "sink", .title = "Sink", .url = "/1.0/sinks/{name}", .table = "sinks",
     .access = permissions::administrators, .fields = "config description filter types",
     .columns = "name type description"},
    {.type = "group", .title = "Group", .url = "/1.0/auth/groups/{name}", .table = "auth_groups",
     .manager = "permission_manager", .renamable = true, .fields = "description permissions", .event = "auth-group",
     .saga = "auth.group"},
    {.type = "identity_provider_group", .title = "Identity provider group",
     .url = "/1.0/auth/identity-provider-groups/{name}", .table = "identity_provider_groups",
     .manager = "permission_manager", .renamable = true, .fields = "groups", .columns = "name groups",
     .saga = "auth.mapping"},
    {.type = "storage_bucket", .title = "Storage bucket", .url = "/1.0/storage-pools/{name}/buckets/{bucket}",
     .table = "storage_buckets", .parent = "storage_pool", .feature = "features.storage.buckets",
     .tenants_may_change = true, .since_format = 11, .command = "storage bucket", .columns = "name description s3_url"},
    {.type = "storage_bucket_key", .title = "Storage bucket key",
     .url = "/1.0/storage-pools/{name}/buckets/{bucket}/keys/{key}", .table = "storage_bucket_keys",
     .parent = "storage_bucket", .feature = "features.storage.buckets", .access = permissions::of_parent,
     .tenants_may_change = true, .since_format = 11, .command = "storage bucket key",
     .fields = "access-key description role secret-key", .columns = "name description role"},
    {.type = "network_peer", .title = "Network peer", .url = "/1.0/networks/{name}/peers/{peer}",
     .table = "network_peers", .parent = "network", .feature = "features.networks", .access = permissions::of_parent,
     .tenants_may_change = true, .since_format = 12, .command = "network peer",
     .columns = "name description target_project target_network status"},
    {.type = "placement_group", .title = "Placement group", .url = "/1.0/placement-groups/{name}",
     .table = "placement_groups", .feature = "always", .tenants_may_change = true, .renamable = true,
     .since_format = 13, .command = "placement-group", .columns = "name description config used_by"},
    {.type = "backup_job", .title = "Backup job", .url = "/1.0/backup-jobs/{name}", .table = "backup_jobs",
     .access = permissions::administrators, .since_format = 15, .command = "backup-job"},
    {.type = "replication_job", .title = "Replication job", .url = "/1.0/replication-jobs/{name}",
     .table = "replication_jobs", .access = permissions::administrators, .since_format = 15,
     .command = "replication-job"},
};

constexpr resource_kind pool_row{.type = "storage_pool", .title = "Storage pool", .url = "/1.0/storage-pools/{name}",
                                 .table = "pools", .command = "storage"};
// clang-format on

} // namespace

std::string resource_kind::noun() const {
  std::string out{title};
  out.front() = static_cast<char>(std::tolower(out.front()));
  return out;
}

std::string resource_kind::event_prefix() const {
  std::string out{event.empty() ? type : event};
  std::ranges::replace(out, '_', '-');
  return out;
}

std::string resource_kind::canonical_name(std::string_view name) const {
  std::string out{name};
  if (names == name_form::dns_name) {
    if (out.ends_with('.')) out.pop_back();
    for (char& c : out) c = static_cast<char>(std::tolower(static_cast<unsigned char>(c)));
  }
  in6_addr address{};
  char spelled[INET6_ADDRSTRLEN];
  if (names == name_form::ip_address && out.find('\0') == out.npos && inet_pton(AF_INET6, out.c_str(), &address) == 1)
    return inet_ntop(AF_INET6, &address, spelled, sizeof spelled);
  return out;
}

std::vector<const resource_kind*> resource_kind::lineage() const {
  auto out = parent.empty() ? std::vector<const resource_kind*>{} : find_resource_kind(parent)->lineage();
  out.push_back(this);
  return out;
}

bool resource_kind::is_outermost_in_project() const {
  return in_project() && (parent.empty() || !find_resource_kind(parent)->in_project());
}

std::string resource_kind::url_for(std::span<const std::string> names) const {
  std::string out;
  auto rest = url;
  for (auto& name : names) {
    out.append(rest.substr(0, rest.find('{'))).append(name);
    rest.remove_prefix(rest.find('}') + 1);
  }
  return out.append(rest.substr(0, rest.find("/{")));
}

std::span<const resource_kind> resource_kinds() { return kind_rows; }

const resource_kind* find_resource_kind(std::string_view type) {
  if (type == pool_row.type) return &pool_row;
  auto at = std::ranges::find(kind_rows, type, &resource_kind::type);
  return at == std::end(kind_rows) ? nullptr : at;
}

} // namespace troupe
