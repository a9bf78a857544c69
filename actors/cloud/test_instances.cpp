#include "actors/cloud/cloud_job.hpp"
#include "actors/records/location.hpp"
#include "backends/cloud/components.hpp"
#include "messages/try.hpp"

namespace troupe::cloud {
namespace {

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

void describe_test_instance(schema::CreateInstance::Builder post, const cloud_spec& spec, member_id member) {
  auto devices = default_devices(spec);
  if (spec.has_ceph) devices["root"]["size"] = "128MiB";
  for (auto [name, path] : {std::pair{"init", "/sbin/init"}, {"busybox", busybox_path}})
    devices[name] = {{"type", "disk"}, {"source", busybox_path}, {"path", path}, {"readonly", "true"}};
  config_map config{{test_mark, "true"}, {"boot.autostart", "false"}, {"cluster.evacuate", "stop"}};
  post.setName(test_name(member));
  post.initSource().setType("none");
  post.initProfiles(0);
  fill(post.initConfig(count(config)), config);
  fill(post.initDevices(count(devices)), devices);
  post.setStart(true);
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

using operation_check = std::function<outcome<void>(const cloud_job&, member_id, const std::string& operation)>;

/// Begins an operation on each member, and then waits for all. Returns the first error, with the member's name.
outcome<void> on_each(const cloud_job& job, const std::vector<member_id>& members,
                      const std::function<outcome<member_reply>(member_id)>& begin, const operation_check& check = {}) {
  std::vector<outcome<member_reply>> begun;
  std::ranges::transform(members, std::back_inserter(begun), begin);
  outcome<void> first;
  for (size_t i = 0; i < members.size(); ++i) {
    auto done = job.finish(members[i], begun[i]);
    if (done && check) done = check(job, members[i], operation_in(*begun[i]));
    if (!done && first)
      first = fail(done.error().code,
                   shown_location(job.records(), location_of_member(members[i])) + ": " + done.error().message);
  }
  return first;
}

outcome<void> check_exit_code(const cloud_job& job, member_id member, const std::string& operation) {
  auto reply = TRY(job.ask(member, operation, [](request_builder to) { to.setExitStatus(); }));
  int code = reply.read([](auto got) { return got.getExitStatus(); });
  if (code == 0) return {};
  auto* known = std::ranges::find(test_failures, code, &std::pair<int, const char*>::first);
  return fail(fault::backend_failed, known == std::end(test_failures)
                                         ? "The test has ended with code " + std::to_string(code)
                                         : std::string{"The test instance "} + known->second);
}

} // namespace

bool is_test_instance(schema::InstanceSpec::Reader spec) {
  return view(spec.getName()).starts_with(test_prefix) && view(spec.getProject()) == "default" &&
         to_map(spec.getConfig()).contains(test_mark);
}

outcome<void> delete_test_instances(const cloud_job& job) {
  std::map<member_id, std::string> instances;
  std::vector<member_id> members;
  for (auto keys = keys_of(job.records(), table::instances, in_project("default", test_prefix)); auto& key : keys)
    if (auto spec = load<schema::InstanceSpec>(job.records(), table::instances, key);
        spec && spec->read(is_test_instance)) {
      members.push_back(member_at(location_in(table::instances, spec->bytes())));
      instances[members.back()] = key.substr(key.find('/') + 1);
    }
  auto stop = [&](member_id id) {
    return job.ask(id, instances[id], [](request_builder to) {
      auto change = to.initChangeState();
      change.setAction("stop");
      change.setForce(true);
    });
  };
  static_cast<void>(on_each(job, members, stop)); // one that still runs cannot be deleted
  auto remove = [&](member_id id) {
    return job.ask(id, instances[id], [](request_builder to) { to.setDeleteInstance(); });
  };
  return on_each(job, members, remove);
}

outcome<void> run_test_instances(const cloud_job& job, const std::vector<member_id>& members) {
  TRY(delete_test_instances(job));
  auto launch = [&, spec = job.spec()](member_id id) {
    return job.ask(id, {}, [&](request_builder to) { describe_test_instance(to.initCreateInstance(), spec, id); });
  };
  names command{busybox_path, "sh", "-c", test_script, "test", uplink_gateway(job)};
  auto test = [&](member_id id) {
    return job.ask(id, test_name(id),
                   [&](request_builder to) { fill(to.initRunCommand().initCommand(count(command)), command); });
  };
  auto tested = on_each(job, members, launch).and_then([&] { return on_each(job, members, test, check_exit_code); });
  auto deleted = delete_test_instances(job);
  return tested ? deleted : tested;
}

} // namespace troupe::cloud
