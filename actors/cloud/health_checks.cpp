#include "actors/cloud/health_checks.hpp"

#include "actors/cloud/cloud_records.hpp"
#include "actors/cloud/coordinator.hpp"
#include "actors/cloud/loss_forecast.hpp"
#include "backends/cloud/ovn_central.hpp"
#include "net/ovn/tunnel_underlay.hpp"
#include "runtime/base/text.hpp"

#include <nlohmann/json.hpp>

namespace troupe::cloud {
namespace {

// Fewer than three members never had a quorum to spare.
config_map problems_of_own_loss(cloud_host& host) {
  constexpr size_t named_max = 3;
  if (all_assignments(host.with.db.read()).size() < control_members_wanted) return {};
  auto name = own_name(host.with.db.read(), {});
  auto forecast = forecast_loss(host, {name}, "");
  auto problems = forecast ? forecast->at("problems").get<names>() : names{forecast.error().message};
  if (problems.empty()) return {};
  problems.resize(std::min(problems.size(), named_max));
  return {{member_url(name), joined(problems, "; ") + "; see troupe cluster what-if " + name}};
}

// An OSD that hangs does not exit.
bool has_stalled_osd(cloud_host& host) {
  auto own = status_of(host.with.db.read(), own_member(host.with.db.read())).osds;
  auto known = own.empty() ? std::map<std::string, osd_facts>{} : host.ceph.osds();
  return known && std::ranges::any_of(own, [&](auto& osd) { return osd.problem.empty() && !(*known)[osd.uuid].is_up; });
}

std::vector<ceph_check> failing_ceph_checks(cloud_host& host) {
  auto health = host.ceph.health();
  if (health) return health->checks;
  return {{"UNREACHABLE", health.error().message, true}};
}

} // namespace

config_map health_checks::probe_ovn(const cloud_host& host) {
  auto probe = probe_northd();
  auto chassis = probe.and_then([](int64_t) { return progress_of_chassis(); });
  if (!chassis)
    return {
        {"/1.0/cloud/ovn/northd", "A change did not pass OVN's databases and ovn-northd: " + chassis.error().message}};
  auto wanted = std::min(std::exchange(last_probe_, *probe), *probe);
  config_map out;
  auto& db = host.with.db;
  bool userspace = find_spec(db.read()).value_or(cloud_spec{}).userspace;
  for (auto members = all_assignments(db.read()); const auto& member : members) {
    auto name = status_of(db.read(), member.id).chassis, shown = name_of(db.read(), member);
    if (!is_online(db.read(), member.id) || name.empty() || (*chassis)[name] >= wanted) continue;
    // Tunnel addresses are unique, so two members that have exchanged theirs wait for each other.
    auto freed = delete_outdated_chassis(name, userspace ? underlay_address(member.id) : member.underlay);
    out[member_url(shown)] =
        "ovn-controller on " + shown + " does not apply changes" + (freed ? "" : ": " + freed.error().message);
  }
  return out;
}

config_map health_checks::read_smart(cloud_host& host) {
  constexpr uint64_t rounds_between_reads = 20;
  if (rounds_++ % rounds_between_reads == 0) smart_.clear();
  config_map out;
  for (auto status = status_of(host.with.db.read(), own_member(host.with.db.read())); const auto& osd : status.osds) {
    if (osd.device.empty() || host.is_stopping) continue;
    if (!smart_.contains(osd.uuid)) smart_[osd.uuid] = smart_of(osd.device);
    if (auto name = "osd." + std::to_string(osd.number); smart_[osd.uuid].verdict == "failing")
      out["/1.0/cloud/ceph/" + name] =
          "SMART reports that " + osd.device + " (" + name + ") is failing; see troupe cloud disk replace";
  }
  std::lock_guard lock{host.share_mutex};
  if (std::exchange(host.smart, smart_) != smart_) post(host.with.find(role::cloud), service_changed{});
  return out;
}

void health_checks::run(cloud_host& host) {
  auto spec = find_spec(host.with.db.read()).value_or(cloud_spec{});
  std::map<const health_check_kind*, config_map> found;
  if (spec.state == cloud_state::ready && !is_witness_here(host.with.db.read())) {
    bool coordinates = is_coordinator(host.with.db.read());
    for (const auto& one : coordinates&& spec.has_ceph ? failing_ceph_checks(host) : std::vector<ceph_check>{})
      found[one.is_error ? &ceph_error : &ceph_warning]["/1.0/cloud/ceph/" + one.code] = one.code + ": " + one.message;
    if (coordinates && spec.has_ovn() && !host.is_stopping) found[&ovn_stalled] = probe_ovn(host);
    found[&failing_disk] = read_smart(host);
    if (spec.has_ceph && !host.is_stopping && has_stalled_osd(host))
      post(host.with.find(role::cloud), service_changed{});
    if (!host.is_stopping) found[&no_redundancy] = problems_of_own_loss(host);
  }
  if (host.is_stopping) return;
  auto before = std::exchange(raised_, {});
  for (const auto* kind : health_check_kinds) {
    auto open = open_warnings(host.with.db.read(), kind->warning);
    for (const auto& [url, message] : found[kind]) {
      raised_[{kind, url}] = message;
      if (std::erase(open, url) == 0 || before[{kind, url}] != message)
        raise_warning(host.with, kind->warning, "", url, message);
    }
    for (const auto& url : open) resolve_warning(host.with, kind->warning, "", url);
  }
}

} // namespace troupe::cloud
