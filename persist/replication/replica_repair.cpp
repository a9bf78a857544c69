#include "persist/log_record.hpp"
#include "persist/replication/log.hpp"
#include "persist/replication/round.hpp"

#include <algorithm>

// Members that the log alone cannot bring up to date. Raft assumes that a disk keeps what it has acknowledged, which is
// not so after a database was restored from a copy.

namespace troupe::replication {
namespace {

constexpr uint64_t resync_pause_ms = 2000, stall_ms = 10'000;
constexpr uint64_t compare_delay_ms = 1000; // members that start together share one comparison
const error refused_meanwhile{fault::precondition, "The change was refused while this member was disconnected"};

proposer proposer_in(const cluster_state& state, uint64_t member) {
  for (auto& one : state.records)
    if (one.where == table::proposers && one.key == proposer_key(member)) return decode_proposer(one.value);
  return {};
}

} // namespace

// --- the leader's tables in place of this member's -------------------------------------------------------------------

void replica::replace_tables(const installation& what, uint64_t term) {
  round next{taken_};
  {
    auto records = db_.read();
    auto state = decode_state(records, what.state);
    auto& writes = next.batches.front().writes;
    writes = forget_log(records);
    writes.push_back(term_record(term, term == engine_->term() ? engine_->vote() : 0));
    writes.push_back(marker_record(what.marker));
    writes.push_back(applied_record(state.applied));
    auto own = proposer_in(state, options_.self);
    check_own_past(own); // first, because an outdated member must not emit the events of its decisions again
    // The entries with these are not coming any more.
    for (auto& one : state.own) {
      if (one.member == options_.self)
        add_decision(std::move(one), next);
      else
        next.batches.front().writes.push_back(unclaimed_record(std::move(one)));
    }
    for (uint64_t number : own.refused)
      add_decision({options_.self, number, {}, {}, {}, refused_meanwhile, own.boot}, next);
    std::move(state.records.begin(), state.records.end(), std::back_inserter(next.batches.front().writes));
    applied_ = state.applied;
  }
  auto results = db_.commit(next.batches);
  if (!results[0]) throw engine_stopped{results[0].error().message};
  taken_ = next.taken;
  next.unasked.push_back(0);
  tell_writes(next);
  for (auto& done : results)
    if (done && !done->events.empty()) untold_.push_back(*done);
  tell_events();
  for (size_t i = 1; i < results.size(); ++i) next.answers[i](std::move(results[i]));
}

void replica::install(uint64_t now, const installation& what) {
  replace_tables(what, engine_->term());
  saved();
  marker_ = what.marker;
  first_ = marker_.index + 1;
  last_ = marker_.index;
  take(now, engine_->installed(now, marker_));
}

// libraft would shut down on such a message, each time that it comes.
bool replica::contradicts_applied(schema::RaftMessage::Reader said) const {
  if (!said.isAppend() || said.getTerm() < engine_->term()) return false;
  auto differs = [&](uint64_t index, uint64_t term) {
    if (index == marker_.index) return index != 0 && term != marker_.term;
    return index >= first_ && index <= std::min(applied_, last_) && entry_at(index).term != term;
  };
  uint64_t index = said.getAppend().getPrevious();
  if (differs(index, said.getAppend().getPreviousTerm())) return true;
  for (auto entry : said.getAppend().getEntries())
    if (differs(++index, entry.getTerm())) return true;
  return false;
}

// libraft refuses entries from before its log, and the leader would then go further and further back. The leader of the
// marker's term has the marker's entry, so it can continue from there. A later leader may have been restored from a
// copy. It gets an acknowledgement only for the entries of earlier terms that it has sent, which commits nothing.
bool replica::answers_from_marker(uint64_t leader, schema::RaftMessage::Reader said) {
  if (!said.isAppend() || said.getTerm() != engine_->term()) return false;
  auto append = said.getAppend();
  if (append.getPrevious() >= std::min(marker_.index, first_) || append.getPreviousTerm() > marker_.term) return false;
  uint64_t sent = append.getPrevious();
  for (auto entry : append.getEntries()) sent += entry.getTerm() <= marker_.term ? 1 : 0;
  say(leader, raft_message::make([&](schema::RaftMessage::Builder m) {
        m.setTerm(said.getTerm());
        m.initAppended().setLast(said.getTerm() == marker_.term ? marker_.index : std::min(sent, marker_.index));
      }));
  return true;
}

void replica::watch_member(uint64_t now, uint64_t member, schema::RaftMessage::Reader said) {
  auto& peer = peers_[member];
  if (!said.isAppended() || !engine_->leads() || said.getTerm() != engine_->term() || peer.boot == 0) return;
  if (peer.applied >= applied_) peer.progressed_at = now;
  if (peer.applied > last_)
    send_resync(now, member, resync_reason::DIFFERS);
  else if (said.getAppended().getRejected() != 0 && said.getAppended().getLast() < engine_->matched(member))
    send_resync(now, member, resync_reason::LOST_ENTRIES);
  else if (peer.applied > 0 && now >= peer.progressed_at + stall_ms)
    send_resync(now, member, resync_reason::STALLED);
}

// libraft never goes back behind an entry that a member has acknowledged, so the member is brought forward instead.
void replica::send_resync(uint64_t now, uint64_t to, resync_reason why) {
  auto& peer = peers_[to];
  if (led_term_ != engine_->term() || applied_ < decides_from_ || now < peer.resync_after) return;
  peer.resync_after = now + resync_pause_ms;
  peer.progressed_at = now;
  auto [members, members_index] = engine_->agreed_members();
  log_marker marker{applied_, engine_->term(), std::move(members), members_index};
  auto records = db_.read();
  out_.send(to, write_message([&](schema::MemberMessage::Builder m) {
              auto resync = m.initResync();
              resync.setReason(why);
              resync.setAcknowledged(engine_->matched(to));
              resync.setTerm(engine_->term());
              write_marker(marker, resync.initMarker());
              resync.setState(to_data(encode_state(records, applied_, own_parts(records, first_, applied_ + 1))));
            }));
  compare_soon(now);
}

void replica::take_resync(uint64_t now, schema::Resync::Reader what) {
  auto marker = read_marker(what.getMarker());
  auto why = what.getReason();
  if (what.getTerm() < engine_->term()) return;
  if (why == resync_reason::LOST_ENTRIES && last_ >= what.getAcknowledged()) return; // it has refused a late message
  // The entries after it may be acknowledged, and must stay.
  bool has_entry = marker.index <= applied_ || (marker.index <= last_ && entry_at(marker.index).term == marker.term);
  if (has_entry && why != resync_reason::DIFFERS) return;
  if (out_.resyncs) out_.resyncs(why);
  was_outdated_ = was_outdated_ || why == resync_reason::LOST_ENTRIES;
  replace_tables({marker, to_string(what.getState())}, what.getTerm());
  stop(now, "The leader has sent its whole database");
  retry_at_ = now;
}

// --- runs that this database has forgotten ---------------------------------------------------------------------------

void replica::tell_outdated(uint64_t to, uint64_t boot, uint64_t run) {
  if (boot == 0) return;
  out_.send(to, write_message([&](schema::MemberMessage::Builder m) {
              m.initOutdated().setBoot(boot);
              m.getOutdated().setRun(run);
            }));
}

// It has told the leader that it had more on disk than it had at its start.
void replica::check_own_past(const proposer& known) {
  was_outdated_ = was_outdated_ || (!is_current() && known.settled > first_taken_);
}

void replica::skip_forgotten_runs() {
  uint64_t run = std::exchange(forgotten_run_, 0) + 1;
  order_ = std::max(order_, first_number(run));
  if (run <= run_ || is_current()) return;
  batch begins{{}, {run_record(run)}, {}};
  if (auto done = std::move(db_.commit({&begins, 1}).front()); !done) throw engine_stopped{done.error().message};
  run_ = run;
  was_outdated_ = true;
  mine_.renumber(run);
}

// --- comparison of the tables ----------------------------------------------------------------------------------------

void replica::compare_soon(uint64_t now) {
  compare_at_ = compare_at_ <= now ? now + compare_delay_ms : std::min(compare_at_, now + compare_delay_ms);
}

void replica::begin_comparison(uint64_t now) {
  compare_at_ = now + options_.compare_ms;
  if (engine_->members().size() == 1) return;
  for (auto& [id, peer] : peers_) peer.hashes.reset();
  take(now, engine_->submit(now, comparison_entry()));
  compared_index_ = last_;
}

void replica::report_hashes(uint64_t now) {
  uint64_t leader = engine_->leader();
  if (leader == 0 || (leader != options_.self && peers_[leader].boot == 0)) return;
  auto hashes = hash_tables(db_.read(), applied_);
  if (leader == options_.self) return take_hashes(now, leader, hashes);
  out_.send(leader, write_message([&](schema::MemberMessage::Builder m) {
              hashes.read([&](schema::TableHashes::Reader all) { m.setHashes(all); });
            }));
}

bool replica::is_of_majority(const table_hashes& hashes) const {
  int margin = 0;
  for (auto& member : engine_->members()) {
    auto peer = peers_.find(member.id);
    bool agrees = peer != peers_.end() && peer->second.hashes && peer->second.hashes->bytes() == hashes.bytes();
    if (member.as == duty::voter) margin += agrees ? 1 : -1;
  }
  return margin > 0;
}

// The tables of a majority of the voters count, so that a damaged leader does not overwrite sound members.
void replica::take_hashes(uint64_t now, uint64_t from, const table_hashes& hashes) {
  if (!engine_->leads() || hashes.read([](auto all) { return all.getIndex(); }) != compared_index_) return;
  peers_[from].hashes = hashes;
  auto own = peers_[options_.self].hashes;
  if (!own) return;
  for (auto& [id, peer] : peers_) {
    if (!peer.hashes) continue;
    peer.differing = differing_tables(*own, *peer.hashes);
    if (peer.differing.empty()) continue;
    if (is_of_majority(*own)) {
      send_resync(now, id, resync_reason::DIFFERS);
    } else if (is_of_majority(*peer.hashes)) {
      if (auto handed = engine_->hand_over(now, id)) return take(now, std::move(*handed));
    }
  }
}

} // namespace troupe::replication
