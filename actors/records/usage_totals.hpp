#pragma once

#include "messages/profile.capnp.h"
#include "persist/store.hpp"

#include <array>
#include <map>

// What the instances of each project have used: table::counters has "usage/PROJECT-ID/MONTH/MEMBER", which only that
// member writes.
namespace troupe {

inline constexpr const char* usage_totals_key = "usage/";

/// The numbers of ProjectTotals, in their order.
using usage_amounts = std::array<uint64_t, 6>;

std::string usage_totals_prefix(const snapshot& records, const std::string& project);
/// Adds this member's amounts, by the ID of their project, to the current month.
batch add_usage_totals(const snapshot& records, const std::map<std::string, usage_amounts>& amounts);
/// Summed over all members, oldest first.
std::vector<message<schema::ProjectTotals>> usage_totals_of(const snapshot& records, const std::string& project);

} // namespace troupe
