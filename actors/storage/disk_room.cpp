#include "actors/storage/disk_room.hpp"

#include "actors/projects/project_limits.hpp"
#include "actors/projects/project_totals.hpp"
#include "actors/records/project_homes.hpp"
#include "runtime/base/size.hpp"
#include "runtime/base/uuid.hpp"

#include <algorithm>

namespace troupe {
namespace {

std::string mark_of(std::string_view project) { return "images/" + std::string{project}; }

uint64_t image_bytes(const snapshot& from, std::string_view project) {
  uint64_t sum = 0;
  from.scan(table::images, std::string{project} + '/', [&](std::string_view, std::string_view bytes) {
    sum +=
        static_cast<uint64_t>(message<schema::ImageSpec>::from_bytes(bytes).read([](auto i) { return i.getSize(); }));
    return true;
  });
  return sum;
}

} // namespace

uint64_t room_for_image(const snapshot& from, std::string_view project) {
  auto most = parse_size(get(project_config(from, project), "limits.disk"));
  if (!most) return UINT64_MAX;
  auto taken = use_of_project(from, project).disk + image_bytes(from, project);
  return *most > taken ? *most - taken : 0;
}

uint64_t room_for_volume(const snapshot& from, std::string_view project, const std::string& pool) {
  auto config = project_config(from, project);
  if (!is_limited(config)) return UINT64_MAX;
  auto left = [&](const std::string& limit, uint64_t taken) {
    auto most = parse_size(get(config, limit)).value_or(UINT64_MAX);
    return most > taken ? most - taken : 0;
  };
  auto use = use_of_project(from, project);
  return std::min(left("limits.disk", use.disk), left("limits.disk.pool." + pool, use.pools[pool]));
}

// Two that come at the same moment are judged one after the other, by the mark that each leaves.
outcome<batch> admit_image(const snapshot& judged_on, std::string_view project, uint64_t bytes) {
  batch marks;
  keep_project(marks, judged_on, project);
  auto limit = std::string{get(project_config(judged_on, project), "limits.disk")};
  if (limit.empty()) return marks;
  if (auto room = room_for_image(judged_on, project); bytes > room)
    return fail(fault::forbidden, "Reached the limit of project \"" + std::string{project} + "\": limits.disk is " +
                                      limit + ", which leaves " + std::to_string(room) + " bytes for another image");
  marks.conditions.push_back(unchanged(judged_on, table::counters, mark_of(project)));
  marks.writes.push_back({table::counters, mark_of(project), make_uuid_v4()});
  return marks;
}

bool sees_pool(const config_map& project_config, std::string_view pool) {
  return parse_size(get(project_config, "limits.disk.pool." + std::string{pool})).value_or(1) > 0;
}

} // namespace troupe
