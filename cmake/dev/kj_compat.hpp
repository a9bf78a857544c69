#pragma once

// Cap'n Proto 0.9 relies on reversed comparisons that C++20 has since withdrawn (P2468), and clang has followed.
namespace kj {

class StringPtr;

template <class Text>
requires(__is_same(Text, StringPtr)) bool operator==(const char* left, const Text& right) { return right == left; }

} // namespace kj
