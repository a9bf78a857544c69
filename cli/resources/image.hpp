#pragma once

#include "cli/resources/resource.hpp"

namespace troupe {

/// The image that is typed: an alias, a fingerprint or how one begins; "office:debian/12". Its name is the fingerprint.
outcome<resource> find_image(const invocation& call, const std::string& typed);
outcome<resource> find_named_image(const invocation& call);

/// The alias that NAME names.
outcome<resource> find_named_alias(const invocation& call);

} // namespace troupe
