#include "persist/replication/engine.hpp"

#include "persist/log_record.hpp"
#include "persist/replication/log.hpp"

#include <algorithm>
#include <utility>

// libraft's header defines types inside sizeof, which C++ forbids, and does not say that it is C.
#define static_assert(...)
extern "C" {
#include <raft.h>
}
#undef static_assert

// Who owns what is in no manual of the library: an entry's bytes lie in its batch, which is ours again when the step
// hands the entries back, and the library's if it does not. Lists of members in an event become the library's. Arrays
// of entries stay ours.
static_assert(RAFT_VERSION_NUMBER == 2201,
              "check the memory ownership and the workarounds in this file against the new libraft version");

namespace troupe::replication {
namespace {

constexpr uint64_t lag_max = 64; // entries that a new voter may be behind: nothing is decided until it has them

[[noreturn]] void stop(const char* doing, int code) {
  throw engine_stopped{std::string{"libraft cannot "} + doing + ": " + raft_strerror(code)};
}

void must(const char* doing, int code) {
  if (code != 0) stop(doing, code);
}

template <class Type>
Type* allocate(size_t count) {
  auto* memory = static_cast<Type*>(raft_malloc(std::max<size_t>(count, 1) * sizeof(Type)));
  if (memory == nullptr) stop("continue", RAFT_NOMEM);
  return memory;
}

raft_configuration load_members(const std::string& encoded) {
  raft_buffer buffer{const_cast<char*>(encoded.data()), encoded.size()};
  raft_configuration out;
  raft_configuration_init(&out);
  must("read a list of members", raft_configuration_decode(&buffer, &out));
  return out;
}

std::string save_members(const raft_configuration& members) {
  raft_buffer buffer{};
  must("write a list of members", raft_configuration_encode(&members, &buffer));
  std::string out{static_cast<char*>(buffer.base), buffer.len};
  raft_free(buffer.base);
  return out;
}

std::vector<server> list(const raft_configuration& members) {
  constexpr duty duties[] = {duty::standby, duty::voter, duty::spare}; // as the library numbers them
  std::vector<server> out;
  for (unsigned i = 0; i < members.n; ++i) out.push_back({members.servers[i].id, duties[members.servers[i].role]});
  return out;
}

raft_snapshot_metadata to_metadata(const log_marker& marker) {
  return {marker.index, marker.term, load_members(marker.members), marker.members_index};
}

/// Entries as the library takes them: their bytes in one batch.
std::vector<raft_entry> to_library(const std::vector<log_entry>& entries) {
  size_t size = 0;
  for (auto& one : entries) size += one.bytes.size();
  char* batch = allocate<char>(size);
  std::vector<raft_entry> out;
  for (char* at = batch; auto& one : entries) {
    std::copy(one.bytes.begin(), one.bytes.end(), at);
    auto type = static_cast<raft_entry_type>(RAFT_COMMAND + static_cast<int>(one.kind));
    out.push_back({one.term, type, {at, one.bytes.size()}, batch});
    at += one.bytes.size();
  }
  return out;
}

log_entry from_library(const raft_entry& entry) {
  return {entry.term,
          static_cast<entry_kind>(entry.type - RAFT_COMMAND),
          {static_cast<const char*>(entry.buf.base), entry.buf.len}};
}

// In its own reply, libraft 0.22.1 leaves the last index uninitialized.
raft_message refusal_of_old_leader(uint64_t term, uint64_t rejected) {
  return raft_message::make([&](schema::RaftMessage::Builder to) {
    to.setTerm(term);
    to.initAppended().setRejected(rejected);
  });
}

} // namespace

/// The library lets nobody vote who believes to have no vote, or to have a leader, however long ago that was heard of.
/// But who asks may know of newer members, and need exactly this vote. Whether it counts is up to who asks.
class willing_voter {
public:
  willing_voter(raft& it, uint64_t now) {
    bool has_silent_leader = it.state == RAFT_FOLLOWER && now >= it.election_timer_start + it.election_timeout;
    if (has_silent_leader) it.follower_state.current_leader.id = 0;
    auto* end = it.configuration.servers + it.configuration.n;
    auto* self = std::find_if(it.configuration.servers, end, [&](auto& one) { return one.id == it.id; });
    if (self != end) role_ = &self->role, before_ = std::exchange(*role_, RAFT_VOTER);
  }
  ~willing_voter() {
    if (role_ != nullptr) *role_ = before_;
  }
  willing_voter(const willing_voter&) = delete;

private:
  int* role_ = nullptr;
  int before_ = 0;
};

struct engine::library {
  raft it{};
  reader from;
  timing pace;
  uint64_t woken = 0;

  effects step(uint64_t now, raft_event& event) {
    raft_update update{};
    event.time = now;
    bool followed = it.state == RAFT_FOLLOWER;
    must("continue", raft_step(&it, &event, &update));
    effects out;
    out.promises = (update.flags & ((RAFT_UPDATE_CURRENT_TERM) | (RAFT_UPDATE_VOTED_FOR))) != 0;
    // The only voter elects itself in the term that another one, or itself before a restart, may have led already.
    if (followed && it.state == RAFT_LEADER) {
      ++it.current_term;
      it.voted_for = it.id;
      out.promises = true;
      update.messages.n = 0; // of the old term
    }
    if ((update.flags & (RAFT_UPDATE_ENTRIES)) != 0) {
      out.first = update.entries.index;
      for (unsigned i = 0; i < update.entries.n; ++i) {
        out.entries.push_back(from_library(update.entries.batch[i]));
        // A follower takes the first entry of a message for the one that changes the members.
        if (out.entries.back().kind == entry_kind::CHANGE) it.configuration_uncommitted_index = out.first + i;
      }
      raft_free(update.entries.batch[0].batch);
    }
    if ((update.flags & (RAFT_UPDATE_SNAPSHOT)) != 0) {
      auto& found = update.snapshot.metadata;
      out.install.emplace();
      out.install->marker = {found.index, found.term, save_members(found.configuration), found.configuration_index};
      raft_configuration_close(&found.configuration);
      raft_free(update.snapshot.chunk.base);
    }
    if ((update.flags & (RAFT_UPDATE_MESSAGES)) != 0)
      for (unsigned i = 0; i < update.messages.n; ++i)
        if (auto& what = update.messages.batch[i]; !is_too_early(what))
          out.said.emplace_back(what.server_id, write(what, out));
    return out;
  }

  /// A member that knows that it loses its vote neither votes nor stands for election. Until the others have agreed on
  /// it they may need that vote, so it hears of it last.
  bool is_too_early(const struct ::raft_message& what) const {
    uint64_t change = it.configuration_uncommitted_index;
    if (what.type != RAFT_APPEND_ENTRIES || change == 0) return false;
    auto& append = what.append_entries;
    if (append.prev_log_index + append.n_entries < change || append.prev_log_index >= change) return false;
    auto is_voter = [&](const raft_configuration& in) {
      return std::any_of(in.servers, in.servers + in.n,
                         [&](auto& s) { return s.id == what.server_id && s.role == RAFT_VOTER; });
    };
    return is_voter(it.configuration_committed) && !is_voter(it.configuration);
  }

  raft_message write(const struct ::raft_message& what, const effects& step) {
    return raft_message::make([&](schema::RaftMessage::Builder to) {
      switch (what.type) {
        case RAFT_APPEND_ENTRIES:
          return write_append(what.append_entries, step, to);
        case RAFT_APPEND_ENTRIES_RESULT: {
          to.setTerm(what.append_entries_result.term);
          auto answer = to.initAppended();
          answer.setRejected(what.append_entries_result.rejected);
          return answer.setLast(what.append_entries_result.last_log_index);
        }
        case RAFT_REQUEST_VOTE: {
          to.setTerm(what.request_vote.term);
          auto ask = to.initAskVote();
          ask.setLastIndex(what.request_vote.last_log_index);
          ask.setLastTerm(what.request_vote.last_log_term);
          ask.setDisrupt(what.request_vote.disrupt_leader);
          return ask.setPreliminary(what.request_vote.pre_vote);
        }
        case RAFT_REQUEST_VOTE_RESULT: {
          // Who stands for election in an old term is not told the new one by the library, and would ask for ever.
          bool refused = what.request_vote_result.pre_vote && !what.request_vote_result.vote_granted;
          to.setTerm(std::max(what.request_vote_result.term, refused ? it.current_term : 0));
          auto vote = to.initVote();
          vote.setGranted(what.request_vote_result.vote_granted);
          return vote.setPreliminary(what.request_vote_result.pre_vote);
        }
        case RAFT_INSTALL_SNAPSHOT: {
          auto whole = from.state();
          to.setTerm(what.install_snapshot.term);
          auto install = to.initInstall();
          write_marker(whole.marker, install.initMarker());
          return install.setState(to_data(whole.state));
        }
        case RAFT_TIMEOUT_NOW: {
          to.setTerm(what.timeout_now.term);
          auto elect = to.initElectNow();
          elect.setLastIndex(what.timeout_now.last_log_index);
          return elect.setLastTerm(what.timeout_now.last_log_term);
        }
      }
    });
  }

  void write_append(const raft_append_entries& what, const effects& step, schema::RaftMessage::Builder to) {
    to.setTerm(what.term);
    auto append = to.initAppend();
    append.setPrevious(what.prev_log_index);
    append.setPreviousTerm(what.prev_log_term);
    append.setCommit(what.leader_commit);
    auto entries = append.initEntries(what.n_entries);
    for (unsigned i = 0; i < what.n_entries; ++i) {
      uint64_t index = what.prev_log_index + 1 + i;
      bool is_new = !step.entries.empty() && index >= step.first;
      write_entry(is_new ? step.entries.at(index - step.first) : from.entry(index), entries[i]);
    }
  }

  /// The event points into `address`, `into` and `entries`: they have to outlive it.
  raft_event read(uint64_t sender, const std::string& address, schema::RaftMessage::Reader what,
                  struct ::raft_message& into, std::vector<raft_entry>& entries) {
    into.server_id = sender;
    into.server_address = address.c_str();
    switch (what.which()) {
      case schema::RaftMessage::APPEND: {
        auto append = what.getAppend();
        std::vector<log_entry> all;
        for (auto one : append.getEntries()) all.push_back(read_entry(one));
        if (!all.empty()) entries = to_library(all);
        into.type = RAFT_APPEND_ENTRIES;
        into.append_entries = {0,
                               what.getTerm(),
                               append.getPrevious(),
                               append.getPreviousTerm(),
                               append.getCommit(),
                               entries.data(),
                               static_cast<unsigned>(entries.size())};
        break;
      }
      case schema::RaftMessage::APPENDED:
        into.type = RAFT_APPEND_ENTRIES_RESULT;
        into.append_entries_result = {2, what.getTerm(), what.getAppended().getRejected(),
                                      what.getAppended().getLast()};
        break;
      case schema::RaftMessage::ASK_VOTE: {
        auto ask = what.getAskVote();
        into.type = RAFT_REQUEST_VOTE;
        into.request_vote = {
            2, what.getTerm(), sender, ask.getLastIndex(), ask.getLastTerm(), ask.getDisrupt(), ask.getPreliminary()};
        break;
      }
      case schema::RaftMessage::VOTE:
        into.type = RAFT_REQUEST_VOTE_RESULT;
        into.request_vote_result = {2, what.getTerm(), what.getVote().getGranted(), what.getVote().getPreliminary()};
        break;
      case schema::RaftMessage::INSTALL: {
        auto marker = read_marker(what.getInstall().getMarker());
        into.type = RAFT_INSTALL_SNAPSHOT; // the state itself need not pass through the library
        into.install_snapshot = {0,
                                 what.getTerm(),
                                 marker.index,
                                 marker.term,
                                 load_members(marker.members),
                                 marker.members_index,
                                 {allocate<char>(1), 1}};
        break;
      }
      case schema::RaftMessage::ELECT_NOW:
        into.type = RAFT_TIMEOUT_NOW;
        into.timeout_now = {0, what.getTerm(), what.getElectNow().getLastIndex(), what.getElectNow().getLastTerm()};
        break;
    }
    raft_event event{};
    event.type = RAFT_RECEIVE;
    event.receive.message = &into;
    return event;
  }
};

engine::engine(uint64_t self, unsigned seed, reader from, timing pace) : library_{std::make_unique<library>()} {
  library_->from = std::move(from);
  library_->pace = pace;
  raft& it = library_->it;
  must("begin", raft_init(&it, nullptr, nullptr, self, std::to_string(self).c_str()));
  raft_seed(&it, seed);
  raft_set_pre_vote(&it, true);
  raft_set_heartbeat_timeout(&it, pace.heartbeat_ms);
  raft_set_election_timeout(&it, pace.election_ms);
}

engine::~engine() { raft_close(&library_->it, nullptr); }

effects engine::start(uint64_t now, const kept_log& kept) {
  std::vector<raft_entry> entries;
  if (!kept.entries.empty()) entries = to_library(kept.entries);
  raft_snapshot_metadata metadata{};
  if (kept.marker) metadata = to_metadata(*kept.marker);
  raft_event event{};
  event.type = RAFT_START;
  event.start = {kept.term,  kept.vote,      kept.marker ? &metadata : nullptr,
                 kept.first, entries.data(), static_cast<unsigned>(entries.size())};
  auto out = library_->step(now, event);
  if (!entries.empty()) raft_free(entries[0].batch);
  return out;
}

effects engine::receive(uint64_t now, uint64_t from, const raft_message& what) {
  return what.read([&](schema::RaftMessage::Reader message) {
    struct ::raft_message into {};
    std::vector<raft_entry> entries;
    std::string address = std::to_string(from);
    auto event = library_->read(from, address, message, into, entries);
    std::optional<willing_voter> voter;
    if (message.isAskVote()) voter.emplace(library_->it, now);
    auto out = library_->step(now, event);
    if (message.isAppend() && message.getTerm() < library_->it.current_term)
      for (auto& said : out.said)
        said.second = refusal_of_old_leader(library_->it.current_term, message.getAppend().getPrevious());
    if (out.install) out.install->state = to_string(message.getInstall().getState());
    return out;
  });
}

effects engine::wake(uint64_t now) {
  library_->woken = now;
  raft_event event{};
  event.type = RAFT_TIMEOUT;
  return library_->step(now, event);
}

effects engine::persisted(uint64_t now, uint64_t index) {
  raft_event event{};
  event.type = RAFT_PERSISTED_ENTRIES;
  event.persisted_entries.index = index;
  return library_->step(now, event);
}

effects engine::installed(uint64_t now, const log_marker& marker) {
  raft_event event{};
  event.type = RAFT_PERSISTED_SNAPSHOT;
  event.persisted_snapshot = {to_metadata(marker), 0, true};
  return library_->step(now, event);
}

effects engine::submit(uint64_t now, std::string command) {
  auto entries = to_library({{term(), entry_kind::COMMAND, std::move(command)}});
  raft_event event{};
  event.type = RAFT_SUBMIT;
  event.submit = {entries.data(), 1};
  return library_->step(now, event);
}

outcome<effects> engine::change(uint64_t now, const std::vector<server>& members) {
  if (!leads()) return fail(fault::wrong_state, "Only the leader of a cluster can change its members");
  if (library_->it.configuration_uncommitted_index != 0)
    return fail(fault::busy, "Another change of the cluster's members is in progress");
  auto before = this->members();
  if (std::find(members.begin(), members.end(), server{library_->it.id, duty::voter}) == members.end())
    return fail(fault::wrong_state, "Leadership must move to another member before this one can lose its vote");
  // libraft lets no member vote that is missing from its own list, so a new voter must have the current one.
  uint64_t least = std::max<uint64_t>(library_->it.configuration_committed_index, 1);
  for (auto& one : members)
    if (one.as == duty::voter && std::find(before.begin(), before.end(), one) == before.end() &&
        (matched(one.id) < least || matched(one.id) + lag_max < last()))
      return fail(fault::busy, "The new voter is not up to date yet");
  auto entries = to_library({{term(), entry_kind::CHANGE, encode(members)}});
  raft_event event{};
  event.type = RAFT_SUBMIT;
  event.submit = {entries.data(), 1};
  return library_->step(now, event);
}

outcome<effects> engine::hand_over(uint64_t now, uint64_t to) {
  if (!leads()) return fail(fault::wrong_state, "Only the leader of a cluster can transfer leadership");
  auto all = members();
  if (to == library_->it.id || std::find(all.begin(), all.end(), server{to, duty::voter}) == all.end())
    return fail(fault::invalid, "Only another member that votes can become the leader");
  raft_event event{};
  event.type = RAFT_TRANSFER;
  event.transfer.server_id = to;
  return library_->step(now, event);
}

effects engine::changed(uint64_t now, uint64_t index, const std::string& members) {
  // The library forgets one that was agreed upon after the next one had come.
  raft& it = library_->it;
  if (index > it.configuration_committed_index && index < it.configuration_uncommitted_index) {
    auto agreed = load_members(members);
    raft_configuration_close(&it.configuration_committed);
    it.configuration_committed = agreed;
    it.configuration_committed_index = index;
    return {};
  }
  raft_event event{};
  event.type = RAFT_CONFIGURATION;
  event.configuration = {index, load_members(members)};
  return library_->step(now, event);
}

effects engine::trimmed(uint64_t now, const log_marker& marker, unsigned trailing) {
  raft_event event{};
  event.type = RAFT_SNAPSHOT;
  event.snapshot = {to_metadata(marker), trailing};
  return library_->step(now, event);
}

uint64_t engine::deadline() const {
  uint64_t next = raft_timeout(&library_->it);
  // A leader's is in the past for as long as some member gets no heartbeat, as spares do not.
  return raft_state(&library_->it) == RAFT_LEADER ? std::max(next, library_->woken + library_->pace.heartbeat_ms)
                                                  : next;
}

uint64_t engine::term() const { return raft_current_term(&library_->it); }
uint64_t engine::vote() const { return raft_voted_for(&library_->it); }
uint64_t engine::committed() const { return raft_commit_index(&library_->it); }
uint64_t engine::last() const { return raft_last_index(&library_->it); }

bool engine::leads() const { return raft_state(&library_->it) == RAFT_LEADER && raft_transferee(&library_->it) == 0; }

uint64_t engine::leader() const {
  raft_id id = 0;
  const char* address = nullptr;
  raft_leader(&library_->it, &id, &address);
  return id;
}

std::vector<server> engine::members() const { return list(library_->it.configuration); }

uint64_t engine::matched(uint64_t member) const {
  raft_index index = 0;
  return raft_match_index(&library_->it, member, &index) == 0 ? index : 0;
}

std::pair<std::string, uint64_t> engine::agreed_members() const {
  return {save_members(library_->it.configuration_committed), library_->it.configuration_committed_index};
}

std::string engine::encode(const std::vector<server>& members) {
  constexpr int roles[] = {RAFT_STANDBY, RAFT_VOTER, RAFT_SPARE};
  raft_configuration all;
  raft_configuration_init(&all);
  for (auto& one : members) {
    int code = raft_configuration_add(&all, one.id, std::to_string(one.id).c_str(), roles[static_cast<int>(one.as)]);
    must("create a list of members", code);
  }
  auto out = save_members(all);
  raft_configuration_close(&all);
  return out;
}

} // namespace troupe::replication
