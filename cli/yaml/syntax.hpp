#pragma once

#include <string>
#include <string_view>
#include <utility>
#include <vector>
#include <yaml-cpp/yaml.h>

namespace troupe {

/// Parses all documents of a text, whatever its line ends are. Throws YAML::Exception. The message names a tab or an
/// unusual space near the error, because these look like ordinary spaces in an editor.
std::vector<YAML::Node> load_yaml(std::string text);
/// The same for the first document only; null if there is none.
YAML::Node load_first_yaml(std::string text);

using yaml_member = std::pair<YAML::Node, YAML::Node>; // key and value

/// The members of a map, with merge keys (`<<: *anchor`, `<<: [*a, *b]`) resolved. The map's own keys override merged
/// keys wherever they stand, and an earlier map of a list overrides a later one. Own keys that occur twice are returned
/// twice. Throws YAML::Exception for an invalid merge, and for a key that is indented with an unusual space.
std::vector<yaml_member> yaml_members(const YAML::Node& map);

/// Text to append to an error: it names the first tab or unusual space in `text` that stands where YAML needs an
/// ordinary space. Empty if there is none.
std::string whitespace_hint(std::string_view text);

} // namespace troupe
