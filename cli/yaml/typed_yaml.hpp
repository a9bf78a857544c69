#pragma once

#include "messages/error.hpp"

#include <functional>
#include <nlohmann/json_fwd.hpp>
#include <span>
#include <string>

namespace YAML {
class Node;
}

namespace troupe {

/// What a value is in the API. Whatever is text there stays as it was typed: 0755, 1.10, yes.
/// `any` takes the structure that was typed, with every scalar as text, except `ttl` of DNS entries, `attr` of UEFI
/// variables, `snat` of forwarded ports, and the dates and `create_only` of image metadata.
enum class yaml_shape { text, flag, list, map, map_of_maps, any };

struct yaml_field {
  const char* name;
  yaml_shape form;
};

/// Reads YAML as people save it (UTF-8 with or without a mark, UTF-16, any line ends) into the API's JSON, and says on
/// which line something is wrong.
class typed_yaml {
public:
  using member_taker = std::function<outcome<void>(const std::string& key, const YAML::Node& value)>;

  /// `place` begins what is said of mistakes: "Preseed line ", "Line ".
  explicit constexpr typed_yaml(const char* place) : place_{place} {}

  /// The only document of a text; null if the text says nothing.
  outcome<YAML::Node> document(const std::string& typed) const;
  /// `what` names the value in errors; `depth` counts the levels above it.
  outcome<nlohmann::json> value(const YAML::Node& node, yaml_shape form, const std::string& what, int depth = 0) const;
  /// Calls `each` for every member; refuses keys that occur twice. Null is an empty map.
  outcome<void> members(const YAML::Node& node, const std::string& what, const member_taker& each) const;
  tl::unexpected<error> wrong(const YAML::Node& node, const std::string& sentence) const;

private:
  outcome<std::string> text(const YAML::Node& scalar, const std::string& what) const;

  const char* place_;
};

} // namespace troupe
