#include "actors/instances/plans/instance_plans.hpp"
#include "actors/instances/plans/saved_state.hpp"
#include "actors/records/members.hpp"
#include "messages/config_key.hpp"
#include "messages/try.hpp"

namespace troupe {
namespace {

using state_request = schema::ChangeInstanceState::Reader;

outcome<void> check_state_allows(const instance_facts& me, trigger change) {
  if (me.is_paused_for_copy && change != trigger::force_stop)
    return fail(fault::busy, "The instance is paused while its disk is copied: wait, or stop it with force");
  if (!next(me.state, change)) return fail(fault::wrong_state, std::string{words_of(me.state).refusal});
  return {};
}

stop_options stop_options_in(state_request request) {
  return {request.getForce(), request.getTimeout(), request.getKillOnTimeout(), request.getKeepsEphemeral()};
}

trigger stop_trigger_of(state_request request) { return request.getForce() ? trigger::force_stop : trigger::stop; }

// A profile may have got another size since the last start. The disk of a VM keeps the size that it was given.
void add_root_size(saga& plan, const instance_facts& me) {
  const auto spec = me.spec();
  if (!spec || me.is_vm()) return;
  const auto fields = spec->view();
  const auto effective = expand(me.services.db.read(), *fields);
  const auto root = root_disk(effective.devices);
  if (root && !get(*root, "size").empty()) plan.before.push_back(root_size_step(me, *fields, get(*root, "size")));
}

outcome<void> check_may_start(const instance_facts& me, const header& requestor) {
  if (is_true(get(me.expanded_config(), "security.protection.start")))
    return fail(fault::forbidden, "Instance is protected from being started (security.protection.start)");
  // The cluster's jobs may start it on an evacuated member. An apply acts for a client, and its requests have IDs.
  const bool is_of_job = !requestor.parent.empty() && requestor.request_id.empty();
  const auto records = me.services.db.read();
  if (const auto member = find_member(records, own_member(records)); member && is_evacuated(*member) && !is_of_job)
    return fail(fault::wrong_state, "Cluster member \"" + member->name + "\" is evacuated; restore it first");
  return {};
}

outcome<void> add_freeze(saga& plan, const instance_facts& me, state_request) {
  TRY(check_state_allows(me, trigger::freeze));
  plan.before.push_back(step_of(me, "instance.freeze"));
  return {};
}

outcome<void> add_unfreeze(saga& plan, const instance_facts& me, state_request) {
  TRY(check_state_allows(me, trigger::thaw));
  plan.before.push_back(step_of(me, "instance.thaw"));
  return {};
}

outcome<void> add_start(saga& plan, const instance_facts& me, state_request request) {
  if (me.state == instance_state::FROZEN) return add_unfreeze(plan, me, request); // that is how lxc resumes
  TRY(check_state_allows(me, trigger::start));
  TRY(check_may_start(me, *plan.head));
  const bool from_state = request.getStateful();
  if (const auto spec = me.spec(); from_state && !(spec && spec->view()->getStateful()))
    return fail(fault::wrong_state, "The instance has no saved state to start from");
  add_root_size(plan, me);
  plan.before.push_back(boot_step(me.target(), "start", from_state));
  if (from_state) plan.after.push_back(wake_step(me.target()));
  return {};
}

outcome<void> add_stop(saga& plan, const instance_facts& me, state_request request) {
  const bool aborts_start = request.getForce() && me.state == instance_state::STARTING;
  if (me.state == instance_state::STOPPED && !me.awaits_restart)
    return fail(fault::wrong_state, "The instance is already stopped");
  if (!aborts_start && !me.awaits_restart) TRY(check_state_allows(me, stop_trigger_of(request)));
  if (request.getStateful()) return plan_stateful_stop(me, plan);
  plan.before.push_back(halt_step(me.target(), stop_options_in(request)));
  plan.may_cancel = !request.getForce();
  return {};
}

outcome<void> add_restart(saga& plan, const instance_facts& me, state_request request) {
  const bool aborts_start = request.getForce() && me.state == instance_state::STARTING;
  if (!aborts_start) TRY(check_state_allows(me, stop_trigger_of(request)));
  add_root_size(plan, me);
  plan.before.push_back(halt_step(me.target(), stop_options_in(request), "restart"));
  plan.before.push_back(boot_step(me.target(), "restart"));
  return {};
}

struct state_action {
  std::string_view name;
  const char* description;
  outcome<void> (*add_steps)(saga&, const instance_facts&, state_request);
};
constexpr state_action state_actions[] = {
    {"start", "Starting instance", add_start},         {"stop", "Stopping instance", add_stop},
    {"restart", "Restarting instance", add_restart},   {"freeze", "Freezing instance", add_freeze},
    {"unfreeze", "Unfreezing instance", add_unfreeze},
};

} // namespace

outcome<std::shared_ptr<saga>> plan_state_change(const instance_facts& me,
                                                 const envelope<schema::ChangeInstanceState>& request) {
  const auto fields = request.body.view();
  const auto name = text(fields->getAction());
  if (fields->getStateful() && name != "start" && name != "stop")
    return fail(fault::invalid, "Only a start and a stop can be stateful");
  const auto* action = std::ranges::find(state_actions, name, &state_action::name);
  if (action == std::end(state_actions)) return fail(fault::invalid, "Unknown action: " + name);

  auto plan = instance_saga(me, request.head, "instance." + name, action->description);
  TRY(action->add_steps(*plan, me, *fields));
  return plan;
}

} // namespace troupe
