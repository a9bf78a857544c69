#pragma once

#include "persist/replication/replication.capnp.h"
#include "persist/store.hpp"

namespace troupe::replication {

/// What the member alone does with a change: in its own tables and its event log.
struct own_part {
  std::vector<write> writes;
  std::vector<message<schema::Event>> events;
};

struct decision {
  uint64_t member = 0, number = 0;
  std::vector<write> writes;
  std::string own;                            // an own_part
  std::vector<message<schema::Event>> events; // more for the member's log
  std::optional<error> refused;               // then only what counts the proposals is written
  uint64_t boot = 0;                          // of the proposal; 0: unknown
};

/// How far the leader has come with a member's proposals.
struct proposer {
  uint64_t number = 0;
  std::vector<uint64_t> refused; // of those after `settled`
  uint64_t settled = 0;          // what was decided up to this number is in the member's tables
  uint64_t boot = 0;             // of the last proposal; 0: unknown
};

/// The numbers of a member's proposals: those of one run of its daemon follow each other, and those of the next run are
/// higher. So nothing can be decided twice, nor out of order, nor after the member has begun anew.
constexpr unsigned run_shift = 40; // a run has room for 30 years at 1,000 numbers a second
constexpr uint64_t first_number(uint64_t run) { return run << run_shift | 1; }
constexpr uint64_t run_of(uint64_t number) { return number >> run_shift; }
constexpr bool follows(uint64_t number, uint64_t last) {
  return number == last + 1 || (number == first_number(run_of(number)) && run_of(number) > run_of(last));
}

std::string encode_own(const own_part& own);
own_part decode_own(std::string_view bytes);

std::string encode_decisions(const std::vector<decision>& all);
std::vector<decision> decode_decisions(std::string_view bytes);
/// An entry after which the members compare their tables.
std::string comparison_entry();

std::string proposer_key(uint64_t member);
std::string encode_proposer(const proposer& of);
proposer decode_proposer(std::optional<std::string_view> bytes);

struct cluster_state {
  uint64_t applied = 0;       // the last entry in it
  std::vector<write> records; // to a member: what makes its tables the same
  std::vector<decision> own;  // with the parts that only their member takes, and may not have taken yet
};
std::string encode_state(const snapshot& from, uint64_t applied, const std::vector<decision>& own);
cluster_state decode_state(const snapshot& over, std::string_view bytes);

} // namespace troupe::replication
