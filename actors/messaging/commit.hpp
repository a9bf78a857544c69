#pragma once

#include "actors/messaging/ask.hpp"
#include "actors/messaging/command.hpp"
#include "actors/records/records.hpp"

#include <set>

namespace troupe {

void encode(mail::Batch::Builder into, const batch& from);
batch decode(mail::Batch::Reader from);
/// About the size of the encoded batch.
size_t words_in(const batch& what);

/// A change for the store, which answers once it is on disk. Batches that wait together share one commit.
struct propose : command<mail::Batch> {
  explicit propose(const batch& what) : command{[&](auto m) { encode(m, what); }, internal_header(), words_in(what)} {}
};
/// From the store to the event log.
using committed_ptr = std::shared_ptr<const committed>;

/// From the store after commits: these records were written or erased. The letter is lost in a crash, so its receiver
/// also looks at all records when it starts.
struct records_changed {
  std::set<record_key> which;
};

/// The pause before a failed commit that must not be lost is repeated. No event tells that a full disk has room again.
constexpr std::chrono::seconds failed_commit_pause{1};

/// Proposes a change whose commit nobody waits for; a failure is logged.
void propose_quietly(caf::event_based_actor* self, const services& with, const batch& what);

/// Proposes a change; `then` runs in the proposer's context once it is on disk or was refused.
void commit(caf::event_based_actor* self, const services& with, const batch& what,
            std::function<void(outcome<void>)> then);

/// Commits what `plan` makes of the records; plans anew as long as others change what its conditions name.
using change_plan = std::function<outcome<batch>(const snapshot&)>;
void commit_planned(caf::event_based_actor* self, const services& with, change_plan plan,
                    std::function<void(outcome<void>)> then, unsigned tries = 64);

/// The same two for code that may wait: a fiber or a blocking thread.
outcome<void> commit_and_wait(const services& with, const batch& what);
outcome<void> commit_planned_and_wait(const services& with, const change_plan& plan);

} // namespace troupe
