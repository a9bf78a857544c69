#include "cli/yaml/typed_yaml.hpp"

#include "cli/yaml/syntax.hpp"
#include "messages/config_map.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>
#include <kj/encoding.h>
#include <nlohmann/json.hpp>
#include <set>
#include <yaml-cpp/yaml.h>

namespace troupe {

using nlohmann::json;

namespace {

constexpr std::string_view untrue[] = {"false", "no", "off", "0", "n", ""};

tl::unexpected<error> syntax_error(const char* place, const YAML::Exception& problem) {
  return fail(fault::invalid, place + std::to_string(problem.mark.line + 1) + ": " + problem.msg);
}

bool is_number_field(std::string_view path) {
  return path == "entries.ttl" || path == "creation_date" || path == "expiry_date" ||
         (path.starts_with("variables.") && path.ends_with(".attr"));
}

bool is_flag_field(std::string_view path) {
  return path == "ports.snat" || (path.starts_with("templates.") && path.ends_with(".create_only"));
}

} // namespace

tl::unexpected<error> typed_yaml::wrong(const YAML::Node& node, const std::string& sentence) const {
  return fail(fault::invalid, place_ + std::to_string(node.Mark().line + 1) + ": " + sentence +
                                  (node.IsScalar() ? whitespace_hint(node.Scalar()) : ""));
}

outcome<YAML::Node> typed_yaml::document(const std::string& typed) const {
  try {
    auto all = load_yaml(typed);
    all.erase(std::remove_if(all.begin(), all.end(), [](auto& one) { return one.IsNull(); }), all.end());
    if (all.size() > 1) return wrong(all[1], "Found a second YAML document, but only one is allowed");
    return all.empty() ? YAML::Node{} : all[0];
  } catch (const YAML::Exception& problem) {
    return syntax_error(place_, problem);
  }
}

// Which of the old encodings it is cannot be told from the bytes, so nothing is guessed.
outcome<std::string> typed_yaml::text(const YAML::Node& scalar, const std::string& what) const {
  auto& typed = scalar.Scalar();
  if (!kj::encodeUtf32(kj::arrayPtr(typed.data(), typed.size())).hadErrors) return typed;
  return wrong(scalar, "The text in " + what +
                           " is not in UTF-8, but perhaps in Latin-1 or Windows-1252: save the file in UTF-8, or "
                           "convert it with iconv -f WINDOWS-1252 -t UTF-8");
}

outcome<void> typed_yaml::members(const YAML::Node& node, const std::string& what, const member_taker& each) const {
  if (node.IsNull()) return {};
  if (!node.IsMap()) return wrong(node, what + " must be a map");
  std::set<std::string> seen;
  std::vector<yaml_member> all;
  try {
    all = yaml_members(node);
  } catch (const YAML::Exception& problem) {
    return syntax_error(place_, problem);
  }
  for (auto& member : all) {
    if (!member.first.IsScalar()) return wrong(member.first, "A key in " + what + " must be text");
    auto key = TRY(text(member.first, what));
    if (!seen.insert(key).second) return wrong(member.first, "Duplicate key in " + what + ": " + key);
    TRY(each(key, member.second));
  }
  return {};
}

outcome<json> typed_yaml::value(const YAML::Node& node, yaml_shape form, const std::string& what, int depth) const {
  constexpr int depth_max = 8; // an alias can make a node contain itself
  if (depth > depth_max) return wrong(node, "The value of " + what + " is nested too deeply");
  auto inner = form == yaml_shape::any ? form : form == yaml_shape::map_of_maps ? yaml_shape::map : yaml_shape::text;
  if (form == yaml_shape::any && node.IsNull()) return json{};
  if (form == yaml_shape::any && node.IsScalar() && is_number_field(what))
    if (auto number = parse_number<uint64_t>(node.Scalar())) return json(*number);
  if (form == yaml_shape::any && is_flag_field(what)) form = yaml_shape::flag;
  if (form == yaml_shape::any)
    form = node.IsMap() ? yaml_shape::map : node.IsSequence() ? yaml_shape::list : yaml_shape::text;
  if (form == yaml_shape::map || form == yaml_shape::map_of_maps) {
    json out = json::object();
    TRY(members(node, what, [&](const std::string& key, const YAML::Node& member) {
      return value(member, inner, what + "." + key, depth + 1).map([&](json read) { out[key] = std::move(read); });
    }));
    return out;
  }
  if (form == yaml_shape::list) {
    json out = json::array();
    if (node.IsNull()) return out;
    if (!node.IsSequence()) return wrong(node, what + " must be a list");
    for (auto entry : node) out.push_back(TRY(value(entry, inner, what, depth + 1)));
    return out;
  }
  if (!node.IsNull() && !node.IsScalar()) return wrong(node, "The value of " + what + " must be a single value");
  auto typed = node.IsNull() ? outcome<std::string>{""} : text(node, what);
  if (!typed) return tl::unexpected{typed.error()};
  if (form == yaml_shape::text) return json(*typed);
  bool yes = is_true(*typed);
  if (!yes && std::find(std::begin(untrue), std::end(untrue), lower(*typed)) == std::end(untrue))
    return wrong(node, "The value of " + what + " must be true or false");
  return json(yes);
}

} // namespace troupe
