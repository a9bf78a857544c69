#pragma once

#include <functional>
#include <nlohmann/json_fwd.hpp>
#include <string>

namespace troupe {

using image_test = std::function<bool(const nlohmann::json&)>;

/// One filter of `image list`, as `lxc` reads it: a part of an alias or fingerprint, or KEY=VALUE of a field or a
/// property. A property's key may be abbreviated, and its value be a regular expression. `from_streams`: the images are
/// those of a simplestreams server, whose aliases may be followed by an architecture.
image_test image_filter(const std::string& word, bool from_streams);

/// One filter of `image alias list`: a part of the alias or of its image's fingerprint.
image_test alias_filter(const std::string& word, bool from_streams);

} // namespace troupe
