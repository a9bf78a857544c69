#include "backends/cloud/ceph_admin.hpp"

#include "messages/try.hpp"
#include "runtime/base/text.hpp"

namespace troupe::cloud {
namespace {

using nlohmann::json;

constexpr std::string_view own_rule_prefix = "troupe-";

json list_in(const json& object, const char* key) {
  return object.is_object() ? object.value(key, json::array()) : json::array();
}

std::string osd_name(int number) { return "osd." + std::to_string(number); }

std::string bucket_of_domain(std::string domain) {
  std::ranges::replace_if(
      domain, [](unsigned char c) { return !std::isalnum(c) && c != '-' && c != '_'; }, '_');
  return "domain." + domain;
}

} // namespace

// Ceph answers "not yet" and "not now" with many error numbers.
outcome<json> ceph_admin::run(const std::string& prefix, json arguments) {
  arguments["prefix"] = prefix;
  return calls_.query(std::move(arguments), "ceph " + prefix).map_error([](error why) {
    if (why.code != fault::not_found && why.code != fault::already_exists) why.code = fault::unavailable;
    return why;
  });
}

outcome<json> ceph_admin::run(const std::string& prefix) { return run(prefix, json::object()); }

outcome<ceph_health> ceph_admin::health() {
  auto status = TRY(run("status"));
  ceph_health out{status.value("/health/status"_json_pointer, ""),
                  {},
                  status.value("/pgmap/bytes_total"_json_pointer, uint64_t{0}),
                  status.value("/pgmap/bytes_used"_json_pointer, uint64_t{0})};
  for (auto& check : status.value("/health/checks"_json_pointer, json::object()))
    if (!check.value("muted", false)) out.problems.push_back(check.value("/summary/message"_json_pointer, ""));
  return out;
}

outcome<void> ceph_admin::check_in_quorum(const std::string& monitor) {
  auto quorum = list_in(TRY(run("quorum_status")), "quorum_names");
  if (std::find(quorum.begin(), quorum.end(), monitor) != quorum.end()) return {};
  return fail(fault::unavailable, "The Ceph monitor " + monitor + " is not in the quorum");
}

outcome<std::string> ceph_admin::keyring_of(const std::string& user, const names& capabilities) {
  auto users = TRY(run("auth get-or-create", {{"entity", user}, {"caps", capabilities}}));
  if (!users.is_array() || users.empty()) return fail(fault::backend_failed, "Ceph has returned no key for " + user);
  return '[' + user + "]\nkey = " + users[0].value("key", "") + '\n';
}

outcome<std::map<std::string, osd_facts>> ceph_admin::osds() {
  std::map<std::string, osd_facts> out;
  for (auto& osd : list_in(TRY(run("osd dump")), "osds"))
    out[osd.value("uuid", "")] = {osd.value("osd", -1), osd.value("up", 0) != 0, osd.value("up_from", 0) != 0};
  return out;
}

outcome<int> ceph_admin::register_osd(const std::string& uuid) {
  auto number = TRY(run("osd new", {{"uuid", uuid}})).value("osdid", -1);
  return number >= 0 ? outcome<int>{number} : fail(fault::backend_failed, "Ceph has returned no number for the OSD");
}

// With the weight, the other disks of the host get the same share as after the removal, so the data moves once.
outcome<void> ceph_admin::drain_osd(int number) {
  json ids{{"ids", {std::to_string(number)}}};
  if (run("osd safe-to-destroy", ids)) return {};
  auto tree = list_in(TRY(run("osd tree")), "nodes");
  if (std::any_of(tree.begin(), tree.end(),
                  [&](auto& node) { return node.value("id", -1) == number && node.value("crush_weight", 0.0) > 0; }))
    TRY(run("osd crush reweight", {{"name", osd_name(number)}, {"weight", 0.0}}));
  TRY(run("osd out", ids));
  return run("osd safe-to-destroy", ids).map([](auto&&) {});
}

outcome<void> ceph_admin::purge_osd(int number) {
  TRY(run("osd down", {{"ids", {std::to_string(number)}}}));
  return unless_missing(run("osd purge-actual", {{"id", number}, {"yes_i_really_mean_it", true}}));
}

outcome<void> ceph_admin::check_may_stop(const std::vector<int>& osds) {
  names ids;
  for (int number : osds) ids.push_back(std::to_string(number));
  return ids.empty() ? outcome<void>{} : run("osd ok-to-stop", {{"ids", ids}}).map([](auto&&) {});
}

outcome<void> ceph_admin::check_may_stop(const std::string& monitor) {
  return run("mon ok-to-stop", {{"ids", {monitor}}}).map([](auto&&) {});
}

outcome<void> ceph_admin::check_all_data_available() {
  auto summary = TRY(run("pg stat"));
  if (!summary.value("pg_ready", true)) return fail(fault::unavailable, "Ceph's manager has no statistics yet");
  for (auto& group : list_in(summary.value("pg_summary", summary), "num_pg_by_state"))
    if (auto state = group.value("name", ""); state.find("active") == state.npos || state.find("stale") != state.npos)
      return fail(fault::unavailable,
                  "Ceph has " + std::to_string(group.value("num", 0)) + " placement groups in the state " + state);
  return {};
}

outcome<void> ceph_admin::set_noout(const std::string& host, bool on) {
  std::string verb = on ? "osd set" : "osd unset";
  return (host.empty() ? run(verb, {{"key", "noout"}}) : run(verb + "-group", {{"flags", "noout"}, {"who", {host}}}))
      .map([](auto&&) {});
}

outcome<void> ceph_admin::remove_control(const std::string& name) {
  TRY(unless_missing(run("mon rm", {{"name", name}})));
  for (auto* kind : {"mgr.", "mds."}) TRY(unless_missing(run("auth rm", {{"entity", kind + name}})));
  return {};
}

outcome<void> ceph_admin::remove_host(const std::string& name) {
  return unless_missing(run("osd crush rm", {{"name", name}}));
}

outcome<void> ceph_admin::place_host(const std::string& host, const std::string& domain) {
  auto bucket = bucket_of_domain(domain);
  TRY(run("osd crush add-bucket", {{"name", bucket}, {"type", "rack"}, {"args", {"root=default"}}}));
  return run("osd crush move", {{"name", host}, {"args", {"root=default", "rack=" + bucket}}}).map([](auto&&) {});
}

outcome<void> ceph_admin::set_layout(const std::string& type, uint32_t replicas, uint32_t former_replicas) {
  auto rule = std::string{own_rule_prefix} + type;
  TRY(run("osd crush rule create-replicated", {{"name", rule}, {"root", "default"}, {"type", type}}));
  std::map<int, std::string> own_rules{{0, ""}};
  for (auto& one : TRY(run("osd crush rule dump")))
    if (auto name = one.value("rule_name", ""); name.starts_with(own_rule_prefix))
      own_rules[one.value("rule_id", 0)] = name;
  for (auto& [id, name] : own_rules)
    if (name == rule)
      TRY(run("config set",
              {{"who", "global"}, {"name", "osd_pool_default_crush_rule"}, {"value", std::to_string(id)}}));
  auto size = std::to_string(replicas);
  TRY(run("config set", {{"who", "global"}, {"name", "osd_pool_default_size"}, {"value", size}}));
  for (auto& pool : list_in(TRY(run("osd dump")), "pools")) {
    if (!own_rules.contains(pool.value("crush_rule", -1))) continue;
    auto name = pool.value("pool_name", "");
    TRY(run("osd pool set", {{"pool", name}, {"var", "crush_rule"}, {"val", rule}}));
    if (replicas != former_replicas && pool.value("size", 0u) == former_replicas)
      TRY(run("osd pool set", {{"pool", name}, {"var", "size"}, {"val", size}, {"yes_i_really_mean_it", true}}));
  }
  return {};
}

outcome<names> ceph_admin::pools() {
  names out;
  for (auto& pool : list_in(TRY(run("osd dump")), "pools")) out.push_back(pool.value("pool_name", ""));
  return out;
}

outcome<void> ceph_admin::finish_upgrade() {
  auto versions = TRY(run("osd versions")); // {"ceph version 18.2.7 (6b0e…) reef (stable)": 3}
  if (versions.size() != 1) return fail(fault::unavailable, "The OSDs run different versions of Ceph");
  auto words = split_nonempty(versions.begin().key(), ' ');
  if (words.size() < 5) return fail(fault::backend_failed, "Ceph has returned a version without a release name");
  return run("osd require-osd-release", {{"release", words[4]}}).map([](auto&&) {});
}

} // namespace troupe::cloud
