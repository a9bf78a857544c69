#include "gateway/rest/peer_inputs.hpp"

#include "messages/config_key.hpp"
#include "messages/json_read.hpp"
#include "runtime/base/text.hpp"

#include <nlohmann/json.hpp>

namespace troupe {
namespace {

using enum peer_input::treatment;

// A read-only input is one that the peers ignore too. tests/data/peer_api.txt lists all of their inputs.
constexpr peer_input peer_rows[] = {
    {"POST", "certificates", "description", refused, "use its name"},
    {"PUT PATCH", "certificates/*", "description", refused, "use its name"},
    {"GET", "certificates", "?filter", refused},
    {"GET", "auth/permissions", "?entityType", read_only},
    {"GET", "cluster/members", "?filter", refused},
    {"POST", "cluster/members/*/state", "force", refused},
    {"POST", "images", "format", refused, "a published image is one file", "unified"},
    {"POST", "images", "source.copy_aliases", refused, "list them in aliases"},
    {"POST", "images", "source.image_registry", refused, "name the server"},
    {"POST", "images", "X-Incus-aliases:", refused, "create them after the upload"},
    {"POST", "images/aliases", "access_entitlements", read_only},
    {"POST", "instances", "disk_only", read_only},
    {"POST", "instances", "restore_disk_volumes_mode", read_only},
    {"POST", "instances", "source.image_registry", refused, "name the server"},
    {"POST", "instances", "source.refresh_exclude_older", refused},
    {"POST", "instances", "X-Incus-config:", refused, "set the keys after the import"},
    {"PUT PATCH", "instances/*", "disk_only", refused, "a restore also brings back the config"},
    {"POST", "instances/*", "refresh", refused},
    {"POST", "instances/*/backups", "root_only", implemented},
    {"POST", "instances/*/backups", "target", refused, "a backup job stores to S3"},
    {"POST", "instances/*/console", "force", refused},
    {"DELETE", "instances/*/files", "X-Incus-force:", refused, "empty the directory first", "false"},
    {"POST", "instances/*/rebuild", "source.image_registry", refused, "name the server"},
    {"POST", "instances/*/rebuild", "source.refresh_exclude_older", read_only},
    {"POST", "networks/*/forwards", "ports.snat", refused},
    {"PUT PATCH", "networks/*/forwards/*", "ports.snat", refused},
    {"POST", "networks/*/load-balancers", "ports.target_pool", refused, "list the backends"},
    {"PUT PATCH", "networks/*/load-balancers/*", "ports.target_pool", refused, "list the backends"},
    {"POST", "networks/*/peers", "target_integration", refused},
    {"POST", "networks/*/peers", "type", refused, "", "local"},
    {"GET", "storage-pools", "?filter", refused},
    {"POST", "storage-pools/*/volumes", "restore", read_only},
    {"POST", "storage-pools/*/volumes", "source.refresh_exclude_older", refused},
    {"POST", "storage-pools/*/volumes/*", "restore", read_only},
    {"POST", "storage-pools/*/volumes/*", "source.refresh_exclude_older", refused},
    {"POST", "storage-pools/*/volumes/*/*", "source", implemented},
    {"POST", "storage-pools/*/volumes/*/*/backups", "target", refused, "a backup job stores to S3"},
    {"POST", "storage-pools/*/volumes/*/*/backups/*", "migration", read_only},
    {"POST", "storage-pools/*/volumes/*/*/backups/*", "target", read_only},
    {"DELETE", "storage-pools/*/volumes/*/*/files", "X-Incus-force:", refused, "empty the directory first", "false"},
    {"POST", "storage-pools/*/volumes/*/*/snapshots/*", "migration", implemented},
    {"POST", "storage-pools/*/volumes/*/*/snapshots/*", "target", implemented},
};

bool is_on_route(const peer_input& row, const http_request& request) {
  const auto& path = request.segments;
  if (!has_word(row.methods, request.method) ||
      path.size() != static_cast<size_t>(std::ranges::count(row.pattern, '/')) + 2)
    return false;
  return std::ranges::equal(split(row.pattern, '/'), std::span{path}.subspan(1), [](auto wanted, auto& segment) {
    return wanted == "*" || wanted == segment ||
           (wanted == "instances" && has_word("containers virtual-machines", segment));
  });
}

// As the peers' parser, this ignores the case of a field's name.
bool has_value_at(const nlohmann::json& value, std::string_view path, std::string_view harmless) {
  if (value.is_string())
    return path.empty() && !value.get_ref<const std::string&>().empty() &&
           value.get_ref<const std::string&>() != harmless;
  if (!value.is_structured()) return path.empty() && !value.is_null() && value != false && value != 0;
  bool descends = value.is_object() && !path.empty();
  auto field = path.substr(0, path.find('.')),
       rest = descends ? path.substr(std::min(field.size() + 1, path.size())) : path;
  for (auto at = value.begin(); at != value.end(); ++at)
    if ((!descends || lower(at.key()) == field) && has_value_at(*at, rest, harmless)) return true;
  return false;
}

// Most bodies do not have the name anywhere, and need not be parsed.
bool may_have_field(std::string_view lower_body, std::string_view path) {
  return lower_body.find(path.substr(path.rfind('.') + 1)) != lower_body.npos ||
         lower_body.find("\\u") != lower_body.npos;
}

} // namespace

std::span<const peer_input> peer_inputs() { return peer_rows; }

outcome<void> check_peer_inputs(const http_request& request) {
  std::optional<nlohmann::json> body;
  for (const auto& row : peer_rows) {
    if (row.is != refused || !is_on_route(row, request)) continue;
    auto name = trimmed(row.name, "?:");
    if (name == row.name && !may_have_field(lower(request.body), name)) continue;
    if (!body && name == row.name)
      body = parse_json_text(request.body).value_or(nlohmann::json{}); // its handler reports an error
    auto text = row.name.starts_with('?') ? request.parameter(name) : request.header(name);
    if (name == row.name ? has_value_at(*body, name, row.harmless) : !text.empty() && text != row.harmless)
      return fail(fault::unsupported, '"' + std::string{name} + "\" is not supported in this request" +
                                          (row.advice.empty() ? "" : "; ") + std::string{row.advice});
  }
  return {};
}

} // namespace troupe
