#include "tests/sim/invariants.hpp"

#include "actors/instances/instance.hpp"
#include "actors/instances/instance_snapshot.hpp"
#include "actors/messaging/cluster_view.hpp"
#include "actors/messaging/pool_drivers.hpp"
#include "actors/operations/helper_steps.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/records/leases.hpp"
#include "actors/records/location.hpp"
#include "actors/records/move_records.hpp"
#include "actors/records/records.hpp"
#include "actors/records/volume_records.hpp"
#include "actors/storage/pools.hpp"
#include "messages/config_key.hpp"
#include "persist/origins.hpp"
#include "runtime/base/text.hpp"
#include "tests/sim/client.hpp"
#include "tests/sim/guests.hpp"
#include "tests/sim/setup.hpp"

#include <algorithm>
#include <deque>
#include <utility>

namespace troupe::sim {
namespace {

config_map contents_of(const host& at, table where) {
  config_map out;
  records_of(at).scan(where, "", [&](auto key, auto value) { return out.emplace(key, value).second; });
  return out;
}

std::vector<host*> remaining_members() {
  auto out = hosts();
  std::erase_if(out, [](auto* one) { return has_left(*one); });
  return out;
}

/// An operation in the state `unknown` waits for the next change of its resource, or for a restart.
bool has_leftovers(const host& at) {
  auto records = records_of(at);
  return std::ranges::any_of(keys_of(records, table::journal), [&](auto& id) {
    return state_of(*load<schema::Operation>(records, table::operations, id)) == schema::Operation::State::UNKNOWN;
  });
}

/// Empty: the member has nothing left to do, and knows what the first one knows.
std::string unfinished_work(const host& at) {
  auto records = records_of(at);
  auto standing = at.running->with->cluster->now();
  if (standing.leader == 0 || !standing.current) return "no leader";
  for (auto& member : all_members(records)) {
    if (member.state == member_state::LEAVING || has_left(*hosts().at(member.id - 1)))
      return member.name + " is leaving";
    if (!member.online || is_revoked(find_lease(records, member.id)))
      return member.name + " is offline or has no lease";
  }
  if (auto ids = running_operations(records); !ids.empty()) {
    auto record = *load<schema::Operation>(records, table::operations, ids.front());
    return "the operation " +
           record.read([](auto op) { return text(op.getKind()) + ' ' + text(op.getId()) + ' ' + text(op.getErr()); });
  }
  if (auto moves = all_moves(records); !moves.empty()) return "the " + move_key(moves.front());
  if (counted_events(records) != counted_events(records_of(*hosts().front())))
    return "other events than the first member";
  for (auto where : {table::instances, table::snapshots, table::custom_volumes, table::profiles})
    if (contents_of(at, where) != contents_of(*hosts().front(), where)) return "other records than the first member";
  return {};
}

void await_rest() {
  std::string problem;
  auto since = now();
  auto rests = [&] {
    for (auto* each : remaining_members()) {
      auto work = unfinished_work(*each);
      if (work.empty()) continue;
      problem = each->name + ": " + work;
      since = now();
    }
    return now() - since > 2s;
  };
  for (int round = 0; round < 12; ++round) {
    if (wait_until(rests, 10s)) return;
    for (auto* each : remaining_members()) {
      if (!has_leftovers(*each)) continue;
      crash_daemon(*each);
      start_daemon(*each);
    }
  }
  require(false, "The cluster stays busy: " + problem);
}

void each_lifecycle_event(const host& at, const std::function<void(schema::Event::Reader)>& visit) {
  std::map<uint32_t, uint64_t> last; // by origin
  records_of(at).scan(table::events, "", [&](std::string_view, std::string_view bytes) {
    message<schema::Event>::from_bytes(bytes).read([&](schema::Event::Reader event) {
      auto before = std::exchange(last[event.getOrigin()], event.getNumber());
      require(before == 0 || event.getNumber() == before + 1,
              "The events of " + at.name + " have a gap or a duplicate");
      if (event.getType() == schema::Event::Type::LIFECYCLE) visit(event);
    });
    return true;
  });
}

void check_answers(const host& at, const std::deque<request_record>& requests) {
  using result = request_record::result;
  std::map<std::pair<std::string, std::string>, int> events; // by user and action
  each_lifecycle_event(at, [&](auto event) {
    auto action = text(event.getAction()); // the start of a frozen instance resumes it
    ++events[{event.getRequestor().getUsername(), action == "instance-resumed" ? "instance-started" : action}];
  });
  for (auto& one : requests) {
    auto found = events[{one.user, one.event}];
    bool agrees = one.told == result::unknown ? found <= 1 : found == (one.told == result::succeeded ? 1 : 0);
    require(agrees || one.event.empty(),
            "The answer to " + one.user + " does not agree with its " + std::to_string(found) + " events " + one.event);
  }
}

// The records are what the events add up to. Only a deletion, or a copy that has failed, removes an instance.
void check_existence(const host& at, const std::deque<request_record>& requests) {
  std::map<std::string, int> balance; // by kind and name
  each_lifecycle_event(at, [&](schema::Event::Reader event) {
    auto kind = text(event.getKind()), verb = text(event.getAction()), name = text(event.getEntity());
    if (!has_word("instance storage-volume profile", kind)) return;
    if (verb == kind + "-created" || verb == kind + "-renamed") ++balance[kind + ' ' + name];
    if (verb == kind + "-renamed") --balance[kind + ' ' + to_map(event.getContext())["old_name"]];
    if (verb != kind + "-deleted") return;
    --balance[kind + ' ' + name];
    auto by = std::ranges::find(requests, text(event.getRequestor().getUsername()), &request_record::user);
    auto is_failed_copy = [&](auto& one) {
      return one.verb == "copy-away" && one.subject.ends_with(name) && one.told != request_record::result::succeeded;
    };
    require((by != requests.end() && by->event == verb) || std::ranges::any_of(requests, is_failed_copy),
            "Nobody asked to delete the " + kind + ' ' + name);
  });
  for (auto& key : keys_of(records_of(at), table::instances)) --balance["instance " + key.substr(key.find('/') + 1)];
  for (auto& key : keys_of(records_of(at), table::profiles, "default/r"))
    --balance["profile " + key.substr(key.find('/') + 1)];
  for (auto& [key, bytes] : contents_of(at, table::custom_volumes)) {
    auto place = place_of(volume_record::from_bytes(bytes));
    --balance["storage-volume " + place.pool + "/custom/" + place.name];
  }
  for (auto& [name, rest] : balance) require(rest == 0, "The events and the records disagree on the " + name);
}

void check_volumes(const host& at, const std::string& pool) {
  auto records = records_of(at);
  auto driver = at.running->with->pools->find(pool);
  auto found = driver->list().value();
  auto expect = [&](const std::string& volume) {
    require(std::erase(found, volume_named(volume)) == 1, "Lost data: " + at.name + " lacks " + pool + '/' + volume);
    return driver->use(volume_named(volume)).value();
  };
  each_own_instance(records, "", [&](const std::string&, schema::InstanceSpec::Reader spec) {
    if (view(spec.getPool()) != pool) return;
    require_last_write(to_map(spec.getConfig())[tag_key], expect(text(spec.getName())));
    for (auto& taken : snapshots_of(records, "default", view(spec.getName()))) expect(volume_of(taken));
  });
  for (auto& key : keys_of(records, table::custom_volumes, in_project("default", pool)))
    if (auto volume = own_volume(records, key)) expect(place_of(*volume).volume(content_of(*volume)));
  for (auto& left : found)
    require(false, "A volume leaks on " + at.name + ": " + pool + '/' + left.kind + '/' + left.name);
}

/// Each instance takes a change, and afterwards no guest runs.
void stop_all_instances(host& at) {
  for (auto& key : keys_of(records_of(at), table::instances)) {
    if (!own_instance(records_of(at), key)) continue;
    auto name = key.substr(key.find('/') + 1);
    for (const auto* verb : {"start", "stop"}) {
      auto reply = ask_at(at, role::instances, letter_to_instance{{"default", name}, change_to("default", verb, 30)});
      auto done = read_answer<operation_record>(reply.value()).and_then([&](const operation_record& begun) {
        return outcome_of(await_end(at, id_of(begun)));
      });
      if (!done && done.error().code != fault::wrong_state) // it runs already, or its member is evacuated
        require(false, "The instance " + name + " does not " + verb + ": " + done.error().message);
    }
  }
  for (auto& [pid, one] : at.processes)
    require(one.name == fence_process, "The guest " + one.name + " runs unknown to the daemon of " + at.name);
}

void check_former_member(const host& former) {
  auto left = things_at(records_of(*hosts().front()), location_of_member(former.id));
  require(left.empty(), "Lost data: " + (left.empty() ? "" : left.front().second) + " was on " + former.name);
  for (auto& [pid, one] : former.processes)
    require(one.name == fence_process, "The guest " + one.name + " runs on " + former.name + ", which has left");
}

} // namespace

void check_final_state(const std::deque<request_record>& requests) {
  await_rest();
  note("the cluster is at rest");
  if (has_left(*hosts().back())) check_former_member(*hosts().back());
  for (auto* each : remaining_members()) {
    check_answers(*each, requests);
    check_existence(*each, requests);
    for (const auto* pool : {local_pool, shared_pool}) check_volumes(*each, pool);
  }
  for (auto* each : remaining_members()) stop_all_instances(*each);
}

} // namespace troupe::sim
