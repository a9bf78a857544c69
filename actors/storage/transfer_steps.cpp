#include "actors/storage/transfer_steps.hpp"

#include "actors/operations/operation_record.hpp"
#include "actors/records/names.hpp"
#include "messages/time.hpp"
#include "messages/try.hpp"

#include <set>

namespace troupe {

bool is_same_snapshot(std::string_view name, int64_t created_at, const offered_snapshot& offer) {
  const int64_t unit = created_at % second_ns == 0 || offer.created_at % second_ns == 0 ? second_ns : 1;
  return name == offer.name && created_at / unit == offer.created_at / unit;
}

outcome<void> check_offered_names(const std::vector<offered_snapshot>& offers) {
  constexpr size_t snapshots_max = 4096;
  if (offers.size() > snapshots_max)
    return fail(fault::too_large, "More than " + std::to_string(snapshots_max) + " snapshots are offered");
  std::set<std::string> names;
  for (auto& offer : offers) {
    TRY(check_plain_name("Snapshot", offer.name));
    if (!names.insert(offer.name).second)
      return fail(fault::invalid, "Snapshot \"" + offer.name + "\" is offered twice");
  }
  return {};
}

// A UUID's last twelve digits count.
std::string received_prefix(const saga_step& step) { return std::string{get(step.args, "series").substr(0, 24)}; }

std::string received_volume(const saga_step& step, size_t number) {
  auto digits = std::to_string(number);
  return "snapshots/" + received_prefix(step) + std::string(12 - digits.size(), '0') + digits;
}

std::string departure_mark(std::string_view key) { return "departure/" + std::string{key}; }

outcome<void> check_departs_from(uint32_t owner, const std::string& departure) {
  if (auto sender = member_in_id(departure); sender == 0 || sender == owner) return {};
  return fail(fault::wrong_state, "Another member has taken it over during the move");
}

} // namespace troupe
