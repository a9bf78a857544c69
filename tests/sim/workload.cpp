#include "tests/sim/workload.hpp"

#include "actors/cluster/moves.hpp"
#include "actors/instances/instance.hpp"
#include "actors/operations/helper_steps.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/records/location.hpp"
#include "actors/records/records.hpp"
#include "actors/resources/resources.hpp"
#include "actors/storage/volumes.hpp"
#include "messages/json.hpp"
#include "tests/sim/client.hpp"
#include "tests/sim/guests.hpp"
#include "tests/sim/setup.hpp"

#include <algorithm>
#include <deque>
#include <nlohmann/json.hpp>

namespace troupe::sim {
namespace {

using nlohmann::json;

/// Builds one request from what a random member knows, as its gateway would.
struct request_draft {
  request_record& record;
  host& entry = any_running_host();
  std::shared_ptr<const header> head = std::make_shared<header>(header{{record.user, "unix", "@", 0}});
  host* at = &entry;
  role whom = role::instances;
  letter request = {};
  std::optional<member_request> call = {}; // in place of `request`

  template <class Schema>
  envelope<Schema> body(const json& fields) const {
    return {message_from<Schema>(fields).value(), head};
  }

  std::string mention(std::string name) const {
    record.subject += ' ' + name;
    return name;
  }
  std::string any_name() const { return mention(any_of<std::string>({"a", "b", "c", "d", "e"})); }
  std::string any_pool() const { return mention(one_in(2) ? local_pool : shared_pool); }
  std::string any_member() const { return mention(any_of(hosts())->name); }

  /// The key of a record, without the project. The request goes to its member.
  std::string existing(table where) {
    auto records = records_of(entry);
    auto keys = keys_of(records, where);
    if (keys.empty()) return "none";
    auto key = any_of(keys);
    at = hosts().at(member_at(location_in(where, *records.get(where, key))) - 1);
    return mention(key.substr(key.find('/') + 1));
  }

  template <class Request>
  void to_any_instance(Request what) {
    request = letter_to_instance{{"default", existing(table::instances)}, std::move(what)};
  }

  std::pair<std::string, std::string> existing_volume() {
    auto key = existing(table::custom_volumes);
    whom = role::pools;
    return {key.substr(0, key.find('/')), key.substr(key.find('/') + 1)};
  }

  void create() {
    json root{{"type", "disk"}, {"path", "/"}, {"pool", any_pool()}};
    request = body<schema::CreateInstance>({{"name", any_name()},
                                            {"source", {{"type", "none"}}},
                                            {"config", {{tag_key, record.user}, {"security.privileged", "true"}}},
                                            {"devices", {{"root", root}}}});
  }

  envelope<schema::CreateInstance> copy_body() {
    return body<schema::CreateInstance>({{"source", {{"type", "copy"}, {"source", existing(table::instances)}}},
                                         {"name", any_name()},
                                         {"config", {{tag_key, record.user}}}});
  }
  void copy() { request = copy_body(); }
  void copy_away() {
    whom = role::moves;
    auto post = copy_body();
    request = copy_to_member{post, static_cast<member_id>(at->id % hosts().size() + 1)};
  }

  void start() { to_any_instance(body<schema::ChangeInstanceState>({{"action", "start"}})); }
  void stop() {
    to_any_instance(body<schema::ChangeInstanceState>({{"action", "stop"}, {"timeout", 30}, {"force", one_in(2)}}));
  }
  void freeze() { to_any_instance(body<schema::ChangeInstanceState>({{"action", "freeze"}})); }
  void rename() { to_any_instance(body<schema::RenameInstance>({{"name", any_name()}})); }
  void take_snapshot() { to_any_instance(body<schema::SnapshotsPost>({{"name", record.user}})); }
  void remove() { to_any_instance(delete_instance{head}); }

  void move() {
    whom = role::moves;
    request =
        move_to_member{body<schema::RenameInstance>({{"migration", true}}), existing(table::instances), any_member()};
  }

  // One member at a time is evacuated, so that the others have work.
  void evacuate_or_restore() {
    auto members = all_members(records_of(entry));
    auto out = std::ranges::find_if(members, [](auto& one) { return one.state != member_state::ACTIVE; });
    if (out != members.end()) at = hosts().at(out->id - 1);
    whom = role::moves;
    request =
        body<schema::ClusterMemberStatePost>({{"action", mention(out == members.end() ? "evacuate" : "restore")}});
  }

  // Of four members, the last is evacuated and then removed.
  void remove_member() {
    auto* last = hosts().back();
    auto member = find_member(records_of(entry), last->id);
    if (!member) {
      record.verb = "move";
      return move();
    }
    if (member->state == member_state::ACTIVE) {
      at = last;
      whom = role::moves;
      record.verb = "member";
      request = body<schema::ClusterMemberStatePost>({{"action", mention("evacuate")}});
      return;
    }
    call = request_about(head, last->name, [](request_builder to) { to.setRemoveMember(false); });
  }

  void add_volume() {
    whom = role::pools;
    request = create_volume{any_pool(), body<schema::VolumesPost>({{"name", any_name()}, {"type", "custom"}})};
  }
  void copy_volume() {
    auto [pool, name] = existing_volume();
    json source{{"type", "copy"}, {"pool", pool}, {"name", name}};
    at = &entry;
    request = create_volume{any_pool(),
                            body<schema::VolumesPost>({{"name", any_name()}, {"type", "custom"}, {"source", source}})};
  }
  void relocate_volume() {
    auto [pool, name] = existing_volume();
    request = move_volume{pool, name, {{}, head}, any_member()};
  }
  void remove_volume() {
    auto [pool, name] = existing_volume();
    request = delete_volume{pool, name, head};
  }

  void add_profile() {
    whom = role::resources;
    request = resource_request("profile", change_verb::CREATE, {},
                               body<schema::ProfilesPost>({{"name", record.user}}).body, head);
  }
};

struct action {
  const char* verb;
  int weight;
  void (request_draft::*build)();
  const char* event = "";
};

constexpr action all_actions[] = {
    {"create", 4, &request_draft::create, "instance-created"},
    {"start", 4, &request_draft::start, "instance-started"},
    {"stop", 3, &request_draft::stop},
    {"freeze", 1, &request_draft::freeze, "instance-paused"},
    {"delete", 2, &request_draft::remove, "instance-deleted"},
    {"rename", 3, &request_draft::rename, "instance-renamed"},
    {"snapshot", 1, &request_draft::take_snapshot, "instance-snapshot-created"},
    {"copy", 1, &request_draft::copy, "instance-created"},
    {"copy-away", 1, &request_draft::copy_away},
    {"move", 5, &request_draft::move},
    {"member", 2, &request_draft::evacuate_or_restore},
    {"remove-member", 3, &request_draft::remove_member},
    {"create-volume", 1, &request_draft::add_volume, "storage-volume-created"},
    {"copy-volume", 1, &request_draft::copy_volume},
    {"move-volume", 1, &request_draft::relocate_volume},
    {"delete-volume", 1, &request_draft::remove_volume, "storage-volume-deleted"},
    {"create-profile", 1, &request_draft::add_profile, "profile-created"},
};

/// Each seed leaves some actions out, so that the others meet more often.
std::vector<const action*> choose_actions() {
  std::vector<const action*> out;
  for (auto& one : all_actions)
    if (one.build == &request_draft::remove_member ? hosts().size() == 4
                                                   : one.build == &request_draft::create || !one_in(4))
      out.insert(out.end(), one.weight, &one);
  return out;
}

std::string submit_call(const request_draft& draft) {
  auto reply = call_at(*draft.at, *draft.call);
  if (reply && *reply) draft.record.told = request_record::result::succeeded;
  return !reply ? "no connection" : *reply ? "success" : reply->error().message;
}

/// Returns the answer as text.
std::string submit(const request_draft& draft) {
  using result = request_record::result;
  if (has_left(*draft.at)) return "it has left the cluster";
  if (draft.call) return submit_call(draft);
  auto reply = ask_at(*draft.at, draft.whom, draft.request);
  if (!reply) return "no connection";
  auto begun = read_answer<operation_record>(*reply);
  if (!begun) { // an actor that was killed may have passed the request on
    if (begun.error().code != fault::busy || draft.at->actor_kills == 0) draft.record.told = result::refused;
    return begun.error().message;
  }
  note(draft.record.user + " is the operation " + id_of(*begun));
  if (begun->read([](auto op) { return op.getMayCancel(); }) && one_in(6)) {
    wait_for(latency(300ms, 2s));
    note(draft.record.user + " cancels");
    ask_at(*draft.at, role::operations, cancel_operation{id_of(*begun), draft.head});
  }
  auto ended = await_end(*draft.at, id_of(*begun));
  auto done = outcome_of(ended);
  if (state_of(ended) != schema::Operation::State::UNKNOWN)
    draft.record.told = done ? result::succeeded : result::refused;
  return done ? "success" : done.error().message;
}

void perform(const action& what, std::deque<request_record>& all) {
  auto& record = all.emplace_back(request_record{'r' + std::to_string(all.size()), what.verb, "", what.event});
  request_draft draft{record};
  (draft.*what.build)();
  note(record.user + ": " + record.verb + record.subject + " at " + draft.at->name);
  wait_for(latency(2ms, 300ms));
  note(record.user + " ends: " + submit(draft));
  if (has_left(*draft.at) && !draft.call)
    record.told = request_record::result::unknown; // a lone server may have answered
}

} // namespace

std::deque<request_record> run_workload(duration until) {
  constexpr int operators = 4;
  std::deque<request_record> all;
  auto actions = choose_actions();
  int finished = 0;
  auto work = [&] {
    for (auto& first : std::span{all_actions}.first(2)) perform(first, all); // a running instance
    while (now() < until) {
      perform(*any_of(actions), all);
      if (one_in(2)) wait_for(2s - now() % 2s); // then all begin at once
    }
    ++finished;
  };
  for (int i = 0; i < operators; ++i) start_fiber(nullptr, work);
  require(wait_until([&] { return finished == operators; }, 1h), "The workload does not end");
  return all;
}

} // namespace troupe::sim
