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

std::vector<std::string> unfenced_pools_of(const snapshot& records, member_id member) {
  return find_lease(records, member).value_or(lease_record{}).read([](auto l) {
    return to_vector(l.getUnfencedPools());
  });
}

outcome<void> check_is_fenced(const snapshot& records, member_id lost, const std::string& pool) {
  if (std::ranges::count(unfenced_pools_of(records, lost), pool) == 0) return {};
  return fail(fault::wrong_state, "Its member has no watchdog, and may still write to the storage pool; switch the "
                                  "member off, and run: troupe cluster failover " +
                                      shown_location(records, location_of_member(lost)));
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
