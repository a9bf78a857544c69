#include "actors/operations/saga_demands.hpp"

#include "actors/messaging/settle_store.hpp"
#include "actors/operations/admission.hpp"
#include "actors/operations/consequences.hpp"
#include "actors/records/record_changes.hpp"
#include "actors/records/versioned_ids.hpp"
#include "messages/try.hpp"

#include <caf/event_based_actor.hpp>

namespace troupe {

outcome<std::shared_ptr<const saga>> bind_to_demands(const snapshot& records, const std::shared_ptr<const saga>& plan) {
  const auto& demands = plan->head->demands;
  if (!demands.any()) return plan;
  TRY(check_demands(records, demands));
  if (!demands.plan.empty()) TRY(check_confirmed(*plan->head, consequences_of(records, *plan)));
  auto out = std::make_shared<saga>(*plan);
  out->head = without_demands(plan->head); // its steps make requests of their own
  // A start or a stop holds its instance's turn, and must work without a quorum.
  if (!demands.name_resource() || !writes_resources(plan->commit)) return out;
  out->admit = [inner = plan->admit, demands](const snapshot& now) -> outcome<batch> {
    TRY(check_demands(now, demands));
    auto more = TRY(inner ? inner(now) : batch{});
    more.conditions.push_back(unchanged(now, table::resource_ids, demands.subject));
    return more;
  };
  return out;
}

outcome<void> check_live_demands(const snapshot& records, const header& head) {
  if (head.plan || !head.demands.plan.empty()) return fail(fault::unsupported, "This request cannot be planned");
  return check_demands(records, head.demands);
}

void validate_commit(caf::event_based_actor* self, const services& with, const saga& plan,
                     const std::function<void(const outcome<void>&)>& then) {
  if (plan.input.has_value() || plan.kind.starts_with("image.")) return then({}); // its steps complete the commit
  auto whole = admission{plan.admit}.judge(with.db.read(), plan.commit);
  if (!whole) return then(tl::unexpected{whole.error()});
  ask<void>(self, with.find(role::store), validate_change{std::make_shared<const batch>(std::move(*whole))}, then);
}

} // namespace troupe
