#pragma once

#include "actors/records/members.hpp"
#include "gateway/apply/change_set.hpp"

namespace troupe {

// What this member's event log says about a resource. Events and journals from before it had an ID name only its URL,
// so these functions also follow names. They block.

/// The resource that a lifecycle event is about, by the name that it had then.
resource_ref subject_of_event(schema::Event::Reader event);

/// False for what has events like a resource, but under the URL of another one: a file, a log, a join token.
bool is_resource_type(const std::string& type);

/// Waits until this member's log has all events that those members have by now. fault::unavailable if one of them does
/// not answer, or its events do not arrive.
outcome<void> await_events_of(const services& with, std::vector<member_facts> members);

/// Whether `of` names the same resource as right after the event with that number. A rename or deletion that was
/// reverted does not count. For a collection, this is about the resources that contain it.
bool is_same_since(const store& db, const resource_ref& of, uint64_t event);

/// The fields that updates under this name have changed after the event with that number.
std::set<field_path> fields_updated_since(const store& db, const resource_ref& of, uint64_t event);

/// Whether a client has acted on the resource or a part of it after that event, other than through `operation`.
bool is_used_by_others_since(const store& db, const resource_ref& of, uint64_t event, std::string_view operation);

/// Whether a guest may have mounted the custom volume after that event: a disk was pointed to it, and an instance was
/// started or may have had a disk plugged in. Also true if the events of a cluster member are missing.
bool may_have_been_mounted(const services& with, const resource_ref& volume, uint64_t event);

/// Whether another operation on the same entity runs or has taken effect after that event.
bool is_superseded_since(const store& db, uint64_t event, std::string_view operation);

/// Whether `of` still leads to the project that held the event's resource. A project's features can change that.
bool is_in_same_project(const snapshot& records, const resource_ref& of, schema::Event::Reader event);

/// The event of that create, update or rename, if the child of `operation` with this idempotency key has committed it
/// after the event `since`.
std::optional<message<schema::Event>> event_of_request(const store& db, uint64_t since, std::string_view operation,
                                                       std::string_view key, const planned_change& change);

/// The custom volumes that this operation itself has created after the event `since`, by their events' numbers.
std::map<uint64_t, resource_ref> volumes_created_by(const store& db, uint64_t since, std::string_view operation);

/// The lifecycle events of the child operations of the operation that has caused `last`, oldest first.
outcome<std::vector<message<schema::Event>>> events_of_operation(const store& db, schema::Event::Reader last);

} // namespace troupe
