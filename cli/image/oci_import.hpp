#pragma once

#include "messages/error.hpp"

#include <optional>
#include <string>

namespace troupe {

class interrupt;

/// How skopeo names what the user has typed: an archive of `docker save` or `podman save`, an OCI layout, or
/// TRANSPORT:PATH[:IMAGE]. Empty for anything else, and for an archive that a server has exported.
std::string skopeo_source_of(const std::string& typed);

/// Converts such a source to the file that a server takes, in `directory`. Returns its path.
outcome<std::string> convert_oci_image(const std::string& source, const std::string& directory, const interrupt& stop);

/// The fingerprint of that file, once its content is verified. nullopt: it is another kind of file.
outcome<std::optional<std::string>> oci_fingerprint(int fd);

} // namespace troupe
