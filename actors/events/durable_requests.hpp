#pragma once

#include "actors/events/event_log_data.hpp"

namespace troupe {

// The events actor's answers to requests for durable subscriptions, whichever member serves them.

/// Creates the subscription or resumes it. Delivers a subscription_ptr.
void open_durable(const log_ptr& log, const open_subscription& request, const sure_promise& promise);
void acknowledge_durable(event_log_data& log, const acknowledge_events& what);
void remove_durable(const log_ptr& log, const delete_durable& request, const sure_promise& promise);

std::optional<durable_facts> show_durable(const event_log_data& log, const std::string& name);
durable_list show_durables(const event_log_data& log);

/// Whether the request's caller may read that existing subscription, with that filter.
outcome<void> check_may_open(const event_log_data& log, const open_subscription& request);
/// Under the name by which the caller knows it; nullopt if it may not use it.
std::optional<durable_facts> as_seen_by(const header& head, std::optional<durable_facts> facts);
/// Deletes the subscriptions of projects that no longer exist.
void remove_orphans(const event_log_data& log);

} // namespace troupe
