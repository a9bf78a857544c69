#include "gateway/apply/compose_fields.hpp"

#include "messages/config_key.hpp"

namespace troupe {
namespace {

// What cli/compose can write for a service, a volume or a network.
constexpr std::string_view compose_keys =
    "environment.* user.label.* linux.sysctl.* limits.kernel.* limits.memory limits.cpu limits.cpu.allowance "
    "limits.processes boot.autostart boot.autorestart boot.autorestart.condition boot.autorestart.retries "
    "health.exec health.command health.interval health.timeout health.retries health.start_period "
    "oci.entrypoint oci.command oci.cwd oci.user oci.groups oci.stop_signal oci.stop_timeout oci.stdin oci.init "
    "oci.healthcheck oci.hostname oci.hosts oci.empty_environment oci.dns.nameservers oci.dns.search oci.dns.aliases "
    "ipv4.address ipv4.nat ipv4.routing ipv6.address ipv6.nat ipv6.routing ipv6.dhcp.stateful bridge.mtu";
// With nictype and parent, which a NIC with a network cannot have.
constexpr std::string_view compose_device_options =
    "type source path pool size readonly required shift recursive propagation exclusive initial.copy listen connect "
    "network nictype parent name hwaddr ipv4.address ipv6.address";

} // namespace

std::optional<nlohmann::json> value_beyond_compose(const field_path& path, const field_values& declared,
                                                   const field_values& last, const field_values& live) {
  if (!declared.contains(origin_field)) return std::nullopt;
  if (path[0] == "config" && matches_key(compose_keys, path.back())) return std::nullopt;
  if (path[0] == "devices") {
    const field_path type{"devices", path[1], "type"};
    const bool is_of_file = declared.contains(type) || last.contains(type);
    // The options of a device go with it, when the file drops it or replaces it by another type.
    if (is_of_file && value_at(declared, type) != value_at(live, type)) return std::make_optional<nlohmann::json>();
    if (is_of_file && has_word(compose_device_options, path.back())) return std::nullopt;
  }
  return std::make_optional<nlohmann::json>(value_at(live, path));
}

} // namespace troupe
