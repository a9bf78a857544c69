#pragma once

#include "persist/replication/replica.hpp"
#include "tests/persist/disk_faults.hpp"
#include "tests/persist/store_fixture.hpp"

#include <queue>
#include <random>
#include <set>

namespace troupe::test {

/// Things lie in `networks`, each with a right on it in `identities`; users in `profiles` name one each. No user may
/// name a thing that is not there, and rights go with their thing.
inline replication::decider::rules test_rules() {
  auto concern = [](const batch& what) {
    return std::any_of(what.writes.begin(), what.writes.end(),
                       [](auto& w) { return w.where == table::profiles || w.where == table::networks; });
  };
  auto complete = [](const snapshot& records, const batch& what) -> outcome<batch> {
    batch out = what;
    for (auto& one : what.writes) {
      if (one.where == table::profiles && !records.get(table::networks, *one.value))
        return fail(fault::not_found, "There is no such thing");
      if (one.where != table::networks || one.value) continue;
      bool in_use = false;
      records.scan(table::profiles, {}, [&](std::string_view, std::string_view thing) {
        in_use = in_use || thing == one.key;
        return true;
      });
      if (in_use) return fail(fault::in_use, "Somebody names it");
      out.writes.push_back({table::identities, one.key, std::nullopt});
      out.events.push_back(make_event("right-removed", "right"));
    }
    return out;
  };
  return {concern, complete};
}

/// Members of a cluster in one thread: real stores in memory, a network and a clock of the test's own. What a seed has
/// done once it does again.
class cluster_world {
public:
  using id = uint64_t;

  struct fate {
    id proposer = 0;
    std::optional<bool> accepted; // nullopt: the proposer was killed before it heard
  };

  struct faults {
    double lost = 0, doubled = 0;
    uint64_t late_ms = 1; // at most
  };

  cluster_world(unsigned seed, id count, replication::replica_options options = {})
      : dice{seed}, options_{std::move(options)} {
    options_.rules = test_rules();
    for (id one = 1; one <= count; ++one) {
      members_[one].folder = std::make_unique<scratch_folder>(medium::memory);
      members_[one].db = open(one);
      if (one == 1) REQUIRE(members_[one].db->commit(std::vector{replication::replica::founding(one)}).front());
      begin(one);
    }
  }

  // --- time and network ---

  /// Until then, or until `done` says so.
  template <class Done>
  bool run(uint64_t for_ms, Done&& done) {
    for (uint64_t end = now + for_ms; now < end;) {
      if (done()) return true;
      step(end);
    }
    return done();
  }
  void run(uint64_t for_ms) {
    run(for_ms, [] { return false; });
  }

  void cut(id a, id b) { cut_.insert({a, b}), cut_.insert({b, a}); }
  void heal() { cut_.clear(), net = {}; }

  // --- members ---

  bool is_up(id one) { return members_[one].it != nullptr; }
  store& db(id one) { return *members_[one].db; }
  replication::replica& at(id one) { return *members_[one].it; }
  id count() const { return members_.size(); }

  id leader() {
    for (auto& [one, m] : members_)
      if (m.it && m.it->leads()) return one;
    return 0;
  }

  /// As by `kill -9`: what the disk has is all that is left.
  void kill(id one) {
    auto& m = members_[one];
    if (!m.it) return;
    std::string copy = m.folder->path + "-copy";
    std::filesystem::copy(m.folder->path, copy, std::filesystem::copy_options::recursive);
    m.it.reset();
    m.db.reset();
    std::filesystem::remove_all(m.folder->path);
    std::filesystem::rename(copy, m.folder->path);
  }
  /// Saves the member's files as they are on disk, for `restore`.
  void back_up(id one) {
    auto& m = members_[one];
    m.copy = std::make_unique<scratch_folder>(medium::memory);
    std::filesystem::copy(m.folder->path, m.copy->path, std::filesystem::copy_options::recursive);
  }
  /// Kills the member, and replaces its files with those of `back_up`.
  void restore(id one) {
    kill(one);
    auto& m = members_[one];
    std::filesystem::remove_all(m.folder->path);
    std::filesystem::copy(m.copy->path, m.folder->path, std::filesystem::copy_options::recursive);
    m.heard.clear();
  }
  void start(id one) {
    if (members_[one].it) return;
    members_[one].db = open(one);
    begin(one);
  }

  /// Adds a member, brings it up to date and lets it vote.
  void join(id one) {
    std::string why = "there is no leader";
    bool joined = run(120000, [&] {
      auto lead = leader();
      if (lead == 0) return false;
      auto has = [&](replication::duty as) {
        return std::ranges::count(at(lead).members(), replication::server{one, as}) > 0;
      };
      if (has(replication::duty::voter)) return true;
      // A new leader may not have the first of the two changes.
      auto next = has(replication::duty::standby) ? replication::duty::voter : replication::duty::standby;
      if (auto done = at(lead).set_member(now, {one, next}); !done) why = done.error().message;
      return false;
    });
    INFO("member " << one << ": " << why);
    REQUIRE(joined);
  }

  // --- changes ---

  /// One change of a replicated record, the member's own and the event log, if the record `last` has not changed since
  /// the member has read it.
  std::string propose(id one, bool contended) {
    std::string name = "change-" + std::to_string(++proposed_);
    fates[name].proposer = one;
    batch what{{}, {{table::instances, name, name}, {table::statuses, name, name}}, {make_event("made", name)}};
    if (contended) {
      auto before = db(one).read().get(table::config, "last");
      std::optional<std::string> last;
      if (before) last = std::string{*before};
      what.conditions.push_back({table::config, "last", last});
      what.writes.push_back({table::config, "last", name});
      what.writes.front().value = "after " + last.value_or("nothing");
    }
    at(one).change(std::move(what), [this, name](const outcome<committed>& done) {
      REQUIRE(!fates[name].accepted);
      if (done)
        REQUIRE(done->events.size() == 1);
      else
        REQUIRE(done.error().code == fault::precondition);
      fates[name].accepted = done.has_value();
    });
    touch(one);
    return name;
  }
  /// One of few things is made, named or taken away.
  void tie(id one) {
    std::string thing = "thing-" + std::to_string(dice() % 5);
    std::vector<::troupe::write> writes;
    switch (dice() % 3) {
      case 0:
        writes = {{table::networks, thing, "here"}, {table::identities, thing, "a right"}};
        break;
      case 1:
        writes = {{table::networks, thing, std::nullopt}};
        break;
      default:
        writes = {{table::profiles, "user-" + std::to_string(dice() % 10), thing}};
    }
    at(one).change({{}, writes, {}}, [](const outcome<committed>&) {});
    touch(one);
  }
  /// One of the member's own records.
  void note(id one, const std::string& key, const std::string& value) {
    at(one).change({{}, {{table::warnings, key, value}}, {}}, [](const outcome<committed>&) {});
    touch(one);
  }
  void touch(id one) {
    guard(one, [&](replication::replica& it) { it.settle(now); });
  }

  // --- what must be true ---

  std::map<std::string, std::string> replicated(id one) {
    std::map<std::string, std::string> all;
    for (auto where :
         {table::instances, table::config, table::profiles, table::networks, table::identities, table::proposers})
      for (auto& [key, value] : contents(db(one), where)) all[std::to_string(static_cast<int>(where)) + key] = value;
    return all;
  }

  /// Of a cluster at rest.
  void check() {
    auto all = contents(db(1), table::instances);
    std::set<std::string> followed;
    for (auto& [name, value] : all)
      if (value.starts_with("after ")) REQUIRE(followed.insert(value).second); // each state was changed once
    auto things = contents(db(1), table::networks), rights = contents(db(1), table::identities);
    for (auto& [user, thing] : contents(db(1), table::profiles)) REQUIRE(things.contains(thing));
    REQUIRE(things.size() == rights.size());
    std::map<id, std::map<std::string, int>> told;
    for (auto& [one, m] : members_) {
      INFO("member " << one);
      bool is_same = replicated(one) == replicated(1);
      REQUIRE(is_same);
      uint64_t seq = m.db->first_seq();
      for (auto& [key, value] : contents(*m.db, table::events)) {
        REQUIRE(key == event_key(seq++));
        message<schema::Event>::from_bytes(value).read([&counts = told[one], &seen = m.heard](schema::Event::Reader e) {
          ++counts[e.getEntity()];
          if (auto heard = seen.find(e.getSeq()); heard != seen.end()) REQUIRE(heard->second == e.getEntity().cStr());
        });
      }
    }
    for (auto& [name, fate] : fates) {
      INFO(name << " of member " << fate.proposer);
      bool made = all.contains(name);
      if (fate.accepted) REQUIRE(made == *fate.accepted);
      for (auto& [one, m] : members_) {
        bool own = made && one == fate.proposer;
        REQUIRE(contents(*m.db, table::statuses, name).contains(name) == own);
        REQUIRE(told[one][name] == own);
      }
    }
  }

  std::mt19937 dice;
  uint64_t now = 1000;
  faults net;
  std::map<std::string, fate> fates;
  std::map<id, int> overwritten; // how often a member's tables were replaced because they differed or had lost entries
  std::map<id, int> full;        // members whose disks take nothing from the n-th write of a round on

private:
  struct member {
    std::unique_ptr<scratch_folder> folder, copy;
    std::unique_ptr<store> db;
    std::unique_ptr<replication::replica> it;
    std::map<uint64_t, std::string> heard; // events by number; what came just before a kill is in the log only
  };
  struct mail {
    uint64_t at, order;
    id from, to;
    message<schema::MemberMessage> text;
    bool operator<(const mail& other) const { return std::pair{at, order} > std::pair{other.at, other.order}; }
  };

  std::unique_ptr<store> open(id one) {
    auto opened = store::open(members_[one].folder->path, "m" + std::to_string(one), by_hand);
    INFO((opened ? "" : opened.error().message));
    REQUIRE(opened);
    return std::move(*opened);
  }

  void begin(id one) {
    auto options = options_;
    options.self = one;
    options.seed = static_cast<unsigned>(dice());
    auto made = replication::replica::make(
        *members_[one].db, options,
        {[this, one](id to, const message<schema::MemberMessage>& text) { post(one, to, text); },
         [this, one](const committed& done) {
           for (auto& event : done.events) hear(one, event);
         },
         {},
         {},
         [this, one](replication::resync_reason why) {
           overwritten[one] += why != replication::resync_reason::STALLED;
         }});
    REQUIRE(made);
    members_[one].it = std::move(*made);
    touch(one);
  }

  /// What was told once has its number for ever.
  void hear(id one, const message<schema::Event>& event) {
    event.read([&](schema::Event::Reader e) {
      bool is_new = members_[one].heard.emplace(e.getSeq(), e.getEntity()).second;
      REQUIRE(is_new);
    });
  }

  bool happens(double chance) { return std::uniform_real_distribution<>{}(dice) < chance; }

  void post(id from, id to, const message<schema::MemberMessage>& text) {
    for (int copies = happens(net.doubled) ? 2 : 1; copies > 0; --copies)
      if (!happens(net.lost)) mails_.push({now + dice() % (net.late_ms + 1), ++order_, from, to, text});
  }

  template <class Work>
  void guard(id one, Work&& work) {
    if (!members_[one].it) return;
    if (full.contains(one)) disk_faults::fail_at(full[one], ENOSPC, true);
    work(*members_[one].it);
    if (full.contains(one)) disk_faults::clear();
  }

  void step(uint64_t end) {
    uint64_t next = end;
    if (!mails_.empty()) next = std::min(next, mails_.top().at);
    for (auto& [one, m] : members_)
      if (m.it) next = std::min(next, m.it->deadline());
    now = std::max(now, next);
    std::set<id> woken;
    for (; !mails_.empty() && mails_.top().at <= now; mails_.pop()) {
      auto one = mails_.top();
      if (cut_.contains({one.from, one.to})) continue;
      guard(one.to, [&](auto& it) { it.receive(now, one.from, one.text); });
      woken.insert(one.to);
    }
    for (auto& [one, m] : members_)
      if (m.it && (woken.contains(one) || m.it->deadline() <= now)) touch(one);
  }

  replication::replica_options options_;
  std::map<id, member> members_;
  std::priority_queue<mail> mails_;
  std::set<std::pair<id, id>> cut_;
  uint64_t order_ = 0;
  int proposed_ = 0;
};

} // namespace troupe::test
