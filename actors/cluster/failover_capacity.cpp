#include "actors/cluster/failover_capacity.hpp"

#include "actors/cluster/placement_records.hpp"
#include "actors/instances/plans/instance_relocation.hpp"
#include "actors/records/expander.hpp"
#include "actors/records/location.hpp"

namespace troupe {

std::map<member_id, reservation> reserved_by_stopped(const snapshot& records) {
  std::map<member_id, reservation> out;
  expander expand{records};
  records.scan(table::instances, "", [&](std::string_view key, std::string_view bytes) {
    spec_record::from_bytes(bytes).read([&](schema::InstanceSpec::Reader spec) {
      if (auto member = member_at(view(spec.getLocation())); !is_meant_to_run(records, member, std::string{key}))
        out[member].add(instance_model_of(spec.getType(), expand(spec), member).needs);
    });
    return true;
  });
  for (auto& entry : out) entry.second.disks.clear();
  return out;
}

} // namespace troupe
