#include "actors/cloud/cloud_view.hpp"

#include "actors/cloud/cloud_records.hpp"
#include "actors/cloud/control_plan.hpp"
#include "actors/cloud/damage.hpp"
#include "actors/cloud/health_checks.hpp"
#include "actors/messaging/warnings.hpp"
#include "actors/operations/operation_record.hpp"

#include <nlohmann/json.hpp>

namespace troupe::cloud {
namespace {

using nlohmann::json;

std::string status_word_of(const snapshot& records, const assignment& one, const member_status& status) {
  auto member = find_member(records, one.id);
  if (!member) return "Removed";
  if (!member->online) return "Offline";
  if (one.leaving || one.released) return "Leaving";
  if (one.maintenance) return "Maintenance";
  if (one.power != power_level::running) return "Stopped";
  return status.revision == one.revision && status.problem.empty() ? "Online" : "Degraded";
}

names services_of(const cloud_spec& spec, const assignment& one) {
  names out;
  bool is_control = one.control != control_role::none;
  if (is_control && spec.has_ceph) out.insert(out.end(), {"mon", "mgr"});
  if (is_control && spec.has_cephfs()) out.emplace_back("mds");
  if (!one.disks.empty()) out.emplace_back("osd");
  if (is_control && spec.has_ovn()) out.emplace_back("ovn-central");
  if (spec.has_ovn()) out.emplace_back("ovn-chassis");
  return out;
}

json view_of_member(const snapshot& records, const cloud_spec& spec, const assignment& one) {
  constexpr const char* disk_words[] = {"creating", "active", "draining", "removed"};
  auto status = status_of(records, one.id);
  auto name = name_of(records, one), word = status_word_of(records, one, status);
  auto disks = json::array();
  for (auto& disk : one.disks) {
    auto osd = osd_of(status, disk);
    disks.push_back({{"path", present_path(status, disk)},
                     {"osd", osd.number},
                     {"device", osd.device},
                     {"serial", osd.serial},
                     {"problem", osd.problem},
                     {"encrypted", disk.encrypt},
                     {"smart", osd.smart},
                     {"wear", osd.wear},
                     {"state", disk_words[static_cast<size_t>(disk.state)]}});
  }
  if (auto member = find_member(records, one.id))
    status.versions["troupe"] = member->record.read([](auto m) { return text(m.getVersion()); });
  return {{"name", name},
          {"address", one.host()},
          {"status", word},
          {"services", services_of(spec, one)},
          {"disks", disks},
          {"versions", status.versions},
          {"service_problems", status.services}};
}

void add_disk_usage(json& members, const std::map<int, osd_space>& space) {
  for (auto& member : members)
    for (auto& disk : member["disks"])
      if (auto osd = space.find(disk["osd"].get<int>()); osd != space.end())
        disk.update(
            {{"size", osd->second.size}, {"used", osd->second.used}, {"device_class", osd->second.device_class}});
}

json view_from_records(const snapshot& records, const cloud_spec& spec, names& problems) {
  auto members = json::array();
  auto assigned = all_assignments(records);
  std::set<json> versions;
  for (auto& one : assigned) {
    members.push_back(view_of_member(records, spec, one));
    if (members.back()["status"] == "Online") versions.insert(members.back()["versions"]);
  }
  if (versions.size() > 1) problems.emplace_back("The members have different versions; run troupe cloud upgrade");
  for (auto& member : all_members(records))
    if (!member.is_witness && !find_assignment(records, member.id) && spec.state == cloud_state::ready)
      problems.push_back(member.name + " is in the cluster but not in the cloud; run troupe cloud add");
  for (auto& planned : spec.planned)
    if (spec.state == cloud_state::ready && planned.id != 0)
      problems.push_back("The addition of " + planned.server + " is not complete");
  for (auto& [key, record, member] : all_warnings(records))
    record.read([&](schema::Warning::Reader warning) {
      if (auto type = view(warning.getType()); (type == change_stuck.type || type == ovn_stalled.warning.type) &&
                                               warning.getStatus() != schema::Warning::Status::RESOLVED)
        problems.push_back(text(warning.getLastMessage()));
    });
  return {{"state", name_of(spec.state)}, {"setup", json_of(spec.setup)}, {"members", members}};
}

} // namespace

std::optional<job_record> running_job(cloud_host& host) {
  auto records = host.with.db.read();
  auto job = find_job(records);
  if (!job) return job;
  auto owner = member_in_id(job->operation);
  auto operation = load<schema::Operation>(records, table::operations, job->operation);
  if (operation ? is_over(state_of(*operation)) : owner == own_member(records)) return std::nullopt;
  auto member = find_member(records, owner);
  return owner == own_member(records) || (member && member->online) ? job : std::nullopt;
}

json view_of_cloud(cloud_host& host) {
  auto spec = find_spec(host.with.db.read());
  if (!spec) return {{"state", "none"}};
  auto problems = damage_in(host.with.db.read());
  auto out = view_from_records(host.with.db.read(), *spec, problems);
  out["operation"] = running_job(host).value_or(job_record{}).operation;
  if (spec->has_ceph && is_in_service(*spec, all_assignments(host.with.db.read())) &&
      !is_witness_here(host.with.db.read())) {
    auto health = host.ceph.health();
    if (health && std::ranges::count(health->checks, "MGR_DOWN", &ceph_check::code) == 0)
      add_disk_usage(out["members"], host.ceph.space().value_or(std::map<int, osd_space>{}));
    if (!health) health = ceph_health{"UNREACHABLE", {{"", health.error().message}}};
    out.update({{"ceph_health", health->status}, {"ceph_bytes", health->bytes}, {"ceph_used", health->used}});
    out["recovery"] = {
        {"copies", health->copies}, {"pending", health->pending_copies}, {"bytes_per_second", health->recovery_rate}};
    if (auto advice = full_ceph_advice(*health); !advice.empty()) problems.push_back(advice);
    for (const auto& check : health->checks) problems.push_back("Ceph: " + check.message);
  }
  out["problems"] = problems;
  return out;
}

} // namespace troupe::cloud
