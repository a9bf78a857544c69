#include "cli/compose/file_tree.hpp"

#include "cli/yaml/typed_yaml.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

#include <yaml-cpp/yaml.h>

namespace troupe::compose {
namespace {

constexpr typed_yaml compose_yaml{"Line "};
constexpr size_t tree_depth_max = 32, tree_nodes_max = 200'000; // aliases can repeat a node without end

struct tree_reader {
  variables& known;
  std::vector<key_path> replaced = {};
  key_path path = {};
  size_t nodes = 0;

  std::string place() const { return path.empty() ? "the file" : joined(path, "."); }

  outcome<json> scalar(const YAML::Node& node) const {
    auto text = TRY(compose_yaml.value(node, yaml_shape::text, place())).get<std::string>();
    if (node.Tag() == "?" && (lower(text) == "true" || lower(text) == "false")) return json(lower(text));
    auto done = interpolate(text, known);
    if (!done) return compose_yaml.wrong(node, place() + ": " + done.error().message);
    return json(*done);
  }

  outcome<json> child(const std::string& key, const YAML::Node& node) {
    path.push_back(key);
    if (node.Tag() == "!reset" || node.Tag() == "!override") replaced.push_back(path);
    auto out = read(node);
    path.pop_back();
    return out;
  }

  outcome<json> map(const YAML::Node& node) {
    auto out = json::object();
    TRY(compose_yaml.members(node, place(), [&](const std::string& key, const YAML::Node& member) -> outcome<void> {
      auto value = TRY(child(key, member));
      if (member.Tag() != "!reset") out[key] = std::move(value);
      return {};
    }));
    return out;
  }

  outcome<json> read(const YAML::Node& node) {
    if (path.size() > tree_depth_max || ++nodes > tree_nodes_max)
      return compose_yaml.wrong(node, "The file is too large or nested too deeply");
    if (node.IsNull()) return json{};
    if (node.IsScalar()) return scalar(node);
    if (node.IsMap()) return map(node);
    auto out = json::array();
    for (auto item : node) out.push_back(TRY(child(std::to_string(out.size()), item)));
    return out;
  }
};

outcome<file_tree> parse_text(const std::string& text, variables& known) {
  auto node = TRY(compose_yaml.document(text));
  if (node.IsNull()) return fail(fault::invalid, "The file is empty");
  tree_reader reader{known};
  auto root = TRY(reader.map(node));
  return file_tree{std::move(root), std::move(reader.replaced)};
}

} // namespace

bool is_compose_file(const input_file& file) {
  const auto root = compose_yaml.document(file.text);
  return root && root->IsMap() && ((*root)["services"] || (*root)["include"]);
}

std::string written_name(const input_file& file) {
  const auto root = compose_yaml.document(file.text);
  return root && root->IsMap() && (*root)["name"] ? (*root)["name"].Scalar() : "";
}

outcome<file_tree> parse_file(const input_file& file, variables& known) {
  auto out = parse_text(file.text, known);
  if (!out && file.path != "-") out.error().message.insert(0, file.path + ": ");
  return out;
}

} // namespace troupe::compose
