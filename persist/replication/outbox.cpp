#include "persist/replication/outbox.hpp"

#include "persist/group.hpp"
#include "persist/log_record.hpp"
#include "persist/replication/log.hpp"
#include "persist/tables.hpp"

#include <algorithm>

namespace troupe::replication {
namespace {

bool is_replicated(table where) { return row_of(where).where == scope::cluster; }

std::vector<std::string> records_of(const batch& what, bool replicated) {
  std::vector<std::string> out;
  auto add = [&](table where, const std::string& key) {
    if (is_replicated(where) == replicated) out.push_back(std::string{row_of(where).name} + '/' + key);
  };
  for (auto& one : what.conditions) add(one.where, one.key);
  for (auto& one : what.writes) add(one.where, one.key);
  return out;
}

bool own_conditions_hold(const snapshot& records, const batch& what) {
  return std::all_of(what.conditions.begin(), what.conditions.end(), [&](auto& one) {
    return is_replicated(one.where) || records.get(one.where, one.key) == one.value;
  });
}

std::vector<write> writes_of(const batch& what, bool replicated) {
  std::vector<write> out;
  for (auto& one : what.writes)
    if (is_replicated(one.where) == replicated) out.push_back(one);
  return out;
}

} // namespace

bool needs_cluster(const batch& what) {
  return std::any_of(what.writes.begin(), what.writes.end(), [](auto& w) { return is_replicated(w.where); });
}

outbox::outbox(const store& db, uint64_t run, uint64_t boot)
    : db_{db}, boot_{boot}, next_{first_number(run)}, begins_{next_}, settled_{read_taken(db.read())} {
  propose({{}, [](const outcome<committed>&) {}}, {});
}

void outbox::renumber(uint64_t run) {
  next_ = begins_ = first_number(run);
  for (auto& [number, one] : std::exchange(open_, {})) {
    capnp::MallocMessageBuilder copy;
    one.text.read([&](schema::Proposal::Reader text) { copy.setRoot(text); });
    copy.getRoot<schema::Proposal>().setNumber(next_);
    one.text = message<schema::Proposal>::of(copy);
    open_.emplace(next_++, std::move(one));
  }
}

std::vector<outbox::local_change> outbox::sort() {
  std::vector<local_change> now;
  std::unordered_set<std::string> behind, together; // records that those who wait, and those in `now`, touch
  auto all = std::exchange(waiting_, {});
  for (auto& change : all) {
    auto records = records_of(change.what, false), shared = records_of(change.what, true);
    bool is_own = !needs_cluster(change.what);
    bool blocked = std::any_of(shared.begin(), shared.end(), [&](auto& one) { return behind.contains(one); }) ||
                   std::any_of(records.begin(), records.end(), [&](auto& one) {
                     return held_.contains(one) || behind.contains(one) || (!is_own && together.contains(one));
                   });
    if (blocked) {
      behind.insert(records.begin(), records.end());
      behind.insert(shared.begin(), shared.end());
      waiting_.push_back(std::move(change));
    } else if (is_own) {
      together.insert(records.begin(), records.end());
      now.push_back(std::move(change));
    } else if (auto good = check_batch(change.what); !good) {
      change.then(tl::unexpected{good.error()});
    } else if (own_conditions_hold(db_.read(), change.what)) {
      propose(std::move(change), std::move(records));
    } else {
      change.then(fail(fault::precondition, "The resource was changed by another request"));
    }
  }
  return now;
}

void outbox::propose(local_change change, std::vector<std::string> held) {
  std::string own = encode_own({writes_of(change.what, false), change.what.events});
  uint64_t number = next_++;
  auto text = message<schema::Proposal>::make([&](schema::Proposal::Builder to) {
    to.setNumber(number);
    to.setBoot(boot_);
    to.setSettled(settled_);
    to.setOwn(to_data(own));
    std::vector<write> conditions;
    for (auto& one : change.what.conditions)
      if (is_replicated(one.where)) conditions.push_back({one.where, one.key, one.value});
    auto writes = writes_of(change.what, true);
    auto into = to.initConditions(static_cast<uint>(conditions.size()));
    for (uint i = 0; i < conditions.size(); ++i) encode_write(conditions[i], into[i]);
    into = to.initWrites(static_cast<uint>(writes.size()));
    for (uint i = 0; i < writes.size(); ++i) encode_write(writes[i], into[i]);
    auto renames = to.initRenames(static_cast<uint>(change.what.renames.size()));
    for (uint i = 0; i < renames.size(); ++i) {
      renames[i].setTable(row_of(change.what.renames[i].where).name);
      renames[i].setFrom(to_data(change.what.renames[i].from));
      renames[i].setTo(to_data(change.what.renames[i].to));
    }
  });
  for (auto& one : held) ++held_[one];
  open_.emplace(number, proposed{std::move(text), std::move(held), std::move(change.then)});
}

std::vector<message<schema::Proposal>> outbox::to_send(bool again) {
  std::vector<message<schema::Proposal>> out;
  for (auto at = again ? open_.begin() : open_.upper_bound(sent_); at != open_.end(); ++at) {
    if (at->first != begins_ && !is_current()) break;
    out.push_back(at->second.text);
    sent_ = at->first;
  }
  return out;
}

outbox::answer outbox::settle(uint64_t number) {
  auto found = open_.find(number);
  if (found == open_.end()) return nullptr;
  for (auto& one : found->second.held)
    if (--held_[one] == 0) held_.erase(one);
  auto then = std::move(found->second.then);
  open_.erase(found);
  return then;
}

} // namespace troupe::replication
