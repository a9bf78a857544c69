#pragma once

#include "actors/events/event_filter.hpp"
#include "persist/store.hpp"

#include <deque>
#include <optional>

namespace troupe {

/// Which events of the past somebody wants.
struct history_query {
  event_matcher wanted;
  std::string entity = {};            // as history_prefix names it; empty: any
  std::optional<uint64_t> after = {}; // with it the oldest behind this number, without it the newest
  uint64_t before = 0;                // 0: the end
  std::optional<int64_t> until = {};  // ns
  size_t count_max = 0;
};

/// Looks for them in portions, so that a filter which matches little holds neither a thread nor its view for long.
/// Blocks, and throws std::runtime_error when the file cannot be read.
class history_search {
public:
  explicit history_search(history_query query) : query_{std::move(query)}, width_{query_.count_max} {}

  /// One portion, each with a view as new as the one before. False: it has `count_max` events, or there are no more.
  bool go_on(const snapshot& from);
  /// Oldest first.
  const std::deque<message<schema::Event>>& found() const { return found_; }

private:
  struct numbers {
    uint64_t first = 0, end = 0; // `end` is behind the last
  };
  numbers bounds(const snapshot& from) const;
  numbers take_window();
  size_t read_window(const snapshot& from, numbers window);
  bool is_wanted(const message<schema::Event>& event) const;
  bool is_over() const { return found_.size() == query_.count_max || left_->first >= left_->end; }

  history_query query_;
  std::optional<numbers> left_; // not looked at yet
  uint64_t width_;              // of the next window
  std::deque<message<schema::Event>> found_;
};

} // namespace troupe
