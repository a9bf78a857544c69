#include "actors/operations/leftovers.hpp"

#include "actors/operations/adapt_arguments.hpp"
#include "actors/operations/operation_record.hpp"

namespace troupe {
namespace {

/// nullopt: the operation has left something else than devices, or it is being recovered.
std::optional<std::set<std::string>> devices_left_by(const operation_record& unfinished) {
  if (state_of(unfinished) != schema::Operation::State::UNKNOWN) return std::nullopt;
  const auto steps = steps_of(unfinished, false);
  const auto operation = unfinished.view();
  std::optional<std::set<std::string>> devices;
  for (size_t i = 0; const auto shown : operation->getSteps()) {
    const auto* step = i < steps.size() ? &steps[i++] : nullptr;
    if (shown.getState() != schema::Step::State::LEFT) continue;
    if (step == nullptr || step->kind != "instance.adapt") return std::nullopt;
    devices = changed_devices(step->args);
  }
  return devices;
}

// Where the instance is stopped, the undo succeeds, and should come first.
bool needs_settled_devices(const saga& plan) {
  return plan.kind == "instance.start" || plan.kind == "instance.delete" || plan.kind == "instance.rename";
}

} // namespace

bool is_blocked_by(const saga& plan, const operation_record& unfinished) {
  if (plan.kind == "instance.stop" && !plan.before.empty() && plan.before.front().kind == "instance.halt") return false;
  const auto left = devices_left_by(unfinished);
  if (!left || needs_settled_devices(plan)) return true;

  const auto adapt = std::ranges::find(plan.before, "instance.adapt", &saga_step::kind);
  if (adapt == plan.before.end()) return false;
  const auto changed = changed_devices(adapt->args);
  return !changed || std::ranges::any_of(*changed, [&](const std::string& device) { return left->contains(device); });
}

} // namespace troupe
