#pragma once

#include "actors/events/event_filter.hpp"
#include "actors/messaging/services.hpp"
#include "backends/sink/sink_writer.hpp"

namespace troupe {

/// What a sink's record says about its events.
struct sink_setup {
  event_filter filter;
  bool sends_changes = false;
  bool only_trouble = false, only_ended_operations = false;
  bool is_grouped = false; // all waiting events are one message
  std::chrono::seconds group_wait{}, group_interval{};

  sink_setup(const snapshot& records, const std::string& name);

  /// For an event that matches the filter.
  bool wants(const store& db, schema::Event::Reader event) const;
  /// Names the subjects that select nothing for this sink; empty: none.
  std::string filter_problems() const;
  /// The most events that wait in the sink, and that go into one write.
  uint32_t window() const { return is_grouped ? 20'000 : 256; }
  size_t batch_max() const { return is_grouped ? window() : 100; }
  /// From now until the next message of a grouped sink.
  std::chrono::nanoseconds gathering_time(int64_t last_delivered_at) const;
};

/// It completes the records from the database, and several threads can use it. Null: there is no such sink.
std::shared_ptr<sink_writer> recorded_writer(const services& with, const std::string& name);

} // namespace troupe
