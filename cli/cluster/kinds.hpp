#pragma once

#include "cli/resources/kinds.hpp"

namespace troupe {

extern const client_kind member_kind, member_group_kind;

} // namespace troupe
