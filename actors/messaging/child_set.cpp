#include "actors/messaging/child_set.hpp"

#include "actors/messaging/commit.hpp"
#include "actors/messaging/figures.hpp"
#include "actors/messaging/warnings.hpp"
#include "actors/records/lifecycle_event.hpp"

namespace troupe {
namespace {

struct delay_over {};

constexpr warning_kind failed_assertion{"Internal error in an actor", schema::Warning::Severity::HIGH};

actor_start delayed(actor_start behavior, std::chrono::milliseconds delay) {
  return [behavior = std::move(behavior), delay](caf::event_based_actor* self) -> caf::behavior {
    self->set_default_handler(caf::skip);
    send_later(self, delay, delay_over{});
    return handlers{[self, behavior](delay_over) {
      self->set_default_handler(caf::print_and_drop);
      if (auto next = behavior(self)) self->become(std::move(next));
    }};
  };
}

} // namespace

void child_set::supervise(std::function<void(const std::string& name, bool failed)> ended) {
  resolve_warnings(with_, warnings::actor_fails, "/1.0/actors/" + kind_ + '/'); // those of an earlier parent
  parent_->attach_functor([this, owner = ended] {                               // `ended` may own the set
    for (auto& [name, child] : running_) caf::anon_send_exit(child, caf::exit_reason::user_shutdown);
  });
  parent_->set_down_handler([this, ended = std::move(ended)](const caf::down_msg& down) {
    auto known = names_.extract(down.source.id());
    if (!known) return;
    running_.erase(known.mapped());
    bool failed =
        down.reason && down.reason != caf::exit_reason::normal && down.reason != caf::exit_reason::user_shutdown;
    if (failed) record_failure(known.mapped(), down.reason);
    ended(known.mapped(), failed);
  });
}

caf::actor child_set::start(const std::string& name, actor_start behavior, const std::string& entity) {
  auto* parent = supervised_actor::info_of(parent_);
  auto info = std::make_shared<actor_info>();
  info->id = kind_ + '/' + name;
  if (parent) info->parent = parent->id;
  info->entity = entity;
  if (auto delay = delay_of(name); delay.count() > 0) {
    behavior = delayed(std::move(behavior), delay);
    failed_[name].delayed_until = parent_->clock().now() + delay;
  }
  if (auto at = failed_.find(name); at != failed_.end()) info->restarts = at->second.restarts;
  auto child = parent_->spawn<supervised_actor, caf::monitored>(with_.actors, info, std::move(behavior));
  with_.actors->enter(info, child);
  if (auto replaced = find(name)) names_.erase(replaced.id());
  names_.emplace(child.id(), name);
  return running_[name] = child;
}

caf::actor child_set::find(const std::string& name) const {
  auto at = running_.find(name);
  return at == running_.end() ? nullptr : at->second;
}

bool child_set::is_delayed(const std::string& name) const {
  auto at = failed_.find(name);
  return at != failed_.end() && parent_->clock().now() < at->second.delayed_until;
}

void child_set::stop(const std::string& name) {
  if (auto child = find(name)) parent_->send_exit(child, caf::exit_reason::user_shutdown);
  forget(name);
}

void child_set::forget(const std::string& name) {
  if (auto child = running_.extract(name)) names_.erase(child.mapped().id());
  failed_.erase(name);
}

void child_set::record_failure(const std::string& name, const caf::error& why) {
  const auto assertion = failed_assertion_in(why);
  auto id = kind_ + '/' + name, reason = assertion.value_or(to_string(why));
  if (assertion)
    raise_warning(with_, failed_assertion, "", "/1.0/actors/" + id,
                  "Actor " + id + " was restarted, because this did not hold: " + reason + ". Please report this bug");
  auto& past = failed_[name];
  ++past.restarts;
  past.failures.push_back(parent_->clock().now());
  with_.counted->actor_restarted(kind_);
  log().error("Actor {} failed and is restarted: {}", id, reason);
  propose_quietly(parent_, with_, {.events = {restart_event(id, reason)}});
  if (delay_of(name) < restart_period) return;
  raise_warning(with_, warnings::actor_fails, "", "/1.0/actors/" + id,
                "Actor " + id + " failed too often and is paused for a minute: " + reason);
  send_later(parent_, 2 * restart_period, resume{[this, name, id] {
               if (delay_of(name) < restart_period)
                 resolve_warning(with_, warnings::actor_fails, "", "/1.0/actors/" + id);
             }});
}

std::chrono::milliseconds child_set::delay_of(const std::string& name) {
  auto at = failed_.find(name);
  if (at == failed_.end()) return {};
  auto& failures = at->second.failures;
  std::erase_if(failures, [now = parent_->clock().now()](auto when) { return when + restart_period <= now; });
  if (failures.size() > restart_budget) return restart_period;
  return failures.size() < 2 ? std::chrono::milliseconds{} : first_delay * (1 << (failures.size() - 2));
}

} // namespace troupe
