#pragma once

#include "actors/records/records.hpp"

namespace troupe {

// An image's record as one project sees it. `project` is always the project that asks, which may inherit its images.
//
// A project that inherits its images but has its own profiles cannot use the profile list in an image's record, which
// names profiles of project default. Its lists are stored in table::counters. Without one, an image has "default".

bool has_own_image_profiles(const snapshot& records, std::string_view project);

/// The profiles of a new instance that names none.
std::vector<std::string> profiles_of_image(const snapshot& records, std::string_view project,
                                           schema::ImageSpec::Reader image);
/// Stores the list of a project that `has_own_image_profiles`.
write put_image_profiles(std::string_view project, std::string_view fingerprint, const std::vector<std::string>& names);

// These keep the projects' own lists in step with what they name. An empty `to` means that it is deleted.

void follow_image_change(batch& into, const snapshot& records, std::string_view from, std::string_view to);
void follow_profile_change(batch& into, const snapshot& records, std::string_view project, const std::string& from,
                           const std::string& to);
void follow_project_change(batch& into, const snapshot& records, std::string_view from, std::string_view to);

/// Turns a copy of the record into what clients are shown. Older records spell the architecture as the image does.
void show_image(const snapshot& records, std::string_view project, schema::ImageSpec::Builder image);
std::string etag_of_image(const snapshot& records, std::string_view project, const message<schema::ImageSpec>& image);

} // namespace troupe
