#include "actors/storage/pool_site.hpp"

#include "actors/records/member_parts.hpp"
#include "actors/records/records.hpp"
#include "backends/storage/mounts.hpp"

#include <array>
#include <unistd.h>

namespace troupe {

bool is_same_pool(const services& with, const pool_site& a, const pool_site& b) {
  auto uuid = get(a.config, "volatile.fs_uuid");
  if (!uuid.empty() && uuid == get(b.config, "volatile.fs_uuid")) return true;
  auto places = [&](const pool_site& of) { // the folder where it is mounted may be given as a source, too
    return std::array{std::string{get(of.config, "source")}, with.dir.storage_pools + '/' + of.name};
  };
  for (auto& one : places(a))
    for (auto& other : places(b))
      if (is_same_file(one, other)) return true;
  return false;
}

outcome<void> check_site(const services& with, const pool_site& found) {
  outcome<void> out;
  auto records = with.db.read();
  records.scan(table_here(records, table::pools), "", [&](std::string_view name, std::string_view bytes) {
    auto config = message<schema::PoolSpec>::from_bytes(bytes).read([](auto p) { return to_map(p.getConfig()); });
    if (is_same_pool(with, found, {std::string{name}, std::move(config)}))
      out = fail(fault::already_exists, "The source is already used by the storage pool \"" + std::string{name} + '"');
    return out.has_value();
  });
  return out;
}

std::string release_mark(const services& with, std::string_view pool) {
  return with.dir.disks + '/' + std::string{pool} + ".released";
}

bool is_released(const services& with, std::string_view pool) {
  return ::access(release_mark(with, pool).c_str(), F_OK) == 0;
}

} // namespace troupe
