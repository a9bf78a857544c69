#include "actors/operations/unstored_results.hpp"

#include "actors/messaging/commit.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/records/records.hpp"

#include <caf/event_based_actor.hpp>

namespace troupe {
namespace {

// A commit that was reported as failed may have been stored, and its event must not appear twice.
batch plan_missing_result(const snapshot& records, const result_unstored& result) {
  auto id = id_of(result.record);
  auto stored = load<schema::Operation>(records, table::operations, id);
  bool has_ended = stored && is_over(state_of(*stored)) && !records.get(table::journal, id);
  if (has_ended || (stored && stored->bytes() == result.record.bytes())) return {};
  auto change = result_batch(result.record, result.journal);
  change.conditions.push_back(unchanged(records, table::operations, id));
  return change;
}

} // namespace

void unstored_results::keep(const result_unstored& result) {
  results_.insert_or_assign(id_of(result.record), result);
  store_later();
}

std::optional<operation_record> unstored_results::find(const std::string& id) const {
  auto at = results_.find(id);
  return at == results_.end() ? std::nullopt : std::optional{at->second.record};
}

void unstored_results::store_all() {
  std::erase_if(results_, [this](const auto& one) {
    auto change = plan_missing_result(with_.db.read(), one.second);
    if (change.writes.empty()) return true;
    commit(self_, with_, change, [](const outcome<void>&) {}); // the next round reads whether it was stored
    return false;
  });
  store_later();
}

void unstored_results::store_later() {
  if (results_.empty() || std::exchange(pausing_, true)) return;
  send_later(self_, failed_commit_pause, resume{[this] {
               pausing_ = false;
               store_all();
             }});
}

} // namespace troupe
