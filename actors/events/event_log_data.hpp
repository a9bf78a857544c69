#pragma once

#include "actors/events/durable_subscriptions.hpp"
#include "actors/events/event_log.hpp"
#include "actors/events/event_reader.hpp"
#include "actors/events/watch_set.hpp"
#include "actors/events/worker_groups.hpp"

#include <deque>
#include <map>
#include <stdexcept>

namespace troupe {

// What the events actor holds, and how its readers are brought on.

struct fan_out {};           // INTERNAL: behind the commits that are in the mailbox already
struct event_tick {};        // INTERNAL: while there are readers
struct save_acknowledged {}; // INTERNAL

struct client {
  event_reader reader;
  std::function<void(const error&)> ended;
  std::string durable;
  bool on_disk = false; // a portion is asked for
  int rows_ticks = 0;   // since it last took rows
  size_t rows_bytes = 0;
};

struct event_log_data : std::enable_shared_from_this<event_log_data> {
  caf::event_based_actor* self;
  services& with;
  event_reader::origin origin;
  event_ring ring;
  durable_subscriptions durables;
  std::map<uint64_t, client> clients;
  watch_set watches{self, with};
  worker_groups workers{self, with};
  // For shared_subscriptions.hpp.
  std::set<std::string> unpublished;
  std::map<std::string, uint64_t> position_seqs; // the number that the position of a durable subscription is for
  bool publishing = false;

  uint64_t last_id = 0;
  std::deque<uint64_t> wants_disk;
  size_t disk_jobs = 0;
  size_t rows_bytes = 0;
  uint64_t suspect = 0; // a number that was committed; by the next tick its event must have come
  bool fanning_out = false, ticking = false, saving = false;

  event_log_data(caf::event_based_actor* me, services& all)
      : self{me}, with{all}, origin{all.db.epoch(), all.db.member(), own_cluster_position(all.db.read())},
        ring{all.db.last_seq()}, durables{all.db.read()} {}
};

using log_ptr = std::shared_ptr<event_log_data>;

subscription_ptr admit(event_log_data& log, const open_subscription& request, event_reader reader);
/// Runs `find` and then `then`. `find` runs on a blocking thread if it may have to read the log.
void with_start(const log_ptr& log, bool has_position, std::function<outcome<reader_start>()> find,
                std::function<void(outcome<reader_start>)> then);
bool has_reader(const event_log_data& log, const std::string& durable);

void schedule_fan_out(event_log_data& log);
void bring_on(event_log_data& log, uint64_t id);
void bring_all_on(event_log_data& log);
void tell_line(event_log_data& log, const log_line& line);

/// Without telling it; `end` tells.
void forget(event_log_data& log, uint64_t id);
void end(event_log_data& log, uint64_t id, const error& why);
void end_reader_of(event_log_data& log, const std::string& durable, const error& why);

inline error taken_by_another_reader() { return {fault::cancelled, "Another reader took the subscription over"}; }
inline error subscription_deleted() { return {fault::cancelled, "The subscription was deleted"}; }
/// Forgets a durable subscription. The write has to be committed.
write erase_durable(event_log_data& log, const std::string& name);

void start_ticking(event_log_data& log);
void tick(event_log_data& log);
void save_soon(event_log_data& log);
void save_now(event_log_data& log);

/// A snapshot that cannot be read throws; here it is an error.
template <class Work>
std::invoke_result_t<Work> reading(Work&& work) {
  try {
    return work();
  } catch (const std::exception& e) {
    return fail(fault::backend_failed, std::string{"The event log cannot be read: "} + e.what());
  }
}

} // namespace troupe
