#include "actors/records/leases.hpp"

#include "actors/records/location.hpp"
#include "actors/records/member_parts.hpp"
#include "backends/storage/shared_volumes.hpp"

namespace troupe {

std::optional<lease_record> find_lease(const snapshot& records, member_id of) {
  return of == 0 ? std::nullopt : load<schema::Lease>(records, table::leases, location_of_member(of));
}

bool is_revoked(const std::optional<lease_record>& lease) {
  return lease && lease->read([](auto l) { return l.getRevoked(); });
}

std::string holder_of(const snapshot& records, member_id member, const std::string& pool) {
  auto record = member == own_member(records)
                    ? load<schema::PoolSpec>(records, table_here(records, table::pools), pool)
                    : load<schema::PoolSpec>(records, table::reports,
                                             report_key(location_of_member(member), table::own_pools, pool));
  return record ? std::string{get(config_in(*record), holder_key)} : std::string{};
}

std::string takeover_note(std::string_view key) { return "taken from/" + std::string{key}; }

std::string possible_holders(const snapshot& records, member_id member, const std::string& pool, std::string_view key) {
  auto earlier = records.get(table::counters, takeover_note(key));
  return holder_of(records, member, pool) + (earlier ? ',' + std::string{*earlier} : "");
}

std::string replacement_note(std::string_view instance) { return "replaced by/" + std::string{instance}; }
std::string shutdown_note(member_id of) { return "down with host/" + location_of_member(of); }

} // namespace troupe
