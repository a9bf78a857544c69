#include "cli/base/fields.hpp"
#include "cli/base/progress.hpp"
#include "cli/cloud/runs.hpp"
#include "cli/list/list.hpp"
#include "cli/list/text.hpp"
#include "cli/remote/chosen_server.hpp"
#include "messages/try.hpp"

#include <iostream>

namespace troupe {

using nlohmann::json;

namespace {

std::string disks_cell(const json& member) {
  std::vector<std::string> lines;
  for (auto& disk : member.value("disks", json::array())) {
    auto state = text_of(disk, "problem").empty() ? text_of(disk, "state") : "failed";
    int osd = disk.value("osd", -1);
    auto path = text_of(disk, "path"), device = text_of(disk, "device"), serial = text_of(disk, "serial");
    if (!serial.empty() && path.find(serial) == path.npos) path += ' ' + serial;
    if (!device.empty() && device != text_of(disk, "path")) path += ' ' + device;
    lines.push_back((osd < 0 ? "" : "osd." + std::to_string(osd) + ' ') + path +
                    (state == "active" ? "" : " (" + state + ')'));
  }
  return joined(lines, "\n");
}

std::string usage_cell(const json& member) {
  std::vector<std::string> lines;
  for (const auto& disk : member.value("disks", json::array())) {
    auto& line =
        lines.emplace_back("osd." + std::to_string(disk.value("osd", -1)) + ' ' + text_of(disk, "device_class"));
    if (auto size = disk.value("size", uint64_t{0}); size > 0)
      line += ", " + human_size(disk.value("used", uint64_t{0})) + " of " + human_size(size);
    if (disk.value("encrypted", false)) line += ", encrypted";
    if (auto smart = text_of(disk, "smart"); !smart.empty()) line += ", SMART " + smart;
    if (int wear = disk.value("wear", -1); wear >= 0) line += ", " + std::to_string(wear) + "% worn";
  }
  return joined(lines, "\n");
}

std::string versions_cell(const json& member) {
  std::vector<std::string> lines;
  auto versions = member.value("versions", json::object());
  for (auto& [name, version] : versions.items()) lines.push_back(name + ' ' + text_of(versions, name));
  return joined(lines, "\n");
}

constexpr column cloud_columns[] = {
    field_column('n', "NAME", "name"),
    field_column('a', "ADDRESS", "address"),
    {'s', "STATE", [](const json& one) { return upper(text_of(one, "status")); }},
    {'S', "SERVICES", [](const json& one) { return listed(one, "services", " "); }},
    {'d', "DISKS", disks_cell},
    {'v', "VERSIONS", versions_cell, false},
    {'u', "USAGE", usage_cell, false},
};

void print_cloud_summary(const json& cloud) {
  std::cout << "State:     " << printable(text_of(cloud, "state")) << '\n';
  if (auto operation = text_of(cloud, "operation"); !operation.empty())
    std::cout << "Operation: " << printable(operation) << '\n';
  std::cout << "Network:   " << printable(cloud.value("/setup/network/type"_json_pointer, "")) << '\n';
  if (auto health = text_of(cloud, "ceph_health"); !health.empty())
    std::cout << "Ceph:      " << printable(health) << ", " << human_size(cloud.value("ceph_used", uint64_t{0}))
              << " of " << human_size(cloud.value("ceph_bytes", uint64_t{0})) << " used\n";
  if (auto recovery = cloud.value("recovery", json::object());
      recovery.is_object() && recovery.value("pending", uint64_t{0}) > 0)
    std::cout << "Recovery:  " << recovery["pending"] << " of " << recovery["copies"]
              << " copies are missing or misplaced, " << human_size(recovery.value("bytes_per_second", uint64_t{0}))
              << "/s\n";
  for (auto& problem : cloud.value("problems", json::array()))
    std::cout << "Problem:   " << printable(problem.get<std::string>()) << '\n';
}

} // namespace

outcome<void> run_cloud_status(const invocation& call) {
  auto cloud = TRY(get_there(call, "/1.0/cloud"));
  if (text_of(cloud, "state") == "none")
    return fail(fault::not_found, "There is no cloud; create one with \"troupe cloud init\"");
  auto& format = call.text("--format");
  bool whole = format == "json" || format == "yaml";
  if (!whole && format != "csv") print_cloud_summary(cloud);
  TRY(print_list(call, cloud_columns, whole ? cloud : cloud["members"]));
  if (!cloud["problems"].empty() || text_of(cloud, "state") != "ready") call.exit_code = 1;
  return {};
}

} // namespace troupe
