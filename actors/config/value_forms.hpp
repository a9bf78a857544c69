#pragma once

#include "net/network_keys.hpp"

/// The forms that several key tables of the actors use. value_forms.cpp says what each accepts.
namespace troupe::forms {

extern const value_form whole, integer, level, size, line, lines, names, path, path_patterns, mode;
extern const value_form memory, cpus, allowance, rlimit, idmap, user_key, span, times, pattern, compression;
inline constexpr value_form owner_id = range<0, UINT32_MAX - 1>;

} // namespace troupe::forms
