#pragma once

#include <optional>
#include <string>
#include <string_view>

// The decoders return nullopt for malformed input, which includes white space.
namespace troupe {

/// Two lower-case digits for each byte.
std::string to_hex(std::string_view bytes);
std::optional<std::string> from_hex(std::string_view text);

/// RFC 4648 section 4, with padding.
std::string to_base64(std::string_view bytes);
std::optional<std::string> from_base64(std::string_view text);

/// RFC 4648 section 5, without padding. Unused bits must be zero, so that a signed token has only one spelling.
std::string to_base64url(std::string_view bytes);
std::optional<std::string> from_base64url(std::string_view text);

} // namespace troupe
