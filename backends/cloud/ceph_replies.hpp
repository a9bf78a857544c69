#pragma once

#include "messages/error.hpp"

#include <map>
#include <nlohmann/json_fwd.hpp>
#include <string>
#include <vector>

// Reads the JSON replies of Ceph. Several commands exit with 0 and give their verdict only there. A reply of an unknown
// form is fault::backend_failed, and a "no" is fault::unavailable.
namespace troupe::cloud {

struct osd_facts {
  int number = -1;
  bool is_up = false, has_been_up = false, is_in = false;
};
struct osd_pool_facts {
  std::string name;
  int rule = -1;
  uint32_t size = 0, min_size = 0;
};
struct osd_map {
  std::map<std::string, osd_facts> osds; // by UUID
  std::vector<osd_pool_facts> pools = {};
  double backfill_ratio = 0; // Ceph moves no data to an OSD that is fuller
};
/// `osd dump`.
outcome<osd_map> parse_osd_map(const nlohmann::json& reply);

struct osd_space {
  uint64_t data = 0;
  uint64_t capacity = 0; // for data that Ceph moves there; 0 if it is down or out
  uint64_t size = 0, used = 0;
  std::string device_class = {};
};
/// `osd df`, by the OSD's number.
outcome<std::map<int, osd_space>> parse_osd_space(const nlohmann::json& reply, const osd_map& map);

/// `osd safe-to-destroy`.
outcome<void> check_safe_to_destroy(const nlohmann::json& reply, const std::vector<int>& osds);
/// `osd ok-to-stop`.
outcome<void> check_ok_to_stop(const nlohmann::json& reply);
/// `pg dump pgs_brief`: every placement group is active on at least `copies` OSDs that are up in `map`, which is more
/// recent.
outcome<void> check_groups_active(const nlohmann::json& reply, const osd_map& map, size_t copies = 0);
/// `pg dump pgs_brief`: no placement group waits for objects. Its OSDs may be fetching the only copy from an OSD that
/// is out, which `osd safe-to-destroy` lists nevertheless. Copies for which there is no OSD do not count.
outcome<void> check_groups_recovered(const nlohmann::json& reply);
/// `status`: an active placement group can still lack objects that only a stopped OSD has.
outcome<void> check_none_unfound(const nlohmann::json& reply);

} // namespace troupe::cloud
