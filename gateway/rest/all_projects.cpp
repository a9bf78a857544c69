#include "gateway/rest/all_projects.hpp"

#include <algorithm>

namespace troupe {
namespace {

constexpr std::string_view lists[] = {"/1.0/apply/export",
                                      "/1.0/backup-status",
                                      "/1.0/events",
                                      "/1.0/events/history",
                                      "/1.0/ids",
                                      "/1.0/trash",
                                      "/1.0/images",
                                      "/1.0/instances",
                                      "/1.0/network-allocations",
                                      "/1.0/operations",
                                      "/1.0/storage-pools/{name}/volumes",
                                      "/1.0/storage-pools/{name}/volumes/{type}",
                                      "/1.0/storage-volumes",
                                      "/1.0/storage-volumes/{type}"};

} // namespace

bool is_of_all_projects(const http_request& request, const route& row) {
  if (row.method != "GET" || !is_true(request.parameter("all-projects"))) return false;
  if (row.kind) return row.kind->is_outermost_in_project() && row.pattern == row.kind->collection();
  return std::ranges::find(lists, row.pattern) != std::end(lists);
}

keyed_name split_key(std::string_view key) {
  auto slash = std::min(key.find('/'), key.size());
  return {std::string{key.substr(0, slash)}, std::string{key.substr(std::min(slash + 1, key.size()))}};
}

std::string with_project(const keyed_name& thing) {
  return thing.project == "default" ? thing.name : thing.name + "?project=" + thing.project;
}

} // namespace troupe
