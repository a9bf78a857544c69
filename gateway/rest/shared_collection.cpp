#include "gateway/rest/shared_collection.hpp"

#include "actors/records/root_volumes.hpp"
#include "actors/storage/disk_room.hpp"
#include "gateway/views/network_view.hpp"

#include <algorithm>

namespace troupe {
namespace {

std::vector<shared_collection> shared_collections() {
  std::vector<shared_collection> out{{"/1.0/images", feature::images},
                                     {"/1.0/storage-pools/{name}/volumes", feature::volumes, false}};
  for (auto& kind : resource_kinds())
    if (kind.in_project()) out.push_back({kind.collection(), feature_named(kind.feature)});
  return out;
}

// And all that is below them.
constexpr std::string_view one_pool = "/1.0/storage-pools/{name}", one_network = "/1.0/networks/{name}";

// An SFTP session starts with a GET, and can write.
bool reads(const route& row) {
  return (row.method == "GET" || row.method == "HEAD") && !row.pattern.ends_with("/sftp");
}

} // namespace

const shared_collection* find_shared_collection(const route& row) {
  static const auto all = shared_collections();
  auto at = std::ranges::find_if(all, [&](auto& each) {
    auto rest = row.pattern.substr(std::min(each.routes.size(), row.pattern.size()));
    return row.pattern.starts_with(each.routes) && (rest.empty() || rest.front() == '/');
  });
  return at == all.end() ? nullptr : &*at;
}

outcome<void> judge_shared(const principal& who, const std::string& project, const route& row,
                           const std::vector<std::string>& names, const snapshot& records) {
  if (row.pattern.starts_with(one_pool) && !names.empty() && !sees_pool(project_config(records, project), names[0]))
    return fail(fault::not_found, "Storage pool not found");
  if (row.pattern.starts_with(one_network) && !names.empty() && !shows_network(records, project, names[0]))
    return fail(fault::not_found, "Network not found");
  auto* shared = find_shared_collection(row);
  if (!shared) return {};
  if (shared->what == feature::volumes && names.size() > 2 && is_root_volume_type(names[1]))
    return {}; // never borrowed
  auto home = home_of(records, project, shared->what);
  if (!reads(row) && shared->what == feature::networks && home == "default" && who.level == trust::restricted)
    return fail(fault::forbidden,
                "A restricted client cannot change the networks of project default, which are the host's");
  if (reads(row) || home == project) return {};
  bool may = who.level == trust::granted ? judge_access(who, home, row, names, records).has_value() : who.may_see(home);
  if (may) return {};
  return fail(fault::forbidden,
              "The project inherits this resource from project \"" + home + "\", where it is read-only for you");
}

bool is_shared(const route& row) { return row.pattern.starts_with(one_pool) || find_shared_collection(row); }

} // namespace troupe
