#include "actors/operations/summed_progress.hpp"

#include "actors/operations/operation_record.hpp"
#include "actors/operations/operation_view.hpp"

#include <cmath>

namespace troupe {
namespace {

struct progress_sums {
  std::string unit = "steps";
  uint64_t done = 0, total = 0, bytes = 0, rate = 0;
  double seconds_left = 0;
};

progress_sums sum_progress(schema::Operation::Reader op, const snapshot& records, settled_bytes& known);

/// Returns how far the running children have come, where each counts up to 1.
double add_children(progress_sums& to, std::string_view parent, const snapshot& records, settled_bytes& known) {
  double under_way = 0;
  for (auto& id : operations_of(records, children_of(parent))) {
    if (auto settled = known.find(id); settled != known.end()) {
      to.bytes += settled->second;
      continue;
    }
    auto record = load<schema::Operation>(records, table::operations, id);
    if (!record) continue;
    auto child = record->read([&](auto op) { return sum_progress(op, records, known); });
    to.bytes += child.bytes;
    if (is_over(state_of(*record))) {
      known.emplace(id, child.bytes);
      continue;
    }
    to.rate += child.rate;
    to.seconds_left = std::max(to.seconds_left, child.seconds_left);
    if (child.unit != "steps") under_way += static_cast<double>(child.done) / static_cast<double>(child.total);
  }
  return under_way;
}

progress_sums sum_progress(schema::Operation::Reader op, const snapshot& records, settled_bytes& known) {
  using step_states = schema::Step::State;
  progress_sums out{.total = op.getSteps().size()};
  auto under_way = add_children(out, view(op.getId()), records, known);
  std::optional<schema::Step::Reader> counting;
  for (auto step : op.getSteps()) {
    bool runs = step.getState() == step_states::RUNNING, moves_data = view(step.getUnit()) == "bytes";
    if (!runs && step.getState() != step_states::PLANNED) ++out.done;
    if (moves_data) out.bytes += step.getDone();
    if (moves_data && runs) out.rate += step.getRate();
    if (runs && step.getTotal() > 0) counting = step;
  }
  if (!counting) return out;
  out.unit = text(counting->getUnit());
  out.total = counting->getTotal();
  out.done = std::min(counting->getDone(), out.total);
  auto done = static_cast<double>(out.done) + under_way;
  auto seconds = static_cast<double>(now_ns() - counting->getStartedAt()) / 1e9;
  out.seconds_left = done > 0 ? std::clamp(seconds * (static_cast<double>(out.total) - done) / done, 0.0, 1e9) : 0;
  return out;
}

} // namespace

operation_record with_summed_progress(const operation_record& record, const snapshot& records, settled_bytes* known) {
  if (record.read([](auto op) { return is_over(op.getState()) || op.getSteps().size() == 0; })) return record;
  return changed(record, [&](schema::Operation::Builder op) {
    settled_bytes none;
    auto sums = sum_progress(op, records, known ? *known : none);
    auto shown = op.initProgress();
    shown.setUnit(sums.unit);
    shown.setDone(sums.done);
    shown.setTotal(sums.total);
    shown.setBytes(sums.bytes);
    shown.setRate(sums.rate);
    shown.setSecondsLeft(static_cast<uint64_t>(std::ceil(sums.seconds_left)));
  });
}

} // namespace troupe
