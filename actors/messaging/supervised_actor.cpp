#include "actors/messaging/supervised_actor.hpp"

#include "runtime/actor_error.hpp"
#include "runtime/invariant.hpp"
#include "runtime/test_points.hpp"

namespace troupe {
namespace {

using steady = std::chrono::steady_clock;

constexpr auto assertion_category = caf::atom("assertion");

caf::error exit_reason_for(caf::scheduled_actor* actor, std::exception_ptr& thrown) {
  try {
    std::rethrow_exception(thrown);
  } catch (const invariant_violation& violation) {
    return {1, assertion_category, caf::make_message(std::string{violation.what()})};
  } catch (...) {
    return caf::scheduled_actor::default_exception_handler(actor, thrown);
  }
}

const letter* letter_in(caf::mailbox_element& message) {
  return message.content().match_elements<letter>() ? &message.content().get_as<letter>(0) : nullptr;
}

actor_info* sender_of(const caf::mailbox_element& message) {
  return message.sender ? supervised_actor::info_of(message.sender->get()) : nullptr;
}

traced_message describe_element(caf::mailbox_element& message, const actor_info& receiver) {
  using kind = schema::TracedMessage::Kind;
  traced_message out{.to = receiver.id, .to_entity = receiver.entity};
  out.kind = message.mid.is_request() ? kind::REQUEST : message.mid.is_response() ? kind::REPLY : kind::NOTICE;
  if (auto* sender = sender_of(message)) std::tie(out.from, out.from_entity) = std::tie(sender->id, sender->entity);
  if (auto* content = letter_in(message)) out.content = *content;
  if (message.content().match_elements<caf::error>())
    out.error = to_string(from_caf(message.content().get_as<caf::error>(0)).code);
  if (message.content().match_elements<caf::down_msg>()) out.content = message.content().get_as<caf::down_msg>(0);
  if (message.content().match_elements<caf::exit_msg>()) out.content = message.content().get_as<caf::exit_msg>(0);
  return out;
}

} // namespace

std::optional<std::string> failed_assertion_in(const caf::error& exit_reason) {
  if (!exit_reason || exit_reason.category() != assertion_category) return std::nullopt;
  return exit_reason.context().get_as<std::string>(0);
}

caf::behavior supervised_actor::make_behavior() {
  set_exception_handler(exit_reason_for);
  return std::exchange(start_, nullptr)(this);
}

actor_info* supervised_actor::info_of(caf::abstract_actor* actor) {
  auto* supervised = dynamic_cast<supervised_actor*>(actor);
  return supervised ? supervised->info_.get() : nullptr;
}

void supervised_actor::note_request(caf::mailbox_element& message) {
  auto* sender = sender_of(message);
  auto* request = letter_in(message);
  if (!sender || !request || request->is_empty()) return;
  auto patience = request->type()->patience;
  auto overdue = patience == std::chrono::seconds::max() ? actor_info::time::max() : steady::now() + patience;
  {
    std::lock_guard hold{sender->lock};
    auto id = message.mid.request_id().integer_value();
    sender->requests.try_emplace(id, actor_info::open_request{{}, overdue}).first->second.receiver = info_;
  }
  if (!directory_->has_requests.exchange(true)) directory_->has_requests.notify_one();
}

void supervised_actor::enqueue(caf::mailbox_element_ptr message, caf::execution_unit* on) {
  info_->waiting.fetch_add(1, std::memory_order_relaxed);
  if (message->mid.is_request()) note_request(*message);
  if (bool traced = directory_->trace.is_on(); traced || message->mid.is_response()) {
    std::lock_guard hold{info_->lock};
    if (traced) arrivals_[message.get()] = steady::now();
    if (traced) has_arrivals_ = true;
    if (message->mid.is_response()) info_->requests.erase(message->mid.request_id().integer_value());
  }
  caf::event_based_actor::enqueue(std::move(message), on);
}

caf::invoke_message_result supervised_actor::consume(caf::mailbox_element& message) {
  jitter(50, std::chrono::milliseconds{10});
  std::optional<traced_message> seen; // taken now, because a handler may consume the sender and the id
  if (directory_->trace.is_on()) seen = describe_element(message, *info_);
  auto begun = steady::now();
  auto result = caf::event_based_actor::consume(message);
  if (result == caf::invoke_message_result::skipped) return result; // it comes again
  info_->busy_ns.fetch_add(static_cast<uint64_t>((steady::now() - begun).count()), std::memory_order_relaxed);
  info_->handled.fetch_add(1, std::memory_order_relaxed);
  info_->waiting.fetch_sub(1, std::memory_order_relaxed);
  if (seen) trace(std::move(*seen), &message, begun);
  if (!seen && has_arrivals_.load(std::memory_order_relaxed)) { // the trace has ended
    std::lock_guard hold{info_->lock};
    arrivals_.clear();
    has_arrivals_ = false;
  }
  return result;
}

// A message that arrived before the trace began is left out: its wait is unknown.
void supervised_actor::trace(traced_message seen, const caf::mailbox_element* message, actor_info::time begun) {
  std::unique_lock hold{info_->lock};
  auto arrival = arrivals_.extract(message);
  hold.unlock();
  if (!arrival) return;
  seen.wait = begun - arrival.mapped();
  seen.handling = steady::now() - begun;
  directory_->trace.add(seen);
}

} // namespace troupe
