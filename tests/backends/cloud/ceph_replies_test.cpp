#include "backends/cloud/ceph_replies.hpp"
#include "tests/support/catch.hpp"

#include <nlohmann/json.hpp>

using namespace troupe;

TEST_CASE("an unknown reply of Ceph means no", "[cloud]") {
  for (auto* text : {"null", "{}", "[]", "0", R"({"safe_to_destroy": 0, "ok_to_stop": "yes", "pgmap": {}})",
                     R"({"pg_ready": true, "pg_stats": [], "backfillfull_ratio": 0.9, "osds": null, "pools": []})"}) {
    INFO(text);
    auto reply = nlohmann::json::parse(text);
    CHECK(!cloud::parse_osd_map(reply));
    CHECK(!cloud::parse_osd_space(reply, {}));
    CHECK(!cloud::check_safe_to_destroy(reply, {0}));
    CHECK(!cloud::check_ok_to_stop(reply));
    CHECK(!cloud::check_groups_active(reply, {}));
    CHECK(!cloud::check_groups_recovered(reply));
    CHECK(!cloud::check_none_unfound(reply));
  }
}

TEST_CASE("only the OSDs that Ceph lists are safe to destroy", "[cloud]") {
  auto reply = R"({"safe_to_destroy": [1], "active": [0], "missing_stats": [], "stored_pgs": []})"_json;
  CHECK(cloud::check_safe_to_destroy(reply, {1}));
  CHECK(cloud::check_safe_to_destroy(reply, {0, 1, 2}).error().message == "Ceph still needs the data on osd.0, osd.2");
}

TEST_CASE("a placement group that waits for objects is not recovered", "[cloud]") {
  auto is_recovered = [](const char* state) {
    auto reply = R"({"pg_stats": [{"pgid": "1.0", "state": "active+clean"}, {"pgid": "1.1"}]})"_json;
    reply["pg_stats"][1]["state"] = state;
    return cloud::check_groups_recovered(reply).has_value();
  };
  for (auto* state :
       {"active+recovery_wait+degraded", "active+recovering", "active+recovery_toofull+undersized+degraded",
        "active+degraded", "active+undersized+degraded+remapped+backfill_wait", "peering"}) {
    INFO(state);
    CHECK(!is_recovered(state));
  }
  for (auto* state : {"active+clean+scrubbing", "active+undersized+degraded", "active+remapped+backfilling"}) {
    INFO(state);
    CHECK(is_recovered(state));
  }
}

TEST_CASE("statistics from before the stop of an OSD prove nothing", "[cloud]") {
  auto reply = R"({"pg_ready": true, "pg_stats": [{"pgid": "1.0", "state": "active+clean", "acting": [0, 1]}]})"_json;
  cloud::osd_map map;
  map.osds["a"] = {0, true};
  CHECK(!cloud::check_groups_active(reply, map));
  map.osds["b"] = {1, true};
  CHECK(cloud::check_groups_active(reply, map));
  for (auto* state : {"stale+active+clean", "inactive", "activating", "undersized+peered", "unknown"}) {
    reply["pg_stats"][0]["state"] = state;
    CHECK(!cloud::check_groups_active(reply, map));
  }
}
