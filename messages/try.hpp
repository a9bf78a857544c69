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
/// `auto size = TRY(parse_size(text));`. Use it once per statement, and not inside a braced initializer, whose finished
/// members g++ would not destroy. A lambda that uses it must declare its return type.
#define TRY(...)                                                                                                       \
  ::troupe::detail::unwrap(__extension__({                                                                             \
    auto tried_outcome = (__VA_ARGS__);                                                                                \
    if (!tried_outcome) return ::tl::unexpected{std::move(tried_outcome.error())};                                     \
    std::move(tried_outcome);                                                                                          \
  }))
