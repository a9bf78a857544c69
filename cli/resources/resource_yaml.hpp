#pragma once

#include "cli/yaml/typed_yaml.hpp"

#include <nlohmann/json_fwd.hpp>
#include <span>
#include <string>

// The YAML of one resource. A field that `show` of Troupe, LXD or Incus prints, but that is not among `fields`, is
// left out. Any other field is an error, at any depth: the server would ignore it.
namespace troupe {

/// Reads the text of an `edit` command. `present` is the resource as its server shows it, whose fields are known too.
/// An empty text is an error.
outcome<nlohmann::json> read_edited_yaml(const std::string& noun, std::span<const yaml_field> fields,
                                         const nlohmann::json& present, const std::string& text);

/// Reads the definition of a new resource. A field without a value is left out, so that the server's default applies.
outcome<nlohmann::json> read_defining_yaml(const std::string& noun, std::span<const yaml_field> fields,
                                           const std::string& text);

} // namespace troupe
