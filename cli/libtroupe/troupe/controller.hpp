#pragma once

#include "messages/event.capnp.h"

#include <chrono>
#include <functional>
#include <map>
#include <nlohmann/json.hpp>
#include <optional>
#include <set>
#include <string>
#include <vector>

namespace troupe {

struct watched_resource {
  std::string kind, project, name, url, id;
  uint64_t version = 0;
  nlohmann::json object;

  bool operator==(const watched_resource&) const = default;
};

/// The resources of a watch, by their URLs. Each change returns the old and new states of the resources that differ.
class resource_cache {
public:
  using changes = std::vector<watched_resource>;

  const std::map<std::string, watched_resource>& all() const { return all_; }
  /// nullptr: it does not exist. The pointer is valid until the next change.
  const watched_resource* find(const std::string& url) const;
  /// False from the loss of a watch to the marker of the next. The cache keeps its contents meanwhile.
  bool is_current() const { return !coming_; }

  void begin_snapshot() { coming_.emplace(); }
  changes end_snapshot();
  changes put(schema::Event::Reader row);
  changes remove(schema::Event::Reader row);

private:
  std::map<std::string, watched_resource> all_;
  std::optional<std::map<std::string, watched_resource>> coming_{std::in_place};
};

/// Keys that are due for work. A key that is added several times runs once, at the earliest of its times.
class key_queue {
public:
  using clock = std::chrono::steady_clock;

  void add(const std::string& key, clock::duration delay = {});
  /// Adds it with a delay that doubles with each failure, from 0.1 to 60 seconds.
  void retry(const std::string& key);
  void forget_failures(const std::string& key) { failures_.erase(key); }
  std::optional<std::string> take_due();
  /// nullopt: it is empty.
  std::optional<clock::duration> time_to_next() const;

private:
  std::set<std::pair<clock::time_point, std::string>> by_time_;
  std::map<std::string, clock::time_point> by_key_;
  std::map<std::string, unsigned> failures_;
};

/// For `bus_client::run`.
struct controller {
  /// Runs for each due key while the cache is current. It may make calls and wait for them. If it throws, the key is
  /// retried.
  std::function<void(const std::string& key)> reconcile;
  /// The key that a changed or deleted resource adds to the queue; empty: none.
  std::function<std::string(const watched_resource&)> key_of = [](const watched_resource& one) { return one.url; };
  resource_cache cache = {};
  key_queue queue = {};
  bool stop = false; // `reconcile` sets it to end the run
};

} // namespace troupe
