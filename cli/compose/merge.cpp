#include "cli/compose/merge.hpp"

#include "cli/base/fields.hpp"
#include "messages/config_key.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"

#include <span>

namespace troupe::compose {
namespace {

constexpr int extends_depth_max = 32;

/// Items of a list that have the same identity replace each other.
json item_identity(const std::string& list, const json& item) {
  if (!item.is_object() || !has_word("volumes tmpfs devices secrets configs", list)) return item;
  return trimmed(text_of(item, item.contains("target") ? "target" : "source"), "/");
}

void merge_list(json& into, const json& later, const std::string& key) {
  for (const auto& item : later) {
    auto same = std::find_if(into.begin(), into.end(),
                             [&](const json& one) { return item_identity(key, one) == item_identity(key, item); });
    (same == into.end() ? into.emplace_back() : *same) = item;
  }
}

void merge_value(json& into, const json& later, const std::string& key = "") {
  bool is_command = has_word("command entrypoint test", key) && !into.is_object();
  if (into.is_object() && later.is_object())
    for (const auto& [name, value] : later.items()) merge_value(into[name], value, name);
  else if (into.is_array() && later.is_array() && !is_command)
    merge_list(into, later, key);
  else if (!later.is_null() || !into.is_structured() || is_command)
    into = later;
}

void erase_path(json& from, std::span<const std::string> path) {
  if (path.empty() || !from.contains(path[0])) return;
  if (path.size() > 1) return erase_path(from[path[0]], path.subspan(1));
  from.erase(path[0]);
}

struct file_loader {
  const path_base& base;
  variables& known;

  outcome<file_tree> load(const input_file& file, const std::filesystem::path& directory) const {
    auto tree = TRY(parse_file(file, known));
    expand_short_forms(tree.root, {directory, base.home});
    return tree;
  }

  outcome<json> parent_service(const file_tree& tree, const json& extends, int depth) const {
    auto path = text_of(extends, "file"), name = text_of(extends, "service");
    if (path.empty()) return extended_service(tree, name, depth);
    auto text = TRY(read_whole_file(path));
    return extended_service(TRY(load({path, text}, std::filesystem::path{path}.parent_path())), name, depth);
  }

  outcome<json> extended_service(const file_tree& tree, const std::string& name, int depth) const {
    if (depth > extends_depth_max) return fail(fault::invalid, "the services extend each other in a cycle");
    if (!tree.root["services"].contains(name)) return fail(fault::invalid, "there is no service \"" + name + '"');
    auto own = tree.root["services"][name];
    if (!own.contains("extends")) return own;
    auto out = TRY(parent_service(tree, own["extends"], depth + 1));
    own.erase("extends");
    for (const auto& path : tree.replaced)
      if (path.size() > 2 && path[0] == "services" && path[1] == name) erase_path(out, std::span{path}.subspan(2));
    merge_value(out, own);
    return out;
  }

  outcome<void> resolve_extends(file_tree& tree) const {
    for (const auto& [name, service] : tree.root["services"].items()) {
      if (!service.contains("extends")) continue;
      auto whole = extended_service(tree, name, 0);
      if (!whole) return fail(fault::invalid, "services." + name + ".extends: " + whole.error().message);
      service = std::move(*whole);
    }
    return {};
  }
};

} // namespace

outcome<json> merged_files(const std::vector<input_file>& files, const path_base& base, variables& known) {
  file_loader loader{base, known};
  auto out = json::object();
  for (const auto& file : files) {
    auto tree = TRY(loader.load(file, base.directory));
    TRY(loader.resolve_extends(tree));
    for (const auto& path : tree.replaced) erase_path(out, path);
    merge_value(out, tree.root);
  }
  return out;
}

} // namespace troupe::compose
