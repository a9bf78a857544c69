#include "backends/cloud/ceph_replies.hpp"

#include "messages/json_text.hpp"
#include "runtime/base/text.hpp"

#include <nlohmann/json.hpp>
#include <set>

namespace troupe::cloud {
namespace {

using nlohmann::json;

template <class Read>
std::invoke_result_t<Read> read_reply_of(const std::string& command, Read read) try {
  return read();
} catch (const json::exception& problem) {
  return fail(fault::backend_failed, "The reply to `ceph " + command + "` is not understood: " + problem.what());
}

/// Throws unless it is a list.
const json::array_t& list_at(const json& object, const char* key) {
  return object.at(key).get_ref<const json::array_t&>();
}

bool has_state(const std::string& states, std::string_view state) {
  return std::ranges::count(split(states, '+'), state) > 0;
}

bool is_recovered(const std::string& states) {
  if (!has_state(states, "active") || states.find("recover") != std::string::npos) return false;
  if (!has_state(states, "degraded")) return true;
  return has_state(states, "undersized") && states.find("backfill") == std::string::npos;
}

} // namespace

outcome<osd_map> parse_osd_map(const json& reply) {
  return read_reply_of("osd dump", [&]() -> outcome<osd_map> {
    osd_map out{{}, {}, reply.at("backfillfull_ratio").get<double>()};
    for (auto& osd : list_at(reply, "osds"))
      out.osds[osd.at("uuid").get<std::string>()] = {osd.at("osd").get<int>(), osd.at("up").get<int>() != 0,
                                                     osd.at("up_from").get<int64_t>() != 0,
                                                     osd.at("in").get<int>() != 0};
    for (auto& pool : list_at(reply, "pools"))
      out.pools.push_back({pool.at("pool_name").get<std::string>(), pool.at("crush_rule").get<int>(),
                           pool.at("size").get<uint32_t>(), pool.value("min_size", 0U)});
    return out;
  });
}

// A new OSD has no statistics for some seconds. Its weight is its size in TiB.
outcome<std::map<int, osd_space>> parse_osd_space(const json& reply, const osd_map& map) {
  std::set<int> usable;
  for (auto& [uuid, osd] : map.osds)
    if (osd.is_up && osd.is_in) usable.insert(osd.number);
  return read_reply_of("osd df", [&]() -> outcome<std::map<int, osd_space>> {
    std::map<int, osd_space> out;
    for (auto& node : list_at(reply, "nodes")) {
      auto bytes = [&](const char* key) { return node.at(key).get<double>() * 1024; };
      auto number = node.at("id").get<int>();
      auto weight = node.at("crush_weight").get<double>();
      auto size = bytes("kb") > 0 ? bytes("kb") : std::ldexp(weight, 40);
      auto capacity = usable.contains(number) && weight > 0 ? size * map.backfill_ratio - bytes("kb_used_meta") : 0;
      out[number] = {static_cast<uint64_t>(bytes("kb_used_data") + bytes("kb_used_omap")),
                     static_cast<uint64_t>(std::max(capacity, 0.0)), static_cast<uint64_t>(bytes("kb")),
                     node.value("kb_used", uint64_t{0}) * 1024, node.value("device_class", "")};
    }
    return out;
  });
}

outcome<void> check_safe_to_destroy(const json& reply, const std::vector<int>& osds) {
  return read_reply_of("osd safe-to-destroy", [&]() -> outcome<void> {
    auto safe = reply.at("safe_to_destroy").get<std::vector<int>>();
    std::vector<std::string> needed;
    for (int number : osds)
      if (std::ranges::count(safe, number) == 0) needed.push_back("osd." + std::to_string(number));
    if (needed.empty()) return {};
    return fail(fault::unavailable, "Ceph still needs the data on " + joined(needed, ", "));
  });
}

outcome<void> check_ok_to_stop(const json& reply) {
  return read_reply_of("osd ok-to-stop", [&]() -> outcome<void> {
    if (reply.at("ok_to_stop").get<bool>()) return {};
    return fail(fault::unavailable, "Ceph cannot serve all data without these OSDs");
  });
}

outcome<void> check_groups_active(const json& reply, const osd_map& map, size_t copies) {
  std::set<int> up{std::numeric_limits<int>::max()}; // a missing shard of an erasure-coded pool
  for (auto& [uuid, osd] : map.osds)
    if (osd.is_up) up.insert(osd.number);
  return read_reply_of("pg dump", [&]() -> outcome<void> {
    if (!reply.at("pg_ready").get<bool>() || list_at(reply, "pg_stats").empty())
      return fail(fault::unavailable, "Ceph's manager has no statistics yet");
    for (auto& group : list_at(reply, "pg_stats")) {
      auto named = "Ceph's placement group " + group.at("pgid").get<std::string>();
      if (auto state = group.at("state").get<std::string>(); !has_state(state, "active") || has_state(state, "stale"))
        return fail(fault::unavailable, named + " is " + state);
      if (list_at(group, "acting").size() < copies) return fail(fault::unavailable, named + " has too few copies");
      for (auto& osd : list_at(group, "acting"))
        if (!up.contains(osd.get<int>()))
          return fail(fault::unavailable, named + " has not reported since osd." + dump_json(osd) + " stopped");
    }
    return {};
  });
}

outcome<void> check_groups_recovered(const json& reply) {
  return read_reply_of("pg dump", [&]() -> outcome<void> {
    if (list_at(reply, "pg_stats").empty()) return fail(fault::unavailable, "Ceph's manager has no statistics yet");
    for (auto& group : list_at(reply, "pg_stats"))
      if (auto state = group.at("state").get<std::string>(); !is_recovered(state))
        return fail(fault::unavailable, "Ceph still needs the data for its placement group " +
                                            group.at("pgid").get<std::string>() + ", which is " + state);
    return {};
  });
}

// Ceph leaves the count out if it is zero.
outcome<void> check_none_unfound(const json& reply) {
  return read_reply_of("status", [&]() -> outcome<void> {
    auto& groups = reply.at("pgmap");
    auto is_unfound = [](const json& some) {
      return some.at("state_name").get<std::string>().find("unfound") != std::string::npos;
    };
    if (std::ranges::none_of(list_at(groups, "pgs_by_state"), is_unfound) && groups.value("unfound_objects", 0L) == 0)
      return {};
    return fail(fault::unavailable, "Ceph has unfound objects, which a stopped OSD may hold; see ceph health detail");
  });
}

} // namespace troupe::cloud
