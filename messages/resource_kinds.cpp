#include "messages/resource_kinds.hpp"

#include <algorithm>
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
     .feature = "features.networks", .renamable = true, .command = "network"},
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
};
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

std::vector<const resource_kind*> resource_kind::lineage() const {
  auto out = parent.empty() ? std::vector<const resource_kind*>{} : find_resource_kind(parent)->lineage();
  out.push_back(this);
  return out;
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
  auto at = std::ranges::find(kind_rows, type, &resource_kind::type);
  return at == std::end(kind_rows) ? nullptr : at;
}

} // namespace troupe
