#include "cli/apply/document_files.hpp"

#include "cli/base/fields.hpp"
#include "cli/yaml/typed_yaml.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"

#include <filesystem>
#include <set>
#include <unistd.h>
#include <yaml-cpp/yaml.h>

namespace troupe {

using nlohmann::json;

namespace {

outcome<json> read_apply_document(const std::string& text) {
  constexpr typed_yaml yaml{"Line "};
  auto root = TRY(yaml.document(text));
  if (root.IsNull()) return fail(fault::invalid, "The document is empty");
  auto out = json::object();
  TRY(yaml.members(root, "The document", [&](const std::string& key, const YAML::Node& value) {
    if (!value.IsSequence()) return yaml.value(value, yaml_shape::any, key).map([&](json read) { out[key] = read; });
    out[key] = json::array();
    outcome<void> done;
    for (auto entry = value.begin(); done && entry != value.end(); ++entry) {
      auto& fields = out[key].emplace_back(json::object());
      done = yaml.members(*entry, "An entry of " + key, [&](const std::string& name, const YAML::Node& field) {
        return yaml.value(field, yaml_shape::any, name).map([&](json read) { fields[name] = std::move(read); });
      });
    }
    return done;
  }));
  return out;
}

outcome<std::string> referenced_secret(const json& reference, const std::filesystem::path& directory) {
  if (reference.size() != 1) return fail(fault::invalid, "from_env and from_file must stand alone");
  if (reference.contains("from_env")) {
    auto name = text_of(reference, "from_env");
    const char* value = std::getenv(name.c_str());
    if (value == nullptr || *value == '\0')
      return fail(fault::invalid, "The environment variable " + name + " is not set");
    return value;
  }
  auto path = (directory / text_of(reference, "from_file")).string();
  auto value = TRY(read_whole_file(path));
  if (constexpr std::string_view mark = "\xEF\xBB\xBF"; value.starts_with(mark)) value.erase(0, mark.size());
  if (auto end = value.find_first_of("\r\n");
      end != std::string::npos && value.find_first_not_of("\r\n", end) == std::string::npos)
    value.resize(end);
  if (value.empty()) return fail(fault::invalid, path + " is empty");
  if (value.find('\0') != std::string::npos || parse_json(dump_json(value)) != value)
    return fail(fault::invalid, path + " is not UTF-8 text");
  return value;
}

outcome<void> resolve_secrets(json& entry, const std::filesystem::path& directory) {
  if (!entry.contains("config") || !entry["config"].is_object()) return {};
  for (const auto& [key, value] : entry["config"].items()) {
    if (!value.contains("from_env") && !value.contains("from_file")) continue;
    auto secret = referenced_secret(value, directory);
    if (!secret) return fail(secret.error().code, key + ": " + secret.error().message);
    value = {{"secret", *secret}};
  }
  return {};
}

outcome<void> merge_document_file(json& into, const input_file& file) {
  auto part = TRY(read_apply_document(file.text));
  for (const auto& [key, value] : part.items()) {
    if (value.is_array())
      for (auto& entry : value) TRY(resolve_secrets(entry, std::filesystem::path{file.path}.parent_path()));
    auto& known = into[key];
    auto is_blank = [](const json& one) { return one.is_null() || one == json(""); };
    if (is_blank(known))
      known = value;
    else if (known.is_array() && value.is_array())
      known.insert(known.end(), value.begin(), value.end());
    else if (!is_blank(value) && known != value)
      return fail(fault::invalid, "Its \"" + key + "\" differs from that of an earlier file");
  }
  return {};
}

// Hidden names are those of editors and version control.
outcome<std::set<std::string>> document_files_in(const std::string& path) {
  namespace fs = std::filesystem;
  std::error_code problem;
  if (path == "-" || !fs::is_directory(path, problem)) return std::set{path};
  std::set<std::string> out;
  for (fs::recursive_directory_iterator at{path, fs::directory_options::follow_directory_symlink, problem}, end;
       !problem && at != end; at.increment(problem)) {
    auto name = lower(at->path().filename().string());
    if (name.starts_with('.'))
      at.disable_recursion_pending();
    else if (name.ends_with(".yaml") || name.ends_with(".yml") || name.ends_with(".json"))
      out.insert(at->path().string());
    else if (std::error_code broken; !fs::exists(at->path(), broken))
      return fail(fault::invalid, "Cannot follow the link " + at->path().string());
  }
  if (problem) return fail(fault::invalid, "Cannot read all of " + path + ": " + problem.message());
  if (out.empty()) return fail(fault::invalid, path + " has no .yaml, .yml or .json files");
  return out;
}

} // namespace

outcome<std::vector<input_file>> read_input_files(const std::vector<std::string>& paths) {
  std::vector<input_file> out;
  std::set<std::filesystem::path> seen;
  for (const auto& path : paths) {
    auto files = TRY(document_files_in(path));
    for (const auto& file : files) {
      std::error_code missing;
      auto real = std::filesystem::canonical(file, missing);
      if (!seen.insert(missing ? std::filesystem::path{file} : real).second) continue;
      auto text = TRY(file == "-" ? read_all(STDIN_FILENO, "the standard input") : read_whole_file(file));
      out.push_back({file, std::move(text)});
    }
  }
  return out;
}

outcome<json> joined_document(const std::vector<input_file>& files, const std::vector<std::string>& paths) {
  auto out = json::object();
  for (const auto& file : files)
    if (auto merged = merge_document_file(out, file); !merged)
      return fail(merged.error().code,
                  (paths.size() == 1 && file.path == paths[0] ? "" : file.path + ": ") + merged.error().message);
  return out;
}

} // namespace troupe
