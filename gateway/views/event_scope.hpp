#pragma once

#include "actors/records/records.hpp"
#include "actors/records/visibility.hpp"
#include "messages/envelope.hpp"
#include "messages/error.hpp"
#include "messages/rights.hpp"

#include <string>
#include <string_view>
#include <vector>

namespace troupe {

/// The subjects of a project's stream, when none are named: the project's, and the server's for who may see all of it.
std::vector<std::string> usual_subjects(const principal& who, const std::string& project);

/// The subjects of "all projects": none for who may do everything, else those that he may follow now.
std::vector<std::string> all_subjects_of(const principal& who, const snapshot& records);

/// Who is restricted sees what his projects are, and nothing of the server. fault::forbidden.
outcome<void> judge_event_scope(const principal& who, bool durable, const std::vector<std::string>& subjects);
/// Refuses a tenant the subjects of a suspended project.
outcome<void> check_subjects_active(const principal& who, const snapshot& records,
                                    const std::vector<std::string>& subjects);

/// May he follow what happens there? Empty: what belongs to no project, but to the server.
bool may_follow(const principal& who, std::string_view project);

/// The event's source without its query.
std::string_view path_of_source(schema::Event::Reader event);
/// Whether the client could read the values in the event's changes from the resource itself.
bool may_see_changes(const store& db, const principal& who, schema::Event::Reader event);
/// The event without its changes, unless the client may see them.
message<schema::Event> as_seen_by(const store& db, const principal& who, const message<schema::Event>& event);

} // namespace troupe
