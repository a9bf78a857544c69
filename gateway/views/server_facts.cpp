#include "gateway/views/server_facts.hpp"

#include "actors/config/oidc_settings.hpp"
#include "actors/records/members.hpp"
#include "actors/records/versioned_ids.hpp"
#include "backends/instance/vm_accelerators.hpp"
#include "backends/storage/storage_driver.hpp"
#include "gateway/trust/tls_listeners.hpp"
#include "gateway/views/api_extensions.hpp"
#include "messages/architecture_table.hpp"
#include "messages/json.hpp"
#include "messages/server.capnp.h"

#include <cstdio>
#include <fstream>
#include <openssl/evp.h>
#include <sys/utsname.h>
#include <unistd.h>

namespace troupe {
namespace {

// The LXD whose API this is, as its clients compare it: a plain number, since some take a suffix for a release before
// it.
constexpr std::string_view lxd_version = "5.21.0";

std::string os_release(std::string_view key) {
  std::ifstream in{"/etc/os-release"};
  for (std::string line; std::getline(in, line);) {
    if (!line.starts_with(std::string{key} + "=")) continue;
    auto value = line.substr(key.size() + 1);
    std::erase(value, '"');
    return value;
  }
  return {};
}

bool kernel_at_least(int major, int minor) {
  utsname host{};
  uname(&host);
  int have_major = 0, have_minor = 0;
  return std::sscanf(host.release, "%d.%d", &have_major, &have_minor) == 2 &&
         std::pair{have_major, have_minor} >= std::pair{major, minor};
}

bool file_mentions(const char* file, std::string_view word) {
  std::ifstream in{file};
  for (std::string line; std::getline(in, line);)
    if (line.find(word) != line.npos) return true;
  return false;
}

config_map kernel_features() {
  auto yes_no = [](bool have) { return std::string{have ? "true" : "false"}; };
  bool listener = file_mentions("/proc/sys/kernel/seccomp/actions_avail", "user_notif");
  return {{"idmapped_mounts", yes_no(kernel_at_least(5, 12))},
          {"netnsid_getifaddrs", yes_no(kernel_at_least(4, 20))},
          {"seccomp_listener", yes_no(listener)},
          {"seccomp_listener_continue", yes_no(listener && kernel_at_least(5, 5))},
          {"shiftfs", yes_no(file_mentions("/proc/filesystems", "shiftfs"))},
          {"uevent_injection", yes_no(kernel_at_least(4, 18))},
          {"unpriv_fscaps", yes_no(kernel_at_least(4, 14))}};
}

void fill_environment(schema::Server::Environment::Builder env, const services& with, const announcement& announced) {
  env.setVmAccelerator(std::string{host_accelerator(with)});
  env.setServerId(server_id(with.db));
  env.setEventLogId(event_log_id(with.db));
  env.setFipsMode(EVP_default_properties_is_fips_enabled(nullptr) == 1);
  utsname host{};
  uname(&host);
  auto runnable = container_architectures(host.machine);
  auto architectures = env.initArchitectures(static_cast<unsigned>(runnable.size()));
  for (unsigned i = 0; i < architectures.size(); ++i) architectures.set(i, std::string{runnable[i]});
  fill(env.initAddresses(static_cast<unsigned>(announced.addresses.size())), announced.addresses);
  env.setCertificate(announced.certificate);
  env.setCertificateFingerprint(announced.fingerprint);
  auto machines = with.machines.version(); // empty: there is no QEMU on this host
  env.setDriver(machines.empty() ? "lxc" : "lxc | qemu");
  env.setDriverVersion(with.containers.version() + (machines.empty() ? "" : " | " + machines));
  machines.empty() ? env.setInstanceTypes({"container"}) : env.setInstanceTypes({"container", "virtual-machine"});
  env.setBackupMetadataVersionRange({1, 2});
  env.setFirewall("nftables");
  env.setKernel(host.sysname);
  env.setKernelArchitecture(host.machine);
  env.setKernelVersion(host.release);
  auto kernel = kernel_features();
  fill(env.initKernelFeatures(static_cast<unsigned>(kernel.size())), kernel);
  env.setOsName(os_release("NAME"));
  env.setOsVersion(os_release("VERSION_ID"));
  env.setProject("default");
  env.setServer("troupe");
  env.setServerEventMode("full-mesh");
  env.setServerClustered(!announced.member.empty());
  env.setServerName(announced.member.empty() ? with.server_name : announced.member);
  env.setServerPid(getpid());
  env.setServerVersion(std::string{lxd_version});
  auto drivers = supported_storage_drivers();
  auto list = env.initStorageSupportedDrivers(static_cast<unsigned>(drivers.size()));
  std::string names, versions;
  for (unsigned i = 0; i < drivers.size(); ++i) {
    list[i].setName(drivers[i].first);
    list[i].setVersion(drivers[i].second);
    list[i].setRemote(traits_of(drivers[i].first).is_remote);
    names += (i ? " | " : "") + drivers[i].first;
    versions += (i ? " | " : "") + drivers[i].second;
  }
  env.setStorage(names);
  env.setStorageVersion(versions);
}

} // namespace

namespace {

// What both kinds of callers are told.
template <class Builder>
void fill_abilities(Builder server, const char* auth, bool oidc) {
  auto extensions = api_extensions();
  auto list = server.initApiExtensions(static_cast<unsigned>(extensions.size()));
  for (unsigned i = 0; i < extensions.size(); ++i) list.set(i, std::string{extensions[i]});
  server.setApiStatus("stable");
  server.setApiVersion("1.0");
  server.setAuth(auth);
  auto methods = server.initAuthMethods(oidc ? 2 : 1);
  methods.set(0, "tls");
  if (oidc) methods.set(1, "oidc");
}

} // namespace

announcement announced_by(const tls_listeners& listeners, const snapshot& records) {
  auto now = listeners.present();
  bool oidc = oidc_settings_of(records).on();
  if (!now.identity) return {{}, {}, {}, oidc};
  return {reachable_at(now.https), now.identity->pem(), now.identity->own().fingerprint, oidc, own_name(records, {})};
}

std::string_view host_accelerator(const services& with) {
  const auto* vms = vm_accelerators::of(with.machines);
  return vms ? vms->host_accelerator() : std::string_view{};
}

std::string server_json(const services& with, const config_map& config, const announcement& announced) {
  return to_json(message<schema::Server>::make([&](schema::Server::Builder server) {
    fill_abilities(server, "trusted", announced.oidc);
    fill(server.initConfig(static_cast<unsigned>(config.size())), config);
    fill_environment(server.initEnvironment(), with, announced);
  }));
}

std::string untrusted_server_json(bool oidc) {
  return to_json(message<schema::ServerUntrusted>::make(
      [oidc](schema::ServerUntrusted::Builder server) { fill_abilities(server, "untrusted", oidc); }));
}

} // namespace troupe
