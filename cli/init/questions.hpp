#pragma once

#include "cli/base/questions.hpp"
#include "cli/init/standard.hpp"

#include <nlohmann/json_fwd.hpp>

namespace troupe {

/// What is wrong with a name; an empty text if nothing is.
std::string check_name(const std::string& name);

/// The value of `core.https_address`. `address` has no port; "all" stands for all addresses.
std::string listen_address(const std::string& address, const std::string& port);

/// Asks for the rest of `setup` in the order of `lxd init`; see preseed.hpp for its shape. `dir`: where a loop file
/// would lie.
outcome<nlohmann::json> ask_setup(questions& ask, const server& daemon, const surroundings& found,
                                  const std::string& dir, nlohmann::json setup);

} // namespace troupe
