#include "cli/compose/conversion.hpp"
#include "messages/config_key.hpp"

namespace troupe::compose {
namespace {

enum class unread { harmless, needed };

struct unread_rule {
  std::string_view parents, keys; // words. A parent has no names of services and no indexes; the key * is any key
  unread effect;
  const char* reason;
  std::string_view met = "false"; // the values that ask for what happens anyway
};

using enum unread;

// clang-format off
constexpr unread_rule unread_rules[] = {
    {"top", "include", needed, "other files are not included; name each with -f"},
    {"top services", "models provider use_api_socket", needed, "it needs Docker's own services"},
    {"services", "build", harmless, "images are not built; the image is pulled from its registry"},
    {"services", "privileged", needed, "application containers are always unprivileged"},
    {"services", "pid ipc uts cgroup userns_mode", needed, "a container cannot share this namespace", "private shareable"},
    {"services", "volumes_from", needed, "list the same named volumes in both services instead"},
    {"services", "external_links", needed, "attach both stacks to an external network instead"},
    {"services", "post_start pre_start pre_stop", needed, "hooks are not run"},
    {"services", "runtime isolation credential_spec", needed, "containers run with liblxc", "runc default"},
    {"services", "device_cgroup_rules", needed, "list each node in \"devices\" instead"},
    {"services services.deploy.resources.reservations", "gpus devices generic_resources", needed,
     "add a gpu device to the output of `troupe apply convert` instead"},
    {"services services.deploy", "scale replicas", needed, "a service is one instance", "1"},
    {"services", "cap_drop security_opt", harmless, "the container is confined by its user namespace and Troupe's own rules"},
    {"services", "read_only", harmless, "the root disk stays writable"},
    {"services", "logging attach", harmless, "the output goes to `troupe logs`"},
    {"services", "platform", harmless, "the image is pulled for the server's architecture"},
    {"services", "pull_policy pull_refresh_after", harmless, "`troupe update` pulls a newer image", "missing if_not_present"},
    {"services", "develop", harmless, "files are not watched"},
    {"services", "annotations label_file", harmless, "only \"labels\" are stored"},
    {"services", "domainname dns_opt", harmless, "the network sets the domain and the resolver's options"},
    {"services", "blkio_config cgroup_parent cpu_count cpu_percent cpu_period cpu_quota cpu_rt_period cpu_rt_runtime "
                 "cpu_shares mem_reservation mem_swappiness memswap_limit oom_kill_disable oom_score_adj storage_opt",
     harmless, "only cpus, cpuset, mem_limit, pids_limit and ulimits limit a service"},
    {"services.deploy.resources.reservations", "cpus memory", harmless, "resources are not reserved"},
    {"services.deploy", "mode placement update_config rollback_config endpoint_mode labels", harmless,
     "it is for Docker Swarm", "replicated"},
    {"services.deploy.restart_policy", "delay window", harmless, "restarts have Troupe's own back-off"},
    {"services.healthcheck", "start_interval", harmless, "the server chooses the times of the first probes"},
    {"services.depends_on", "restart", harmless, "an apply restarts only the services that it changes"},
    {"services.ports", "name app_protocol mode", harmless, "a proxy device has no such option", "host ingress"},
    {"services.networks", "link_local_ips driver_opts", needed, "a NIC has no such option"},
    {"services.volumes", "consistency", harmless, "it has no effect on Linux"},
    {"services.volumes.bind", "selinux", harmless, "files are not relabeled for SELinux"},
    {"services.volumes.tmpfs services.tmpfs.tmpfs", "*", harmless, "a tmpfs has only a size, and all users can write to it"},
    {"services.secrets services.configs", "uid gid mode", harmless, "the file keeps its owner and mode"},
    {"services.devices", "permissions", needed, "a device can always be read and written", "rw rwm"},
    {"secrets configs", "*", harmless, "only \"file\" is used"},
    {"networks networks.ipam", "driver", needed,
     "only bridges are created; create the network yourself, and declare it as external", "bridge default"},
    {"networks", "attachable", harmless, "any instance can attach to the network", "true"},
    {"networks.driver_opts networks.ipam.options", "*", harmless, "Docker's driver options are not applied, except the MTU"},
    {"networks.ipam.config", "ip_range aux_addresses", harmless, "addresses come from the whole subnet, except static ones"},
    {"volumes", "driver driver_opts", needed,
     "volumes are created in the storage pool; mount other storage on the host, and bind it", "local"},
};
// clang-format on

bool is_extension(const std::string& key) { return key.starts_with("x-"); }

bool has_unread_value(const json& value) {
  if (!value.is_structured()) return !value.is_null();
  for (const auto& member : value.items())
    if (!is_extension(member.key()) && has_unread_value(member.value())) return true;
  return false;
}

void report_below(const section& place, const std::string& kind);

void report_key(const section& key, const std::string& parent) {
  const auto& value = key.peek();
  if (is_extension(key.key()) || !has_unread_value(value)) return;
  for (const auto& rule : unread_rules) {
    if (!has_word(rule.parents, parent) || (rule.keys != "*" && !has_word(rule.keys, key.key()))) continue;
    if (value.is_string() && (value.get<std::string>().empty() || has_word(rule.met, value.get<std::string>()))) return;
    return rule.effect == harmless ? key.warn(rule.reason) : key.refuse(rule.reason);
  }
  auto kind = parent == "top" ? key.key() : parent + '.' + key.key();
  if (!has_word("services networks volumes secrets configs services.networks services.depends_on", kind))
    return report_below(key, kind);
  for (const auto& named : key.members()) report_below(named, kind);
}

void report_below(const section& place, const std::string& kind) {
  if (place.peek().is_object())
    for (const auto& key : place.members()) report_key(key, kind);
  else if (place.peek().is_array())
    for (const auto& item : place.items()) report_below(item, kind);
  else if (place.is_set())
    place.refuse("the key is unknown, or has no meaning in this place");
}

} // namespace

void report_unread_keys(const section& root) { report_below(root, "top"); }

} // namespace troupe::compose
