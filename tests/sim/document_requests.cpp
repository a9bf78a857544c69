#include "tests/sim/document_requests.hpp"

#include "actors/records/records.hpp"
#include "gateway/trust/trust.hpp"
#include "tests/sim/setup.hpp"

namespace troupe::sim {
namespace {

const std::string tenant_query = "?project=" + tenant_project;
const std::string tenant_volumes = "/1.0/storage-pools/" + std::string{local_pool} + "/volumes/custom";
const std::vector<std::string> reused_names{"a", "b", "c"};

std::string some_text() { return std::to_string(random_below(3)); }
std::string some_document() { return one_in(4) ? "second" : "first"; }

json random_document() {
  json out{{"name", some_document()}};
  for (const auto& name : reused_names) {
    bool has_profile = one_in(2), has_volume = one_in(2);
    if (has_profile) out["profiles"].push_back({{"name", name}, {"description", some_text()}});
    if (has_volume) out["storage_volumes"].push_back({{"name", name}, {"pool", local_pool}});
    if (one_in(2)) continue;
    auto& instance = out["instances"].emplace_back(empty_instance(name, local_pool));
    instance["state"] = one_in(3) ? "running" : "stopped";
    instance["config"]["user.note"] = some_text();
    instance["profiles"] = json::array({(has_profile ? one_in(2) : one_in(10)) ? name : "default"});
  }
  return out;
}

} // namespace

void create_tenant_project() {
  must_call(
      *hosts().front(),
      {"POST",
       "/1.0/projects",
       {{"name", tenant_project},
        {"config", {{"trash.expiry", one_in(5) ? "0d" : "1d"}, {"trash.mode", one_in(3) ? "all" : "implicit"}}}}});
}

void set_tenant_access(bool is_granted) {
  must_call(*hosts().front(), {"PATCH",
                               "/1.0/projects/" + tenant_project,
                               {{"config", {{project_owner_key, is_granted ? "ceph" : "nobody"}}}}});
}

std::vector<message<schema::Event>> tenant_events(const host& at, uint64_t after) {
  std::vector<message<schema::Event>> out;
  auto records = records_of(at);
  auto matches = [](auto e) {
    return e.getType() == schema::Event::Type::LIFECYCLE && view(e.getProject()) == tenant_project;
  };
  for (auto seq = after + 1; seq <= records.last_seq(); ++seq)
    if (auto event = load<schema::Event>(records, table::events, event_key(seq)); event && event->read(matches))
      out.push_back(*event);
  return out;
}

rest_call apply_or_revert(const host& at) {
  auto events = tenant_events(at, 0);
  std::erase_if(events, [](auto& one) { return one.read([](auto e) { return e.getKind() == "project"; }); });
  if (events.empty() || one_in(2))
    return {"POST", "/1.0/apply" + tenant_query, {{"document", random_document()}, {"prune", !one_in(4)}}};
  auto subject = one_in(3) ? "documents/" + some_document()
                           : "events/history/" + std::to_string(any_of(events).read([](auto e) { return e.getSeq(); }));
  return {"POST", "/1.0/" + subject + "/revert" + tenant_query, {{"force", one_in(3)}}};
}

rest_call change_by_hand(const host& at) {
  auto list = any_of<std::string>({"/1.0/instances", "/1.0/instances", tenant_volumes, "/1.0/profiles"});
  auto name = any_of(reused_names), url = list + '/' + name;
  auto trash = keys_of(records_of(at), table::trash);
  rest_call creation{"POST", list, list == "/1.0/instances" ? empty_instance(name, local_pool) : json{{"name", name}}};
  std::vector<rest_call> choices{creation,
                                 creation,
                                 {"POST", url, {{"name", any_of(reused_names)}}},
                                 {"DELETE", url},
                                 {"PATCH", url, {{"config", {{"user.note", some_text()}}}}}};
  if (list != "/1.0/profiles") choices.push_back({"POST", url + "/snapshots", json::object()});
  if (!trash.empty()) choices.push_back({"POST", "/1.0/trash/" + any_of(trash) + "/restore", {{"name", name}}});
  auto out = any_of(choices);
  out.target += tenant_query;
  return out;
}

} // namespace troupe::sim
