#include "cli/cloud/gathering.hpp"

#include "cli/base/fields.hpp"
#include "cli/base/interrupt.hpp"
#include "cli/cluster/form/wait.hpp"
#include "cli/cluster/membership.hpp"
#include "cli/tasks/task.hpp"
#include "messages/percent.hpp"
#include "messages/try.hpp"

#include <iostream>

namespace troupe {

using nlohmann::json;

namespace {

host_and_port waiting_place(const std::string& address) { return {split_address(address, "").host, cloud_join_port}; }

/// The identity and the contents of the disk at that path; empty if the inventory lacks it.
std::string disk_facts(const json& inventory, const std::string& path) {
  for (auto& disk : inventory.value("disks", json::array()))
    if (auto aliases = disk.value("aliases", json::array());
        text_of(disk, "path") == path || std::count(aliases.begin(), aliases.end(), path) > 0)
      return text_of(disk, "identity") + '\n' + text_of(disk, "contents");
  return {};
}

} // namespace

outcome<std::vector<std::string>> server_gathering::members() const {
  std::vector<std::string> out;
  if (TRY(member_name(daemon_)).empty()) return out;
  for (auto& one : TRY(daemon_.get("/1.0/cluster/members?recursion=1")))
    if (text_of(one, "status") != "Joining" && text_of(one, "server_name") != replaced_ &&
        listed(one, "roles", " ").find("witness") == std::string::npos)
      out.push_back(text_of(one, "server_name"));
  return out;
}

outcome<std::vector<std::string>> server_gathering::choose(const invocation& call, bool allows_none) {
  std::vector<host_and_port> places;
  std::ranges::transform(call.all("--server"), std::back_inserter(places), waiting_place);
  auto expected = TRY(call.number("--expect", places.empty() ? -1 : static_cast<long>(places.size())));
  std::vector<std::string> out;
  if (expected == 0) return out;
  interrupt stop;
  auto search = TRY(candidate_search::open(key_, stop, places));
  std::cout << "Run `troupe cloud join` on the new servers.\n\nPassphrase: " << key_ << '\n' << std::endl;
  for (auto& one :
       TRY(expected > 0 ? search.first(static_cast<size_t>(expected)) : search.picked_by_user(allows_none))) {
    waiting_.insert_or_assign(one.name, one);
    out.push_back(one.name);
  }
  return out;
}

outcome<void> server_gathering::find(const json& servers, candidate_search::deadline end) {
  std::vector<std::string> missing;
  outcome<std::vector<std::string>> admitted;
  auto is_over = [&](const candidates& found) {
    for (auto& one : found) waiting_.insert_or_assign(one.name, one);
    admitted = members();
    if (!admitted) return true;
    missing.clear();
    for (auto& server : servers)
      if (auto name = text_of(server, "name");
          name != own_name_ && !waiting_.contains(name) && std::ranges::count(*admitted, name) == 0)
        missing.push_back(name);
    return missing.empty();
  };
  if (is_over({})) return admitted.map([](auto&&) {});
  std::vector<host_and_port> places;
  for (auto& server : servers)
    if (!text_of(server, "address").empty() && std::ranges::count(missing, text_of(server, "name")) > 0)
      places.push_back(waiting_place(text_of(server, "address")));
  std::cout << "Waiting for " << joined(missing, ", ") << std::endl;
  interrupt stop;
  auto found = TRY(candidate_search::open(key_, stop, places)).until(is_over, end);
  TRY(admitted);
  if (found || found.error().code != fault::timed_out) return found.map([](auto&&) {});
  return fail(fault::timed_out, "These servers were not found in time: " + joined(missing, ", "));
}

outcome<json> server_gathering::inventory(const std::string& name, const std::vector<std::string>& disks) {
  auto waits = waiting_.find(name);
  if (waits == waiting_.end())
    return daemon_.get("/1.0/cloud/inventory?disks=" + percent_encoded(joined(disks, ",")) +
                       (name == own_name_ ? "" : "&target=" + percent_encoded(name)));
  interrupt stop;
  auto reply = TRY(inspect_candidate(waits->second, disks, key_, stop).map_error([&](const error& why) {
    return about(name, why);
  }));
  addresses_[name] = text_of(reply, "address");
  auto out = reply.value("inventory", json::object());
  out["name"] = name;
  return out;
}

outcome<void> server_gathering::complete(json& request) {
  for (auto& server : request["setup"]["servers"]) {
    auto name = text_of(server, "name");
    if (!waiting_.contains(name)) continue;
    std::vector<std::string> disks;
    if (auto path = server.value("/local_disk/path"_json_pointer, ""); !path.empty()) disks.push_back(path);
    for (auto& disk : server.value("ceph_disks", json::array())) disks.push_back(text_of(disk, "path"));
    inventories_[name] = TRY(inventory(name, disks));
    request["inventories"].push_back(inventories_[name]);
    server["address"] = addresses_[name];
  }
  return {};
}

// The join formats the local disk by its path, which may be long after the plan.
outcome<void> server_gathering::check_disk_unchanged(const candidate& server, const std::string& path,
                                                     const interrupt& stop) const {
  auto now = TRY(inspect_candidate(server, {path}, key_, stop)).value("inventory", json::object());
  auto planned = inventories_.find(server.name);
  if (planned != inventories_.end() && disk_facts(planned->second, path) == disk_facts(now, path)) return {};
  return fail(fault::invalid, "The disk " + path + " has changed since the plan");
}

// A server that waits is in no cluster, so a member of its name is left over from an interrupted join.
outcome<void> server_gathering::admit(const json& join, const interrupt& stop) const {
  auto name = text_of(join, "name"), url = "/1.0/cluster/members/" + percent_encoded(name);
  auto waits = waiting_.find(name);
  if (waits == waiting_.end()) return fail(fault::not_found, "The server is not waiting");
  for (auto& key : join["member_config"])
    if (text_of(key, "key") == "source") TRY(check_disk_unchanged(waits->second, text_of(key, "value"), stop));
  if (text_of(daemon_.get(url).value_or(json::object()), "status") == "Joining")
    TRY(daemon_.change("DELETE", url + "?force=1", {}));
  return admit_candidate(daemon_, waits->second, key_, stop,
                         {{"server_address", join["address"]}, {"member_config", join["member_config"]}});
}

} // namespace troupe
