#include "cli/init/lxd_dump.hpp"

#include <algorithm>
#include <filesystem>
#include <nlohmann/json.hpp>
#include <string_view>

namespace troupe {

using nlohmann::json;

namespace {

/// Keys of LXD's server configuration, 5.0 to 6.x, that stand for features which are not everywhere.
constexpr const char* lxd_server_keys[] = {
    "acme.agree_tos",
    "acme.ca_url",
    "acme.domain",
    "acme.email",
    "candid.api.key",
    "candid.api.url",
    "candid.domains",
    "candid.expiry",
    "core.auth_secret_expiry",
    "core.debug_address",
    "core.shutdown_timeout",
    "core.storage_buckets_address",
    "core.syslog_socket",
    "core.trust_password",
    "instances.nic.host_name",
    "instances.placement.scriptlet",
    "loki.api.ca_cert",
    "loki.api.url",
    "loki.auth.password",
    "loki.auth.username",
    "loki.instance",
    "loki.labels",
    "loki.loglevel",
    "loki.types",
    "maas.api.key",
    "maas.api.url",
    "maas.machine",
    "rbac.agent.private_key",
    "rbac.agent.public_key",
    "rbac.agent.url",
    "rbac.agent.username",
    "rbac.api.expiry",
    "rbac.api.key",
    "rbac.api.url",
    "rbac.expiry",
    "volatile.uuid",
};

/// Whether the other server has chosen where a pool lies: here this server chooses. Below a folder called lxd it is
/// also not to be used if it is on this host, because it is LXD's.
bool is_others_choice(const std::string& source, const std::string& pool) {
  for (const std::string& place : {"/disks/" + pool + ".img", "/storage-pools/" + pool}) {
    std::error_code unseen;
    if (source.ends_with("/lxd" + place)) return true;
    if (source.ends_with(place) && !std::filesystem::exists(source, unseen)) return true;
  }
  return false;
}

} // namespace

void adapt_lxd_dump(json& setup, const std::set<std::string>& known,
                    const std::function<void(const std::string&)>& say) {
  if (auto config = setup.find("config"); config != setup.end())
    for (const char* key : lxd_server_keys)
      if (config->contains(key) && !known.contains(key)) {
        config->erase(key);
        say(std::string{"Skipped "} + key + ", which this server does not have");
      }
  for (auto* section : {"storage_pools", "networks"})
    if (setup.contains(section))
      for (auto& object : setup[section]) {
        if (!object.contains("config")) continue;
        auto& config = object["config"];
        for (auto at = config.begin(); at != config.end();)
          at = at.key().starts_with("volatile.") ? config.erase(at) : std::next(at);
        auto name = object.value("name", ""), source = config.value("source", "");
        if (!is_others_choice(source, name)) continue;
        config.erase("source");
        say("Ignored the source of storage pool " + name + ": " + source + " was chosen by the other server");
      }
}

} // namespace troupe
