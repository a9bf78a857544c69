#pragma once

#include "messages/error.hpp"

#include <utility>

namespace troupe::detail {

template <class T>
T unwrap(outcome<T>&& result) {
  return std::move(*result);
}
inline void unwrap(outcome<void>&&) {}

} // namespace troupe::detail

/// Evaluates an `outcome`. Returns its error from the enclosing function, or else yields its value:
/// `auto size = TRY(parse_size(text));`. Do not use it inside a braced initializer, whose finished members g++ would
/// not destroy. A lambda that uses it must declare its return type.
#define TRY(...) TROUPE_TRY_AS(TROUPE_JOINED(tried_outcome_, __COUNTER__), __VA_ARGS__)

#define TROUPE_JOINED(a, b) TROUPE_JOINED_NOW(a, b)
#define TROUPE_JOINED_NOW(a, b) a##b
#define TROUPE_TRY_AS(name, ...)                                                                                       \
  ::troupe::detail::unwrap(__extension__({                                                                             \
    auto name = (__VA_ARGS__);                                                                                         \
    if (!name) return ::tl::unexpected{std::move(name.error())};                                                       \
    std::move(name);                                                                                                   \
  }))
