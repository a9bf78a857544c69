#pragma once

#include "actors/records/resource_tables.hpp"
#include "messages/rights.hpp"

namespace troupe {

// How much a caller may see of a resource. Reads, lists, events, the history, plans, operations and errors all ask
// here.

enum class visibility : uint8_t { none, without_secrets, whole };

/// The entity whose permissions apply to that path: its own, or that of the resource that it is a part of.
entity guard_of_path(std::string_view project, std::string_view path);

/// Only who may change a resource sees its secrets.
visibility visibility_of(const principal& who, std::string_view project, std::string_view path);
/// The URL is not percent-encoded, and has `?project=` unless that is default.
bool may_see_url(const principal& who, std::string_view url);

/// An error whose `entity` is a URL names that resource, and so is replaced for a caller who may not see it.
error shown_error(const principal& who, error why);

} // namespace troupe
