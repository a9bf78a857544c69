#pragma once

#include "runtime/base/certificate.hpp"

namespace troupe {

/// Creates DIRECTORY/NAME.crt and its key, DIRECTORY/NAME.key.
outcome<void> write_self_signed(const std::string& directory, const std::string& name,
                                const certificate_options& options);

std::string host_name();

} // namespace troupe
