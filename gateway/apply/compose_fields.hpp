#pragma once

#include "actors/records/field_values.hpp"

#include <optional>

namespace troupe {

/// An entry of a document with `origin: compose` has this among its declared values, so its record has it too.
inline const field_path origin_field{"origin"};

/// For a field that such an entry neither declares nor has declared in its `last` apply. A Compose file has no place
/// for most of Troupe's settings, so these keep their `live` value. nullopt: the rules of all documents apply.
std::optional<nlohmann::json> value_beyond_compose(const field_path& path, const field_values& declared,
                                                   const field_values& last, const field_values& live);

} // namespace troupe
