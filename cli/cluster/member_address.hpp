#pragma once

#include "cli/http/server.hpp"

namespace troupe {

inline constexpr const char* usual_member_port = "8443";

/// HOST:PORT at which the other members will reach this server. The first that there is: `typed`, the address that it
/// is configured with, that by which we reach it, that of its route to one of `peers` (HOST:PORT), that of its default
/// route, its only one.
outcome<std::string> member_address(const server& daemon, const std::string& typed,
                                    const std::vector<std::string>& peers = {});

/// What is wrong with a typed address; an empty text if nothing is.
std::string check_member_address(const std::string& typed);

} // namespace troupe
