#pragma once

#include "actors/operations/operations.hpp"
#include "actors/records/records.hpp"
#include "messages/sink.capnp.h"

namespace troupe {

constexpr size_t sinks_max = 64; // each has a thread of its own while it delivers

struct delete_dead_letters { // -> operation_record
  std::shared_ptr<const header> head;
  std::string sink;
};

/// Work for a sink beside its deliveries. -> operation_record
struct run_sink_task {
  enum class kind : uint8_t { test, resend };
  std::shared_ptr<const header> head;
  std::string sink;
  kind what = kind::test;
};

/// The SINKS actor: the records of sinks, and one actor for each. `threads` is theirs alone, so that a receiver that
/// hangs keeps nobody else waiting; it holds sinks_max.
caf::behavior sinks(caf::event_based_actor* self, services& with, blocking_pool& threads);

/// For the commit that creates a sink. `start`: now, beginning or a cursor.
outcome<void> add_first_sink_status(batch& commit, const services& with, const snapshot& records,
                                    const std::string& name, const std::string& start);

/// How far a sink has delivered.
struct sink_state {
  message<schema::SinkStatus> status;
  std::string cursor;
  uint64_t lag = 0, dead_letters = 0;
};
sink_state state_of_sink(const services& with, const snapshot& records, std::string_view name);
std::string to_json(const sink_state& state);

/// Where the dead letters of a sink lie in their table.
inline std::string dead_letters_of(std::string_view sink) { return std::string{sink} + '/'; }

} // namespace troupe
