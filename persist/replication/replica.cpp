#include "persist/replication/replica.hpp"

#include "persist/log_record.hpp"
#include "persist/replication/log.hpp"
#include "persist/replication/round.hpp"
#include "persist/tables.hpp"

#include <algorithm>
#include <kj/exception.h>

namespace troupe::replication {
namespace {

constexpr size_t entry_bytes = 256 << 10; // proposals beyond that wait for the next entry
constexpr uint64_t entries_at_once = 512; // to be applied by one write
constexpr uint64_t disk_pause_ms = 1000;
constexpr uint64_t sync_after_ms = 5; // what needs no write of its own: another one may come meanwhile

using record = ::troupe::write;

std::string name_of(const record& what) { return std::string{row_of(what.where).name} + '/' + what.key; }

template <class Schema>
message<Schema> copy_of_part(typename Schema::Reader part) {
  capnp::MallocMessageBuilder copy;
  copy.setRoot(part);
  return message<Schema>::of(copy);
}

/// Of the exception being handled. kj's: what was read is damaged, or of a release that says more.
std::string reason() {
  try {
    throw;
  } catch (const kj::Exception& e) {
    return std::string{"The cluster's log cannot be read: "} + e.getDescription().cStr();
  } catch (const std::exception& e) {
    return e.what();
  }
}

} // namespace

// --- beginning -------------------------------------------------------------------------------------------------------

outcome<std::unique_ptr<replica>> replica::make(store& db, replica_options options, ways_out out) {
  uint64_t run = read_run(db.read()) + 1;
  batch begins{{}, {run_record(run)}, {}};
  if (auto done = std::move(db.commit({&begins, 1}).front()); !done) return tl::unexpected{done.error()};
  return std::unique_ptr<replica>{new replica{db, options, std::move(out), run}};
}

replica::replica(store& db, replica_options options, ways_out out, uint64_t run)
    : db_{db}, options_{options}, out_{std::move(out)}, run_{run}, boot_{uint64_t{options.seed} + 1},
      first_taken_{read_taken(db.read())}, mine_{db, run, boot_}, order_{first_number(run)} {}

void replica::begin(uint64_t now) {
  auto records = db_.read();
  auto kept = read_log(records);
  marker_ = kept.marker.value_or(log_marker{});
  applied_ = read_applied(records);
  taken_ = read_taken(records);
  first_ = kept.first;
  last_ = kept.first + kept.entries.size() - 1;
  engine::reader reader{
      [this](uint64_t index) { return entry_at(index); },
      [this] {
        return installation{
            marker_, encode_state(db_.read(), applied_, own_parts(db_.read(), first_, std::min(applied_, last_) + 1))};
      },
  };
  engine_ = std::make_unique<engine>(options_.self, options_.seed + static_cast<unsigned>(run_), reader, options_.pace);
  take(now, engine_->start(now, kept));
  tell_applied_changes(now, kept.first, kept.entries);
}

/// What was not on disk has not happened here. What was said has: it is as after a crash.
void replica::stop(uint64_t now, const std::string& why) {
  trouble_ = why;
  engine_.reset();
  decider_.reset();
  unsaved_.clear();
  log_writes_.clear();
  after_disk_.clear();
  inbox_.clear();
  told_.clear();
  promises_ = false;
  asked_ = {};
  led_term_ = 0;
  retry_at_ = now + disk_pause_ms;
}

// --- what comes and goes ---------------------------------------------------------------------------------------------

void replica::receive(uint64_t now, uint64_t from, const message<schema::MemberMessage>& what) {
  if (!engine_) return;
  try {
    what.read([&](schema::MemberMessage::Reader text) {
      if (text.isOutdated() && text.getOutdated().getBoot() == boot_)
        forgotten_run_ = std::max(forgotten_run_, text.getOutdated().getRun());
      // One that comes twice, or late, counts as lost: libraft takes an old refusal for a new one.
      auto& peer = peers_[from];
      bool is_other_boot = text.getBoot() != peer.boot;
      if (text.getOrder() <= peer.order) {
        if (is_other_boot) tell_outdated(from, text.getBoot(), run_of(peer.order));
        return;
      }
      if (is_other_boot) {
        compare_soon(now);
        peer.resync_after = 0; // the last resynchronization was for another database
      }
      bool was_away = now - std::exchange(peer.heard_at, now) > options_.pace.election_ms; // it had nothing to apply
      if (is_other_boot || was_away || text.getApplied() != peer.applied) peer.progressed_at = now;
      peer.order = text.getOrder();
      peer.boot = text.getBoot();
      peer.applied = text.getApplied();
      if (text.isPropose() && engine_->leads()) inbox_.push_back({from, what});
      if (text.isResync()) return take_resync(now, text.getResync());
      if (text.isHashes()) return take_hashes(now, from, copy_of_part<schema::TableHashes>(text.getHashes()));
      if (text.isDiverged() && engine_->leads()) return send_resync(now, from, resync_reason::DIFFERS);
      if (!text.isRaft() || answers_from_marker(from, text.getRaft())) return;
      if (peer.boot != 0 && contradicts_applied(text.getRaft()))
        return out_.send(from, write_message([](schema::MemberMessage::Builder m) { m.setDiverged(); }));
      take(now, engine_->receive(now, from, copy_of_part<schema::RaftMessage>(text.getRaft())));
      watch_member(now, from, text.getRaft());
    });
  } catch (...) {
    stop(now, reason());
  }
}

message<schema::MemberMessage> replica::write_message(const std::function<void(schema::MemberMessage::Builder)>& fill) {
  return message<schema::MemberMessage>::make([&](schema::MemberMessage::Builder m) {
    m.setOrder(++order_);
    m.setBoot(boot_);
    m.setApplied(applied_);
    if (options_.wall_clock) m.setTime(options_.wall_clock());
    fill(m);
  });
}

void replica::say(uint64_t to, const raft_message& what) {
  what.read([&](schema::RaftMessage::Reader text) {
    if (text.isAppend()) {
      auto append = text.getAppend();
      uint64_t knows = std::min(append.getCommit(), append.getPrevious() + append.getEntries().size());
      auto& told = told_[to];
      told = std::max(told, knows);
    }
    out_.send(to, write_message([&](schema::MemberMessage::Builder m) { m.setRaft(text); }));
  });
}

/// Entries that are in the tables already, after a restart or from a leader's state, are not applied again; but the
/// engine has to know that the members in them are agreed upon.
void replica::tell_applied_changes(uint64_t now, uint64_t first, const std::vector<log_entry>& entries) {
  for (size_t i = 0; i < entries.size() && first + i <= applied_; ++i)
    if (entries[i].kind == entry_kind::CHANGE) take(now, engine_->changed(now, first + i, entries[i].bytes));
}

void replica::take(uint64_t now, effects done) {
  if (done.promises) {
    promises_ = true;
    log_writes_.push_back(term_record(engine_->term(), engine_->vote()));
  }
  for (size_t i = 0; i < done.entries.size(); ++i) {
    log_writes_.push_back(entry_record(done.first + i, done.entries[i]));
    unsaved_.insert_or_assign(done.first + i, done.entries[i]);
  }
  if (!done.entries.empty()) {
    uint64_t last = done.first + done.entries.size() - 1;
    for (uint64_t index = last + 1; index <= last_; ++index) {
      log_writes_.push_back(no_entry(index));
      unsaved_.erase(index);
    }
    last_ = last;
  }
  for (auto& [to, what] : done.said) {
    if (promises_)
      after_disk_.emplace_back(to, std::move(what));
    else
      say(to, what);
  }
  if (done.install) install(now, *done.install);
  tell_applied_changes(now, done.first, done.entries);
}

log_entry replica::entry_at(uint64_t index) const {
  auto found = unsaved_.find(index);
  return found != unsaved_.end() ? found->second : read_entry(db_.read(), index);
}

/// The leader hears of all proposals without an answer when it is a new one, and now and then in case one was lost.
void replica::ask(uint64_t now) {
  uint64_t leader = engine_->leader();
  if (leader == 0) return;
  std::pair whom{leader, engine_->term()};
  bool again = whom != asked_ || (mine_.open() > 0 && now >= asked_at_ + options_.repeat_ms);
  auto proposals = mine_.to_send(again);
  if (again || (!proposals.empty() && proposals.size() == mine_.open()))
    asked_at_ = now; // all unanswered proposals have just been sent again
  for (auto& proposal : proposals) {
    auto text = write_message(
        [&](schema::MemberMessage::Builder m) { proposal.read([&](schema::Proposal::Reader p) { m.setPropose(p); }); });
    if (leader == options_.self)
      inbox_.push_back({leader, std::move(text)});
    else
      out_.send(leader, std::move(text));
  }
  asked_ = whom;
}

void replica::decide(uint64_t now) {
  if (!engine_->leads()) {
    decider_.reset();
    inbox_.clear();
    led_term_ = 0;
    return;
  }
  if (std::exchange(led_term_, engine_->term()) != engine_->term()) {
    decider_.reset();
    told_.clear();
    // An entry of its own term shows what earlier leaders have left that is agreed upon.
    take(now, engine_->submit(now, encode_decisions({})));
    decides_from_ = last_;
    for (auto& [id, peer] : peers_) peer = {peer.order, peer.boot, peer.applied, {}, now};
    compare_soon(now);
  }
  if (applied_ < decides_from_) return;
  if (now >= compare_at_) begin_comparison(now);
  if (inbox_.empty()) return;
  if (!decider_) decider_.emplace(db_, options_.rules);
  std::vector<decision> decisions;
  for (size_t bytes = 0; !inbox_.empty() && bytes < entry_bytes; inbox_.pop_front()) {
    auto& [member, text] = inbox_.front();
    bytes += text.bytes().size();
    auto one = text.read([&, from = member](schema::MemberMessage::Reader m) -> std::optional<decision> {
      uint64_t run = decider_->forgotten_run(from, m.getPropose());
      if (run == 0) return decider_->decide(from, m.getPropose(), last_ + 1);
      if (from != options_.self) tell_outdated(from, m.getBoot(), run);
      if (from == options_.self && run >= run_) forgotten_run_ = std::max(forgotten_run_, run);
      return std::nullopt;
    });
    if (one) decisions.push_back(std::move(*one));
  }
  decider_->applied(applied_);
  if (!decisions.empty()) take(now, engine_->submit(now, encode_decisions(decisions)));
}

/// Followers hear of what is agreed upon at once, not with the next heartbeat.
void replica::tell_commits() {
  if (!engine_ || !engine_->leads()) return;
  for (auto& member : engine_->members()) {
    if (member.id == options_.self || member.as == duty::spare) continue;
    uint64_t knows = std::min(engine_->matched(member.id), engine_->committed());
    if (knows <= marker_.index || told_[member.id] >= knows) continue;
    say(member.id, raft_message::make([&](schema::RaftMessage::Builder m) {
          m.setTerm(engine_->term());
          auto append = m.initAppend();
          append.setPrevious(knows);
          append.setPreviousTerm(knows >= decides_from_ ? engine_->term() : entry_at(knows).term);
          append.setCommit(engine_->committed());
        }));
  }
}

// --- one write for everything ----------------------------------------------------------------------------------------

void replica::settle(uint64_t now) {
  try {
    if (!engine_ && now >= retry_at_) begin(now);
    if (engine_ && now >= engine_->deadline()) take(now, engine_->wake(now));
    for (;;) {
      skip_forgotten_runs();
      auto own = mine_.sort();
      std::move(own.begin(), own.end(), std::back_inserter(own_));
      if (engine_) {
        ask(now);
        decide(now);
      }
      if (!write(now)) break;
    }
    if (sync_at_ != 0 && now >= sync_at_) {
      if (auto done = db_.sync(); !done) throw engine_stopped{done.error().message};
      tell_events();
    }
    tell_commits();
  } catch (...) {
    stop(now, reason());
  }
}

uint64_t replica::deadline() const {
  if (!engine_) return retry_at_;
  uint64_t next = engine_->deadline();
  if (sync_at_ != 0) next = std::min(next, sync_at_);
  return mine_.open() == 0 || engine_->leader() == 0 ? next : std::min(next, asked_at_ + options_.repeat_ms);
}

bool replica::write(uint64_t now) {
  round next{taken_};
  if (engine_) {
    add_trim(next);
    add_applied(next);
    auto& log = next.batches.front().writes;
    log.insert(log.begin(), log_writes_.begin(), log_writes_.end());
  }
  bool has_log = !next.batches.front().writes.empty();
  auto own = std::exchange(own_, {});
  size_t first_own = next.batches.size();
  for (auto& change : own) next.add(std::move(change.what), std::move(change.then));
  if (!has_log && own.empty()) return false;
  // Decisions can be made again from the log, which has them.
  bool later = own.empty() && log_writes_.empty();
  auto results = later ? db_.commit_later(next.batches) : db_.commit(next.batches);
  if (results[0]) {
    taken_ = next.taken;
    tell_writes(next);
  }
  for (auto& done : results)
    if (done && !done->events.empty()) untold_.push_back(*done);
  if (!is_current())
    for (size_t i = first_own; i < results.size(); ++i)
      if (results[i])
        for (auto& one : next.batches[i].writes) touched_.insert(name_of(one));
  if (!later && results[0])
    tell_events();
  else if (sync_at_ == 0)
    sync_at_ = now + sync_after_ms;
  for (size_t i = 1; i < results.size(); ++i)
    if (next.answers[i] && (results[0] || i >= first_own)) next.answers[i](std::move(results[i]));
  if (!results[0]) throw engine_stopped{results[0].error().message};
  if (engine_ && has_log) finish(now, next);
  return true;
}

void replica::tell_writes(const round& done) {
  if (out_.stored)
    for (const auto& one : done.batches) out_.stored(one.writes);
  if (!out_.wrote) return;
  for (size_t at : done.unasked) out_.wrote(done.batches[at].writes);
}

/// All that has been committed is on disk.
void replica::tell_events() {
  sync_at_ = 0;
  mine_.on_disk(taken_);
  for (auto& one : std::exchange(untold_, {})) out_.tell(one);
}

/// Everything up to the last applied entry is in the tables, so most of what is before it can go.
void replica::add_trim(round& to) {
  bool is_saved = unsaved_.empty() || unsaved_.begin()->first > applied_;
  if (applied_ < marker_.index + options_.trim_after || applied_ > last_ || !is_saved) return;
  auto [members, members_index] = engine_->agreed_members();
  to.marker = log_marker{applied_, entry_at(applied_).term, std::move(members), members_index};
  auto& writes = to.batches.front().writes;
  writes = trim_log(db_.read(), first_, applied_ + 1 - std::min<uint64_t>(options_.trailing, applied_));
  writes.push_back(marker_record(*to.marker));
}

void replica::add_applied(round& to) {
  static const std::string comparison = comparison_entry();
  uint64_t end = std::min(engine_->committed(), applied_ + entries_at_once);
  for (uint64_t index = applied_ + 1; index <= end && !to.compares; ++index) {
    auto entry = entry_at(index);
    if (entry.kind == entry_kind::COMMAND) {
      for (auto& one : decode_decisions(entry.bytes)) add_decision(std::move(one), to);
      to.compares = entry.bytes == comparison;
    } else if (entry.kind == entry_kind::CHANGE) {
      to.members.emplace_back(index, std::move(entry.bytes));
    }
    to.applied = index;
  }
  if (to.applied != 0) to.batches.front().writes.push_back(applied_record(to.applied));
}

bool replica::is_of_this_run(const decision& one) const {
  return one.member == options_.self && run_of(one.number) == run_ && (one.boot == 0 || one.boot == boot_);
}

void replica::add_decision(decision one, round& to) {
  if (out_.applies && one.member != options_.self && !one.refused) out_.applies(one);
  batch what{{}, std::move(one.writes), {}};
  bool is_asked = is_of_this_run(one);
  if (!is_asked) to.unasked.push_back(to.batches.size());
  if (one.member != options_.self) return to.add(std::move(what), nullptr);
  if (!is_asked && run_of(one.number) >= run_) forgotten_run_ = std::max(forgotten_run_, run_of(one.number));
  if (!what.writes.empty()) check_own_past(decode_proposer(what.writes.back().value));
  bool is_new = one.number > std::exchange(to.taken, std::max(to.taken, one.number));
  if (is_new) what.writes.push_back(taken_record(one.number));
  if (!one.refused && is_new) {
    auto own = decode_own(one.own);
    // Of an earlier run: what this one has written since is newer.
    if (!is_asked) std::erase_if(own.writes, [&](auto& w) { return touched_.contains(name_of(w)); });
    what.writes.insert(what.writes.end(), own.writes.begin(), own.writes.end());
    // The member has emitted them before it was restored from a copy, and the others have them under other numbers.
    if (is_asked || (!was_outdated_ && forgotten_run_ == 0)) {
      what.events = std::move(own.events);
      what.events.insert(what.events.end(), one.events.begin(), one.events.end());
    }
  }
  to.add(std::move(what), [this, is_asked, number = one.number, refused = one.refused](outcome<committed> done) {
    auto then = is_asked ? mine_.settle(number) : nullptr;
    if (is_current()) touched_.clear();
    if (refused) done = tl::unexpected{*refused};
    if (then) then(std::move(done));
  });
}

/// All of the log is on disk, and what was promised can be said.
void replica::saved() {
  log_writes_.clear();
  unsaved_.clear();
  promises_ = false;
  for (auto& [to, what] : std::exchange(after_disk_, {})) say(to, what);
}

void replica::finish(uint64_t now, round& done) {
  bool appended = !unsaved_.empty();
  saved();
  if (done.applied != 0) applied_ = done.applied;
  if (decider_) decider_->applied(applied_);
  if (done.marker) {
    marker_ = *done.marker;
    first_ = std::max(first_, marker_.index + 1 - std::min<uint64_t>(options_.trailing, marker_.index));
    take(now, engine_->trimmed(now, marker_, options_.trailing));
  }
  for (auto& [index, members] : done.members) take(now, engine_->changed(now, index, members));
  if (appended) take(now, engine_->persisted(now, last_));
  if (done.compares) report_hashes(now);
}

// --- members ---------------------------------------------------------------------------------------------------------

std::vector<server> replica::members() const { return engine_ ? engine_->members() : std::vector<server>{}; }

template <class Step>
outcome<void> replica::lead(uint64_t now, Step&& step) {
  if (!engine_) return fail(fault::backend_failed, "The cluster's log cannot be written here at the moment");
  try {
    auto done = step();
    if (!done) return tl::unexpected{done.error()};
    take(now, std::move(*done));
    return {};
  } catch (...) {
    stop(now, reason());
    return fail(fault::backend_failed, trouble_);
  }
}

outcome<void> replica::set_member(uint64_t now, server one) {
  return change_members(now, [&](std::vector<server>& all) {
    auto found = std::find_if(all.begin(), all.end(), [&](auto& each) { return each.id == one.id; });
    found == all.end() ? all.push_back(one) : void(found->as = one.as);
  });
}

outcome<void> replica::remove_member(uint64_t now, uint64_t id) {
  return change_members(
      now, [&](std::vector<server>& all) { std::erase_if(all, [&](auto& each) { return each.id == id; }); });
}

/// In the order of before: libraft counts by places in the list.
template <class Change>
outcome<void> replica::change_members(uint64_t now, Change&& change) {
  return lead(now, [&]() -> outcome<effects> {
    if (led_term_ != engine_->term() || applied_ < decides_from_)
      return fail(fault::busy, "The leader of the cluster is not ready yet");
    auto all = engine_->members();
    change(all);
    if (all == engine_->members()) return effects{};
    return engine_->change(now, all);
  });
}

outcome<void> replica::hand_over(uint64_t now, uint64_t to) {
  return lead(now, [&] { return engine_->hand_over(now, to); });
}

} // namespace troupe::replication
