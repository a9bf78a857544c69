#include "messages/release.hpp"

#include "messages/version.hpp"

namespace troupe {

std::string release_version() { return TROUPE_VERSION; }

} // namespace troupe
