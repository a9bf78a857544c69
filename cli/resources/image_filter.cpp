#include "cli/resources/image_filter.hpp"

#include "cli/resources/kinds.hpp"
#include "cli/resources/stream_images.hpp"
#include "cli/text/pattern.hpp"
#include "messages/architecture_table.hpp"
#include "messages/json_text.hpp"

#include <algorithm>
#include <nlohmann/json.hpp>

namespace troupe {

using nlohmann::json;

namespace {

/// Short words such as "12" occur in many fingerprints by chance, so they match only at the start.
bool is_part_of_fingerprint(const std::string& word, const std::string& fingerprint) {
  constexpr size_t distinctive = 6;
  return word.size() < distinctive ? fingerprint.starts_with(word) : fingerprint.find(word) != fingerprint.npos;
}

bool has_alias_with(const json& image, const std::string& word, bool from_streams) {
  auto architecture = text_of(image, "architecture");
  auto names = from_streams ? stream_aliases(image, architecture) : std::vector<std::string>{};
  for (auto& alias : image.value("aliases", json::array()))
    names.push_back(text_of(alias, "name") + (from_streams ? "/" + architecture : ""));
  return std::ranges::any_of(names, [&](auto& name) { return name.find(word) != name.npos; });
}

image_test key_value_filter(const std::string& key, const std::string& value) {
  return [key, value, wanted = pattern{value}](const json& image) {
    if (abbreviates_key(key, "architecture") &&
        kernel_architecture(value) == kernel_architecture(text_of(image, "architecture")))
      return true;
    auto field = image.find(key);
    if (field != image.end() && (field->is_string() ? field->get<std::string>() : dump_json(*field)) == value)
      return true;
    auto properties = image.value("properties", json::object());
    for (auto& [name, text] : properties.items())
      if (abbreviates_key(key, name) && wanted.matches(text.get<std::string>())) return true;
    return value.empty() && field == image.end() && !properties.contains(key);
  };
}

} // namespace

image_test image_filter(const std::string& word, bool from_streams) {
  if (auto equals = word.find('='); equals != word.npos)
    return key_value_filter(word.substr(0, equals), word.substr(equals + 1));
  return [word, from_streams](const json& image) {
    return is_part_of_fingerprint(word, text_of(image, "fingerprint")) || has_alias_with(image, word, from_streams);
  };
}

image_test alias_filter(const std::string& word, bool from_streams) {
  return [word, from_streams](const json& alias) {
    auto name = text_of(alias, "name");
    if (from_streams) name.append("/").append(debian_architecture(alias["architectures"][0].get<std::string>()));
    return name.find(word) != word.npos || is_part_of_fingerprint(word, text_of(alias, "target"));
  };
}

} // namespace troupe
