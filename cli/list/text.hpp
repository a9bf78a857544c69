#pragma once

#include <string>
#include <string_view>

namespace troupe {

/// What users wrote, for a terminal: nothing in it can move the cursor, change colours or turn the direction of
/// writing. Line ends stay.
std::string printable(std::string_view text);

/// The same for JSON and quoted YAML, where such characters can be written as \\u001b.
std::string escaped(std::string_view text);

/// How many columns of a terminal it takes: characters of Chinese and most emoji take two, combining marks none.
size_t width_of(std::string_view text);

/// Its beginning and an ellipsis, together no wider than `width`; as it is, if it fits.
std::string shortened(std::string_view text, size_t width);

/// Numbers in it count as numbers: "c2" comes before "c10".
bool natural_less(std::string_view a, std::string_view b);

/// Words in lines of at most `width` columns, all but the first after `indent` blanks.
std::string wrap(const std::string& text, size_t indent, size_t width = 80);

} // namespace troupe
