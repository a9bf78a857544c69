#include "cli/base/fields.hpp"
#include "cli/doctor/damage.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"

#include <net/route.h>
#include <set>

namespace troupe {
namespace {

outcome<examined_server> read_examined_server(const std::string& dir, const interrupt& stop) {
  auto environment = TRY(ask_daemon(dir, "/1.0", stop)).value("environment", nlohmann::json::object());
  examined_server out{dir, "/proc/" + std::to_string(environment.value("server_pid", 0)), {}, {}};
  auto pools = TRY(ask_daemon(dir, "/1.0/storage-pools?recursion=1", stop));
  for (const auto& pool : pools) out.pool_drivers[text_of(pool, "name")] = text_of(pool, "driver");
  auto instances = TRY(ask_daemon(dir, "/1.0/instances?recursion=1&all-projects=true", stop));
  for (auto& one : instances) {
    if (environment.value("server_clustered", false) && text_of(one, "location") != text_of(environment, "server_name"))
      continue;
    examined_instance read{text_of(one, "project"), text_of(one, "name"), text_of(one, "status") != "Stopped",
                           std::move(one["expanded_config"]), std::move(one["expanded_devices"])};
    auto key = read.key();
    out.instances.emplace(key, std::move(read));
  }
  return out;
}

/// The interfaces with a route from a router advertisement. An advertised address has such a route too.
std::set<std::string> interfaces_with_advertised_routes() {
  constexpr size_t flags_column = 8, interface_column = 9;
  std::set<std::string> out;
  auto table = read_whole_file("/proc/net/ipv6_route").value_or(""); // it is missing without IPv6
  for (auto line : split_nonempty(table, '\n')) {
    auto columns = split_nonempty(line, ' ');
    if (columns.size() <= interface_column) continue;
    if ((parse_number<uint32_t>(columns[flags_column], 16).value_or(0) & RTF_ADDRCONF) != 0)
      out.emplace(columns[interface_column]);
  }
  return out;
}

void examine_guest_routes(diagnosis& found, const examined_server& server) {
  const auto interfaces = interfaces_with_advertised_routes();
  for (const auto& [key, instance] : server.instances)
    for (const auto& [name, device] : instance.devices.items()) {
      auto interface = device.value("host_name", text_of(instance.config, "volatile." + name + ".host_name"));
      if (!instance.is_running || !interfaces.contains(interface)) continue;
      found.add("error", "route from a guest",
                "the host has taken an IPv6 route or address from " + key + ", on the interface " + interface,
                {"troupe restart " + instance.typed()});
    }
}

outcome<void> run_damage_checks(diagnosis& found, const std::string& dir, const interrupt& stop) {
  const auto server = TRY(read_examined_server(dir, stop));
  examine_guest_routes(found, server);
  TRY(examine_applications(found, server));
  return examine_copies(found, server, stop);
}

} // namespace

std::string first_names(const std::vector<std::string>& names) {
  constexpr size_t names_max = 10;
  if (names.size() <= names_max) return joined(names, ", ");
  return joined(std::vector(names.begin(), names.begin() + names_max), ", ") + " and " +
         std::to_string(names.size() - names_max) + " more";
}

void examine_damage(diagnosis& found, const std::string& dir, const interrupt& stop) {
  found.subject = "damage";
  const auto earlier_findings = found.findings.size();
  if (auto done = run_damage_checks(found, dir, stop); !done)
    found.add("warning", "damage", "not all checks have run: " + done.error().message, {"sudo troupe doctor"});
  else if (found.findings.size() == earlier_findings)
    found.add("ok", "damage", "none found");
}

} // namespace troupe
