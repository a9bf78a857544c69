#include "tests/sim/event_invariants.hpp"

#include "actors/records/records.hpp"
#include "actors/records/volume_records.hpp"
#include "messages/config_key.hpp"
#include "runtime/base/text.hpp"
#include "tests/sim/faults.hpp"
#include "tests/sim/restic.hpp"
#include "tests/sim/setup.hpp"

#include <algorithm>
#include <utility>

namespace troupe::sim {
namespace {

using told_as = request_record::result;

struct logged_change {
  std::string user, action;
  std::string resource, former; // as "KIND NAME"; `former` after a rename
};
using change_log = std::vector<logged_change>;

change_log lifecycle_events(const host& at) {
  change_log out;
  std::map<uint32_t, uint64_t> last; // by origin
  records_of(at).scan(table::events, "", [&](std::string_view, std::string_view bytes) {
    message<schema::Event>::from_bytes(bytes).read([&](schema::Event::Reader event) {
      auto before = std::exchange(last[event.getOrigin()], event.getNumber());
      require(before == 0 || event.getNumber() == before + 1,
              "The events of " + at.name + " have a gap or a duplicate");
      if (event.getType() != schema::Event::Type::LIFECYCLE) return;
      auto kind = text(event.getKind()) + ' ', action = text(event.getAction());
      if (action == "instance-resumed") action = "instance-started"; // by the start of a frozen instance
      out.push_back({event.getRequestor().getUsername(), action, kind + text(event.getEntity()),
                     kind + to_map(event.getContext())["old_name"]});
    });
    return true;
  });
  return out;
}

bool has_records(const logged_change& one) {
  return has_word("instance storage-volume profile", one.action.substr(0, one.action.rfind('-')));
}
bool is_change(const logged_change& one, std::string_view verb) {
  return has_records(one) && one.action.ends_with(verb);
}

void check_answers(const change_log& events, const request_log& requests, bool has_gaps) {
  std::map<std::pair<std::string, std::string>, int> counts;
  for (auto& one : events) ++counts[{one.user, one.action}];
  for (auto& one : requests) {
    auto found = counts[{one.user(), one.event}];
    int most = one.told == told_as::refused ? 0 : 1, least = one.told == told_as::succeeded && !has_gaps ? 1 : 0;
    require((found >= least && found <= most) || one.event.empty(), "The answer to " + one.user() +
                                                                        " does not agree with its " +
                                                                        std::to_string(found) + " events " + one.event);
  }
}

// The silence of a new member counts from its admission.
void check_offline_marks(const host& at) {
  constexpr std::chrono::nanoseconds too_soon = 2s;
  std::map<std::string, int64_t> admitted;
  records_of(at).scan(table::events, "", [&](std::string_view, std::string_view bytes) {
    message<schema::Event>::from_bytes(bytes).read([&](schema::Event::Reader event) {
      auto key = std::to_string(event.getOrigin()) + ' ' + text(event.getEntity()); // clocks differ
      if (view(event.getAction()) == "cluster-member-added") admitted[key] = event.getTime();
      if (view(event.getAction()) != "cluster-member-offline" || !admitted.contains(key)) return;
      auto age = event.getTime() - admitted[key];
      require(age < 0 || age > too_soon.count(), text(event.getEntity()) + " was marked offline at its admission");
    });
    return true;
  });
}

void check_records_are_sum(const host& at, const change_log& events) {
  std::map<std::string, int> balance;
  for (auto& one : events) {
    if (is_change(one, "-created") || is_change(one, "-renamed")) ++balance[one.resource];
    if (is_change(one, "-renamed")) --balance[one.former];
    if (is_change(one, "-deleted")) --balance[one.resource];
  }
  auto records = records_of(at);
  for (auto& key : keys_of(records, table::instances)) --balance["instance " + key.substr(key.find('/') + 1)];
  for (auto& key : keys_of(records, table::profiles, "default/p"))
    --balance["profile " + key.substr(key.find('/') + 1)];
  for (auto& key : keys_of(records, table::custom_volumes)) {
    auto place = place_of(*load<schema::VolumeSpec>(records, table::custom_volumes, key));
    --balance["storage-volume " + place.pool + "/custom/" + place.name];
  }
  for (auto& [name, rest] : balance) require(rest == 0, "The events and the records disagree on the " + name);
}

bool lists(const request_record& apply, const std::string& resource) {
  auto kind = resource.substr(0, resource.find(' ')), name = resource.substr(resource.find_last_of(" /") + 1);
  auto entries =
      apply.request.body.at("document").value(kind == "storage-volume" ? "storage_volumes" : kind + 's', json{});
  return std::ranges::any_of(entries, [&](auto& entry) { return entry.at("name") == name; });
}

bool has_event(const change_log& events, const std::string& user, std::string_view verb, const std::string& resource) {
  return std::ranges::any_of(events, [&](auto& one) {
    return is_change(one, verb) && one.resource == resource && (user.empty() || one.user == user);
  });
}

// Apart from a deletion, these remove a resource: a prune, and the rollback of the request that has created it.
bool may_delete(const request_record& by, const logged_change& deletion, const change_log& events,
                const request_log& requests) {
  if (by.event == deletion.action) return true;
  if (by.told != told_as::succeeded && has_event(events, by.user(), "-created", deletion.resource)) return true;
  if (by.verb != "apply" || !by.request.body.at("prune") || lists(by, deletion.resource)) return false;
  return std::ranges::any_of(requests, [&](auto& other) {
    return other.verb == "apply" && lists(other, deletion.resource) &&
           other.request.body.at("document").at("name") == by.request.body.at("document").at("name");
  });
}

/// The instance was ephemeral at its stop, unless the request to keep it has succeeded.
bool may_follow_stop(const logged_change& deletion, const request_log& requests) {
  const auto name = deletion.resource.substr(deletion.resource.find(' ') + 1);
  return name.starts_with(ephemeral_prefix) && std::ranges::none_of(requests, [&](const request_record& one) {
           return one.told == told_as::succeeded && one.request.target == "/1.0/instances/" + name;
         });
}

void check_deletions_were_asked(const change_log& events, const request_log& requests) {
  for (auto& one : events) {
    if (!is_change(one, "-deleted") || may_follow_stop(one, requests)) continue;
    auto is_cause = [&](const request_record& by) { // the leader deletes a failed copy in its own name
      return (by.user() == one.user || by.verb == "copy") && may_delete(by, one, events, requests);
    };
    require(std::ranges::any_of(requests, is_cause), "Nobody asked to delete the " + one.resource);
  }
}

bool has_partial_rollback(const host& at) {
  bool is_found = false;
  records_of(at).scan(table::warnings, "", [&](auto, std::string_view bytes) {
    is_found |= bytes.find("Apply was not rolled back") != bytes.npos;
    return true;
  });
  return is_found;
}

// A refused apply leaves nothing that it has created, unless it says so.
void check_rollbacks(const change_log& events, const request_log& requests) {
  if (std::ranges::any_of(hosts(), [](auto* one) { return has_partial_rollback(*one); })) return;
  for (auto& one : events) {
    auto by = std::ranges::find(requests, one.user, &request_record::user);
    if (!is_change(one, "-created") || by == requests.end() || by->verb != "apply") continue;
    bool is_renamed = std::ranges::count(events, one.resource, &logged_change::former) > 0;
    require(by->told != told_as::refused || by->answer.find("All other changes were applied") != std::string::npos ||
                is_renamed || has_event(events, "", "-deleted", one.resource),
            "The refused apply " + one.user + " has left the " + one.resource);
  }
}

} // namespace

void check_events(const host& at, const request_log& requests, bool has_gaps) {
  auto events = lifecycle_events(at);
  check_answers(events, requests, has_gaps);
  size_t backups = std::ranges::count_if(events, [](auto& one) { return one.action.ends_with("-backup-stored"); });
  require(backups <= backups_ever_stored().size(), "A backup was reported, but not stored");
  auto faults = faults_so_far().kinds;
  faults.erase("failing drivers");
  require(!faults.empty() || std::ranges::count(events, "cluster-member-offline", &logged_change::action) == 0,
          "A member was marked offline without a fault");
  check_offline_marks(at);
  if (has_gaps) return;
  check_records_are_sum(at, events);
  check_deletions_were_asked(events, requests);
  check_rollbacks(events, requests);
}

} // namespace troupe::sim
