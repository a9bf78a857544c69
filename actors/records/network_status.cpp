#include "actors/records/network_status.hpp"

#include "actors/records/location.hpp"
#include "actors/records/ovn_records.hpp"

namespace troupe {
namespace {

void each_below(const snapshot& records, table where, const std::string& prefix, const status_visitor& visit) {
  records.scan(where, prefix, [&](std::string_view key, std::string_view bytes) {
    visit(std::string{key.substr(prefix.size())}, bytes);
    return true;
  });
}

} // namespace

void each_own_status(const snapshot& records, const network_id& id, std::string_view kind,
                     const status_visitor& visit) {
  each_below(records, table::network_status, status_key(id, kind), visit);
}

void each_reported_status(const snapshot& records, member_id member, const network_id& id, std::string_view kind,
                          const status_visitor& visit) {
  each_below(records, table::reports,
             report_key(location_of_member(member), table::network_status, status_key(id, kind)), visit);
}

config_map backend_health(const snapshot& records, member_id member, const network_id& id, const cidr& address) {
  auto key = status_key(id, status_kind::health, ip_text(address));
  auto record = member == 0 ? load<schema::BackendHealth>(records, table::ovn, ovn_key("health", id, ip_text(address)))
                : member == std::max(own_member(records), first_member)
                    ? load<schema::BackendHealth>(records, table::network_status, key)
                    : load<schema::BackendHealth>(records, table::reports,
                                                  report_key(location_of_member(member), table::network_status, key));
  return record ? record->read([](auto it) { return to_map(it.getTargets()); }) : config_map{};
}

} // namespace troupe
