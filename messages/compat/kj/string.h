// Stands before Cap'n Proto's header of this name in the include path. Debian 12's Cap'n Proto 0.9 relies on a reversed
// comparison that the standard has since withdrawn (P2468), so its own headers do not compile without this one.
#pragma once
#pragma GCC system_header

#include_next <kj/string.h>

namespace kj {

template <class Text>
  requires(__is_same(Text, StringPtr))
bool operator==(const char* left, const Text& right) {
  return right == left;
}

} // namespace kj
