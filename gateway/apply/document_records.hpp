#pragma once

#include "gateway/apply/change_set.hpp"

namespace troupe {

// A named document as a resource. Those of 1.0.39 and earlier exist only in the records of what they list, and get an
// owner at their next change.

using document_record = message<schema::Document>;

/// Adds the write of the document's own record to the commit of an apply or a release.
void record_document(batch& into, const snapshot& records, const principal& who, const change_set& changes);

/// Another caller than its owner needs the permission to edit all that the document lists.
outcome<void> check_may_change_document(const api_session& session, const std::string& name);

/// Those of the session's project, with the resources that the caller may see.
std::vector<document_record> shown_documents(const api_session& session);
/// Also compares each resource with what the last apply has left.
outcome<document_record> shown_document(const api_session& session, const std::string& name);

/// No URLs: all its resources.
outcome<change_set> plan_release(const api_session& session, const std::string& name,
                                 const std::vector<std::string>& urls);

/// Adds a note for each resource that the apply creates because the document's own has another name or place now.
void note_renamed_resources(const api_session& session, change_set& changes);

} // namespace troupe
