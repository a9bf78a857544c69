#include "cli/remote/yaml_reader.hpp"

#include "cli/yaml/syntax.hpp"

#include <nlohmann/json.hpp>

namespace troupe {

using nlohmann::json;

namespace {

constexpr int depth_max = 100;

json to_json(const YAML::Node& node, int depth) {
  if (depth > depth_max) throw YAML::ParserException{node.Mark(), "the nesting is too deep"};
  if (node.IsMap()) {
    auto out = json::object();
    for (auto& [key, value] : yaml_members(node)) out[key.Scalar()] = to_json(value, depth + 1);
    return out;
  }
  if (node.IsSequence()) {
    auto out = json::array();
    for (auto member : node) out.push_back(to_json(member, depth + 1));
    return out;
  }
  if (!node.IsScalar()) return nullptr;
  auto& text = node.Scalar();
  if (node.Tag() == "!") return text; // in quotes
  for (auto* yes : {"true", "True", "TRUE"})
    if (text == yes) return true;
  for (auto* no : {"false", "False", "FALSE"})
    if (text == no) return false;
  return text;
}

} // namespace

outcome<json> yaml_to_json(const std::string& text, const std::string& what) {
  try {
    return to_json(load_first_yaml(text), 0);
  } catch (const YAML::Exception& why) {
    return fail(fault::invalid, what + ", line " + std::to_string(why.mark.line + 1) + ": " + why.msg);
  }
}

} // namespace troupe
