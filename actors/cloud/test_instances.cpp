#include "actors/cloud/cloud_job.hpp"
#include "actors/records/location.hpp"
#include "backends/cloud/components.hpp"
#include "messages/percent.hpp"
#include "messages/try.hpp"

namespace troupe::cloud {
namespace {

using nlohmann::json;

constexpr std::string_view test_prefix = "troupe-cloud-test-";
constexpr const char* test_mark = "user.troupe.cloud-test";

// The container needs no image: the host's busybox is its init and its shell. $1: the uplink's gateway.
constexpr const char* test_script = R"(
dd if=/dev/urandom of=/written bs=1M count=1 conv=fsync || exit 11
[ "$1" = skip ] && exit 0
echo '#!/bin/busybox sh
[ $1 = bound ] || exit 0
ip address add $ip/$mask dev eth0
ip route add default via ${router%% *}
echo ${router%% *} >/gateway' >/dhcp
chmod +x /dhcp
ip link set eth0 up
udhcpc -i eth0 -s /dhcp -q -n -t 60 -T 1 || exit 12
reach() { for try in $(seq 60); do ping -c 1 -W 1 $1 && return; sleep 0.1; done; false; }
reach $(cat /gateway) || exit 13
[ -z "$1" ] || reach $1 || exit 14
)";
constexpr std::pair<int, const char*> test_failures[] = {
    {11, "cannot write to its disk"},
    {12, "gets no address by DHCP"},
    {13, "does not reach its gateway"},
    {14, "does not reach the uplink's gateway"},
};

std::string test_name(member_id member) { return std::string{test_prefix} + std::to_string(member); }

json test_request(const cloud_spec& spec, member_id member) {
  auto devices = default_devices(spec);
  if (spec.has_ceph) devices["root"]["size"] = "128MiB";
  for (auto [name, path] : {std::pair{"init", "/sbin/init"}, {"busybox", busybox_path}})
    devices[name] = {{"type", "disk"}, {"source", busybox_path}, {"path", path}, {"readonly", "true"}};
  return {{"name", test_name(member)},
          {"source", {{"type", "none"}}},
          {"profiles", json::array()},
          {"config", {{test_mark, "true"}, {"boot.autostart", "false"}, {"cluster.evacuate", "stop"}}},
          {"devices", devices},
          {"start", true}};
}

/// The argument of the script.
std::string uplink_gateway(const cloud_job& job) {
  auto spec = job.spec();
  if (spec.setup.skip_gateway_test || job.record.request.setup.skip_gateway_test) return "skip";
  auto uplink = load<schema::NetworkSpec>(job.records(), table::networks, in_project("default", uplink_network));
  if (!spec.has_ovn() || !uplink) return {};
  auto config = uplink->read([](auto network) { return to_map(network.getConfig()); });
  auto gateway = get(config, "ipv4.gateway", get(config, "ipv4.address", get(config, "ipv6.gateway")));
  return std::string{gateway.substr(0, gateway.find('/'))};
}

/// Begins a request on each member, and then waits for all. Returns the first error, with the member's name.
outcome<void> on_each(const cloud_job& job, const std::vector<member_id>& members,
                      const std::function<outcome<json>(member_id)>& begin,
                      const std::function<outcome<void>(const json&)>& check) {
  std::vector<outcome<json>> begun;
  std::ranges::transform(members, std::back_inserter(begun), begin);
  outcome<void> first;
  for (size_t i = 0; i < members.size(); ++i) {
    auto done = begun[i].and_then([&](const json& it) { return job.finish(members[i], it); }).and_then(check);
    if (!done && first)
      first = fail(done.error().code,
                   shown_location(job.records(), location_of_member(members[i])) + ": " + done.error().message);
  }
  return first;
}

outcome<void> check_exit_code(const json& operation) {
  int code = operation.value("/metadata/return"_json_pointer, -1);
  if (code == 0) return {};
  auto* known = std::ranges::find(test_failures, code, &std::pair<int, const char*>::first);
  return fail(fault::backend_failed, known == std::end(test_failures)
                                         ? "The test has ended with code " + std::to_string(code)
                                         : std::string{"The test instance "} + known->second);
}

outcome<void> accept_any(const json&) { return {}; }

} // namespace

bool is_test_instance(schema::InstanceSpec::Reader spec) {
  return view(spec.getName()).starts_with(test_prefix) && view(spec.getProject()) == "default" &&
         to_map(spec.getConfig()).contains(test_mark);
}

outcome<void> delete_test_instances(const cloud_job& job) {
  std::map<member_id, std::string> urls;
  std::vector<member_id> members;
  for (auto& key : keys_of(job.records(), table::instances, in_project("default", test_prefix)))
    if (auto spec = load<schema::InstanceSpec>(job.records(), table::instances, key);
        spec && spec->read(is_test_instance)) {
      members.push_back(member_at(location_in(table::instances, spec->bytes())));
      urls[members.back()] = "/1.0/instances/" + key.substr(key.find('/') + 1);
    }
  auto stop = [&](member_id id) {
    return job.begin(id, "PUT", urls[id] + "/state", {{"action", "stop"}, {"force", true}});
  };
  static_cast<void>(on_each(job, members, stop, accept_any)); // one that still runs cannot be deleted
  auto remove = [&](member_id id) { return job.begin(id, "DELETE", urls[id]); };
  return on_each(job, members, remove, accept_any);
}

outcome<void> run_test_instances(const cloud_job& job, const std::vector<member_id>& members) {
  TRY(delete_test_instances(job));
  auto launch = [&, spec = job.spec()](member_id id) {
    auto name = shown_location(job.records(), location_of_member(id));
    return job.begin(id, "POST", "/1.0/instances?target=" + percent_encoded(name), test_request(spec, id));
  };
  auto test = [&, gateway = uplink_gateway(job)](member_id id) {
    return job.begin(id, "POST", "/1.0/instances/" + test_name(id) + "/exec",
                     {{"command", {busybox_path, "sh", "-c", test_script, "test", gateway}}});
  };
  auto tested =
      on_each(job, members, launch, accept_any).and_then([&] { return on_each(job, members, test, check_exit_code); });
  auto deleted = delete_test_instances(job);
  return tested ? deleted : tested;
}

} // namespace troupe::cloud
