#pragma once

#include "persist/log_record.hpp"
#include "persist/store_state.hpp"

namespace troupe {

/// Whether a store takes it at all, whatever it holds.
outcome<void> check_batch(const batch& b);

/// One call of store::commit: the batches that share a record of the log. Used once.
class group {
public:
  /// `later`: the log has it in memory until it is written to the next time.
  group(store_state& state, std::span<const batch> batches, bool later);
  std::vector<outcome<committed>> run();

private:
  void apply(size_t number);
  std::optional<std::string_view> find(table where, std::string_view key);
  std::optional<message<schema::Event>> count(const message<schema::Event>& event);
  bool holds(const batch& b);
  void put(table where, std::string key, std::optional<std::string> value);
  void update_index(const write& change);
  outcome<void> log();
  void fail_all(const error& why);

  store_state& state_;
  std::span<const batch> batches_;
  bool later_;
  std::vector<outcome<committed>> results_;
  int64_t now_;
  uint64_t base_; // index before this group
  version next_;
  log_record record_;
  std::optional<read_txn> views_[2]; // by scope, for conditions
};

} // namespace troupe
