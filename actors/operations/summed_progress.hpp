#pragma once

#include "actors/operations/operations.hpp"

namespace troupe {

/// The bytes of the descendants that have ended, by their IDs. It spares a caller who repeats the call their records.
using settled_bytes = std::map<std::string, uint64_t>;

/// The record with its `progress`, from its steps and its descendants. One that has ended or has no steps is unchanged.
operation_record with_summed_progress(const operation_record& record, const snapshot& records,
                                      settled_bytes* known = nullptr);

} // namespace troupe
