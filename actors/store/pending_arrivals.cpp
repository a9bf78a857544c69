#include "actors/store/pending_arrivals.hpp"

#include "actors/operations/operation_record.hpp"
#include "actors/storage/transfer_steps.hpp"
#include "persist/replication/proposals.hpp"

namespace troupe {
namespace {

constexpr std::string_view arrival_prefix = "cluster/arrival/"; // before the id of the operation

} // namespace

std::optional<batch> note_arrival(batch& change) {
  auto needs_mark = [](const condition& one) {
    return one.where == table::counters && one.key.starts_with(departure_mark(""));
  };
  auto journal = std::ranges::find(change.conditions, table::journal, &condition::where);
  if (journal == change.conditions.end() || std::ranges::none_of(change.conditions, needs_mark)) return std::nullopt;
  write note{table::meta, std::string{arrival_prefix} + journal->key, replication::encode_own({change.writes, {}})};
  change.conditions.push_back({note.where, note.key, note.value});
  change.writes.push_back(erase(note.where, note.key));
  return batch{{}, {std::move(note)}};
}

batch drop_note(const batch& note) { return {{}, {erase(table::meta, note.writes.front().key)}}; }

std::vector<std::string> arrival_notes(const snapshot& records) {
  return keys_of(records, table::meta, arrival_prefix);
}

std::vector<write> undecided_arrivals(const snapshot& records) {
  std::vector<write> out;
  records.scan(table::meta, arrival_prefix, [&](std::string_view key, std::string_view bytes) {
    if (records.get(table::journal, key.substr(arrival_prefix.size())) != journal_running) return true;
    for (auto& one : replication::decode_own(bytes).writes) out.push_back(std::move(one));
    return true;
  });
  return out;
}

} // namespace troupe
