#pragma once

#include "messages/error.hpp"

#include <nlohmann/json_fwd.hpp>
#include <string>
#include <string_view>

namespace troupe {

/// How much of an untrusted document is read. An alias counts like the value that it stands for.
struct yaml_limits {
  size_t bytes = 1 << 20;
  size_t nodes = 20'000;
  size_t nesting = 16;
};

/// A document as JSON: objects, arrays, null, and every other value as a string, as it is written. Read by the parser
/// that LXD's is a translation of, piece by piece: what is refused never takes more memory than the limits allow. A key
/// twice is refused. Aliases and merge keys (`<<: *anchor`) are resolved. `what` begins the sentences: "The image's
/// metadata.yaml".
outcome<nlohmann::json> json_of_yaml(std::string_view yaml, const std::string& what, yaml_limits limits = {});

/// A block of YAML that says the same; strings are quoted, so that none looks like something else, and each is read
/// back byte for byte.
std::string yaml_of_json(const nlohmann::json& from);

} // namespace troupe
