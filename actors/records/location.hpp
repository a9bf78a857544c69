#pragma once

#include "actors/records/instance_records.hpp"
#include "actors/records/members.hpp"
#include "actors/records/volume_records.hpp"

#include <set>

namespace troupe {

// Which server has an instance or a custom volume. Whatever a server does without being asked (snapshots, expiry,
// autostart, shutdown, metrics, taking over what runs) it does for its own only, and so finds them here.

/// `where`: table::instances or table::custom_volumes.
std::string location_in(table where, std::string_view record);
/// The instances and custom volumes there.
std::vector<record_key> things_at(const snapshot& records, std::string_view location);

/// The member that has the instance; 0: this server has it, or nobody has. `key`: PROJECT/NAME.
member_id other_owner(const snapshot& records, std::string_view key);
/// fault::wrong_state, with the member's name, if another member has the instance.
outcome<void> check_not_elsewhere(const snapshot& records, std::string_view key);

/// For showing instances of any member. Looks each member up once.
class member_lookup {
public:
  explicit member_lookup(const snapshot& records) : records_{records} {}

  bool is_here(std::string_view location) { return at(location).is_here; }
  const std::string& name_at(std::string_view location) { return at(location).name; }
  /// That of another member's instance is the last one it has reported, or an error while that member is offline.
  status_record status_of(schema::InstanceSpec::Reader spec);

private:
  struct place {
    std::string name;
    bool is_here = true, online = true;
  };
  const place& at(std::string_view location);

  const snapshot& records_;
  std::map<std::string, place, std::less<>> known_;
};
inline status_record shown_status_of(const snapshot& records, schema::InstanceSpec::Reader spec) {
  return member_lookup{records}.status_of(spec);
}

/// Where table::reports has the copy of that member's record.
std::string report_key(std::string_view location, table where, std::string_view key);
bool is_report_of(std::string_view report, table where);

/// fault::invalid: one of the devices is a custom volume that only another member can mount. `coming`: the keys of
/// volumes that go there too.
outcome<void> check_volumes_at(const snapshot& records, std::string_view project, const device_map& devices,
                               std::string_view location, const std::set<std::string>& coming = {});

/// In a cluster the leader counts each member's instances, so that placing one reads none of the others.
size_t instances_on(const snapshot& records, std::string_view location);
write instance_count(std::string_view location, size_t count);

/// The record; nullopt also where another server has it. `key`: PROJECT/NAME.
std::optional<spec_record> own_instance(const snapshot& records, std::string_view key);
/// `key`: PROJECT/POOL/NAME.
std::optional<volume_record> own_volume(const snapshot& records, std::string_view key);

/// Those whose keys begin so.
void each_own_instance(const snapshot& records, std::string_view beginning,
                       const std::function<void(const std::string& key, schema::InstanceSpec::Reader)>& use);
void each_own_volume(const snapshot& records, std::string_view beginning,
                     const std::function<void(const std::string& key, const volume_record&)>& use);

} // namespace troupe
