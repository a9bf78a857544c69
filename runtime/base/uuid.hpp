#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace troupe {

/// A time-ordered UUID (version 7 of RFC 9562): of two made by this process, the later one is greater, also as text.
std::string make_uuid_v7();

/// A random UUID (version 4), which does not reveal when it was made.
std::string make_uuid_v4();

/// Hexadecimal digits in groups of 8, 4, 4, 4 and 12.
bool is_uuid(std::string_view text);

/// A deterministic UUID (version 8) from the SHA-256 of the text.
std::string uuid_of(std::string_view text);

/// From the kernel, and good for secrets. They throw if the kernel has none to give.
std::string random_bytes(size_t count);
std::string random_hex(size_t bytes); // two lower-case digits for each byte
uint32_t random_number();

} // namespace troupe
