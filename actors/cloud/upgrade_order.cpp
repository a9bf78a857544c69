#include "actors/cloud/upgrade_order.hpp"

#include "actors/cloud/cloud_records.hpp"
#include "backends/cloud/components.hpp"
#include "backends/cloud/ovn_central.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

namespace troupe::cloud {
namespace {

constexpr std::chrono::seconds outage_patience{30}; // longer than an election, or the peering after a stop
constexpr const char* upgrade_advice =
    R"(; upgrade the packages of all members, and run "troupe cloud upgrade --skip-install")";

} // namespace

outcome<void> check_monitors_upgraded(cloud_host& host, const share& of) {
  if (of.spec.state == cloud_state::creating) return {};
  auto version = installed_versions(of.spec)["ceph"];
  auto installed = parse_number<int>(version.substr(0, version.find('.')));
  auto oldest = host.ceph.oldest_monitor();
  bool is_older = installed && oldest && *oldest < *installed;
  auto now = std::chrono::steady_clock::now();
  bool is_down = !oldest || (is_older && !host.ceph.check_all_active());
  host.ceph_down_since = is_down ? std::optional{host.ceph_down_since.value_or(now)} : std::nullopt;
  if (is_down ? now - *host.ceph_down_since > outage_patience : !is_older) return {};
  return fail(fault::busy, oldest ? "Ceph " + version + " waits for monitors of that release" + upgrade_advice
                                  : oldest.error().message);
}

// An older ovsdb-server cannot read the record of a newer one's conversion.
outcome<void> check_schemas_upgraded(cloud_host& host, const share& of) {
  if (of.own.control != control_role::active || TRY(has_installed_schemas())) return {};
  auto version = installed_versions(of.spec)["ovn"];
  auto server = TRY(database_server_version());
  for (const auto& member : of.members)
    if (auto status = status_of(host.with.db.read(), member.id);
        member.id != of.own.id && (status.versions["ovn"] != version ||
                                   (member.control != control_role::none && status.database_server != server)))
      return fail(fault::busy, "ovn-northd " + version + " waits for databases of that release" + upgrade_advice);
  return convert_databases(of);
}

} // namespace troupe::cloud
