#include "tests/sim/document_rounds.hpp"

#include "actors/records/trash_records.hpp"
#include "actors/records/versioned_ids.hpp"
#include "messages/json_text.hpp"
#include "tests/sim/document_requests.hpp"
#include "tests/sim/invariants.hpp"
#include "tests/sim/setup.hpp"

namespace troupe::sim {
namespace {

/// Their records' keys by their IDs.
config_map tenant_resources() {
  config_map out;
  auto records = records_of(*hosts().front());
  for (auto where :
       {table::instances, table::snapshots, table::custom_volumes, table::volume_snapshots, table::profiles})
    for (const auto& key : keys_of(records, where, tenant_project + '/')) {
      auto id = id_of_record(records, {where, key}).id;
      require(!id.empty() && out.emplace(id, id_key({where, key})).second, key + " has no ID of its own");
    }
  return out;
}

std::set<std::string> ids_in_trash() {
  std::set<std::string> out;
  for (const auto& entry : all_trash(records_of(*hosts().front())))
    entry.read([&](auto e) {
      for (auto record : e.getRecords()) out.insert(text(record.getId()));
    });
  return out;
}

json plan_of_request(host& at, rest_call request) {
  request.target += "&plan=true";
  auto reply = call(at, request);
  return reply.is_success() ? reply.metadata : json{{"possible", false}, {"restrictions", reply.error}};
}

class document_round {
public:
  explicit document_round(std::string& succeeded) : succeeded_{succeeded} {}

  void run_alone() {
    auto& at = *any_of(hosts());
    auto request = one_in(4) ? change_by_hand(at) : apply_or_revert(at);
    auto plan = plan_of_request(at, request);
    require(tenant_events(*hosts().front(), since_).empty(), "A dry run has had an effect");
    auto done = confirm(at, request, plan);
    require(done.has_value() == plan["possible"].get<bool>(),
            "The plan and the run of " + request.target +
                " disagree: " + (done ? dump_json(plan["restrictions"]) : done.error().message));
    check_losses();
    auto left = tenant_resources();
    for (const auto& [id, _] : named_) require(!left.contains(id), "A planned deletion was left out: " + id);
    auto added = std::ranges::count_if(plan["consequences"], [](auto& one) { return one["action"] == "create"; });
    require(left.size() + named_.size() == known_.size() + added, "The run has created other resources than its plan");
  }

  void run_together() {
    std::vector<std::function<void()>> clients{[&] { review(apply_or_revert, false); },
                                               [&] { review(apply_or_revert, true); }};
    clients.insert(clients.end(), 2, [&] {
      for (int i = 0; i < 4; ++i) review(change_by_hand, false);
    });
    if (one_in(3)) clients.emplace_back([&] { revoke(); });
    size_t finished = 0;
    for (const auto& client : clients)
      start_fiber(nullptr, [&] {
        client();
        ++finished;
      });
    require(wait_until([&] { return finished == clients.size(); }, 1h), "The round does not end");
    if (revoked_at_ != 0) check_revocation();
    for (const auto& event : tenant_events(*hosts().front(), since_)) event.read([&](auto e) { note_creation(e); });
    check_losses();
  }

private:
  void review(rest_call (*choose)(const host&), bool is_tenant) {
    auto& at = *any_of(hosts());
    auto request = choose(at);
    request.uid = is_tenant ? tenant_uid : 0;
    request.is_unprivileged = is_tenant;
    auto plan = plan_of_request(at, request);
    wait_for(latency(30ms, 500ms));
    if (plan["possible"] == true) static_cast<void>(confirm(at, request, plan));
  }

  outcome<json> confirm(host& at, rest_call request, const json& plan) {
    note(request.method + ' ' + request.target + ' ' + dump_json(request.body));
    request.plan = plan.value("digest", "");
    auto done = call_to_end(at, request);
    note(request.target + " ends: " + (done ? "success" : done.error().message));
    bool is_outdated = !done && done.error().message.starts_with("The consequences have changed");
    if (done || is_outdated) succeeded_ += ' ' + (done ? plan.value("kind", "") : "refusal-of-outdated-plan");
    if (done && done->is_object()) completed_.insert(done->value("id", ""));
    for (const auto& one : plan.value("consequences", json::array()))
      if (one["action"] == "delete" && !is_outdated)
        named_.try_emplace(one["id"].get<std::string>(), true).first->second &= one["to_trash"].get<bool>();
    return done;
  }

  void revoke() {
    wait_for(latency(100ms, 1s));
    set_tenant_access(false);
    revoked_at_ = records_of(*hosts().front()).last_seq();
  }

  // One request may have been under way, and in a cluster the event of another one.
  void check_revocation() const {
    auto is_creation = [](schema::Event::Reader e) {
      return e.getRequestor().getUsername() == "ceph" && e.getKind() != "trash-entry" &&
             view(e.getAction()).ends_with("-created");
    };
    auto late = std::ranges::count_if(tenant_events(*hosts().front(), revoked_at_),
                                      [&](auto& one) { return one.read(is_creation); });
    require(late <= (hosts().size() == 1 ? 1 : 2), "An apply goes on after its client has lost access");
    set_tenant_access(true);
  }

  // An apply that fails may delete what it has created itself.
  void note_creation(schema::Event::Reader event) {
    bool stays = event.getAncestors().size() == 0 || completed_.contains(text(event.getAncestors()[0]));
    if (stays && view(event.getAction()).ends_with("-created") && event.getKind() != "trash-entry")
      known_.emplace(text(event.getResourceId()), text(event.getSource()));
  }

  void check_losses() const {
    wait_for(hosts().size() == 1 ? 10ms : 1s);
    auto left = tenant_resources();
    auto kept = ids_in_trash();
    for (const auto& [id, title] : known_) {
      if (left.contains(id)) continue;
      require(named_.contains(id), "Lost data: no confirmed plan has named " + title);
      require(!named_.at(id) || kept.contains(id), "Lost data: " + title + " is not in the trash");
    }
    for (const auto& id : trash_)
      require(kept.contains(id) || left.contains(id) || named_.contains(id),
              "Lost data: " + id + " has left the trash");
  }

  std::string& succeeded_;
  const uint64_t since_ = records_of(*hosts().front()).last_seq();
  const std::set<std::string> trash_ = ids_in_trash();
  config_map known_ = tenant_resources();
  std::map<std::string, bool> named_; // for deletion, and whether all such plans have promised the trash
  std::set<std::string> completed_;   // operations
  uint64_t revoked_at_ = 0;
};

} // namespace

std::string run_document_rounds(bool has_cluster) {
  if (has_cluster) {
    chosen_scenario() = {};
    form_cluster();
  } else {
    start_daemon(*hosts().emplace_back(new host{1}));
    must_call(*hosts().front(), {"POST", "/1.0/storage-pools", {{"name", local_pool}, {"driver", "dir"}}});
  }
  create_tenant_project();
  set_tenant_access(true);
  wait_for(1s);
  std::string succeeded;
  for (int round = 0; round < 5; ++round) {
    document_round{succeeded}.run_alone();
    document_round{succeeded}.run_together();
  }
  for (auto* each : hosts()) check_volumes(*each, local_pool);
  return succeeded;
}

} // namespace troupe::sim
