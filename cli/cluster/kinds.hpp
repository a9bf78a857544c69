#pragma once

#include "cli/resources/kinds.hpp"

namespace troupe {

extern const thing_kind member_kind, member_group_kind;

/// The texts of a list in an object, with `between` between them.
std::string listed(const nlohmann::json& object, const char* key, const char* between);

} // namespace troupe
