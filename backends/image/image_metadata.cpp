#include "backends/image/bounded_yaml.hpp"
#include "backends/image/image_store.hpp"
#include "backends/image/unpack_rules.hpp"
#include "messages/boolean.hpp"
#include "messages/far_time.hpp"
#include "messages/time.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <stdexcept>

namespace troupe {
namespace {

using json = nlohmann::json;

/// Why the metadata is refused; its text is a sentence for a person.
struct refusal : std::runtime_error {
  using runtime_error::runtime_error;
};

[[noreturn]] void refuse(const std::string& sentence) { throw refusal{sentence}; }

/// Null: there is none, or nothing in it.
json part(const json& of, const char* name) {
  auto at = of.find(name);
  return at == of.end() ? json{} : *at;
}

std::string scalar(const json& node, const std::string& name) {
  if (node.is_null()) return {};
  if (!node.is_string()) refuse("\"" + name + "\" in the image's metadata.yaml must be a plain value");
  if (node.get_ref<const std::string&>().find('\0') != std::string::npos)
    refuse("\"" + name + "\" in the image's metadata.yaml has a zero byte");
  return node;
}

std::string one_line(const json& node, const std::string& name) {
  auto text = scalar(node, name);
  if (std::any_of(text.begin(), text.end(), [](unsigned char c) { return c < 0x20 || c == 0x7f; }))
    refuse("\"" + name + "\" in the image's metadata.yaml has control characters");
  return text;
}

int64_t seconds(const json& node, const std::string& name) {
  auto text = scalar(node, name);
  auto out = parse_number<int64_t>(text).value_or(-1);
  // Go's zero time, which Incus writes for an OCI image without a date.
  if (out == -62135596800) return 0;
  if (out < 0 || out > last_second)
    refuse("\"" + name + "\" in the image's metadata.yaml must be a time in seconds since 1970, not \"" +
           text.substr(0, 100) + '"');
  return out;
}

bool flag(const json& node, const std::string& name) {
  auto text = scalar(node, name);
  if (!text.empty() && !is_boolean(text)) refuse("\"" + name + "\" in the image's metadata.yaml must be true or false");
  return is_true(text);
}

config_map strings(const json& node, const std::string& name) {
  config_map out;
  if (node.is_null()) return out;
  if (!node.is_object()) refuse("\"" + name + "\" in the image's metadata.yaml must be a map");
  for (auto& [key, value] : node.items()) out[one_line(key, name)] = scalar(value, name + "." + key);
  return out;
}

struct template_row {
  std::string path, file;
  std::vector<std::string> when;
  bool create_only = false;
  config_map properties;
};

/// A plain relative path below templates/.
void check_template_file(const std::string& path, const std::string& file) {
  const auto bounded = "/" + file + "/";
  if (file.empty() || file.front() == '/' || bounded.find("/../") != bounded.npos)
    refuse("The template of \"" + path + "\" in the image's metadata.yaml must be a file below templates");
}

template_row read_template(const std::string& path, const json& node) {
  template_row out;
  const auto bounded = path + "/";
  if (path.empty() || path.front() != '/' || bounded.find("/../") != bounded.npos)
    refuse("The template target \"" + path + "\" in the image's metadata.yaml must be an absolute path");
  if (!node.is_object()) refuse("The template of \"" + path + "\" in the image's metadata.yaml must be a map");
  out.path = path;
  out.file = one_line(part(node, "template"), "template");
  check_template_file(path, out.file);
  auto when = part(node, "when");
  if (!when.is_null() && !when.is_array()) refuse("\"when\" in the image's metadata.yaml must be a list");
  for (auto& item : when) out.when.push_back(one_line(item, "when"));
  out.create_only = flag(part(node, "create_only"), "create_only");
  out.properties = strings(part(node, "properties"), "properties");
  return out;
}

std::vector<template_row> read_templates(const json& node) {
  std::vector<template_row> out;
  if (node.is_null()) return out;
  if (!node.is_object()) refuse("\"templates\" in the image's metadata.yaml must be a map");
  for (auto& [path, row] : node.items()) out.push_back(read_template(one_line(path, "templates"), row));
  return out;
}

message<schema::ImageMetadata> convert(const json& root) {
  if (!root.is_object()) refuse("The image's metadata.yaml is not a map");
  const auto architecture = one_line(part(root, "architecture"), "architecture");
  if (architecture.empty()) refuse("The image's metadata.yaml has no architecture");
  if (!root.contains("creation_date")) refuse("The image's metadata.yaml has no creation_date");
  const auto created = seconds(root["creation_date"], "creation_date");
  const auto expiry = part(root, "expiry_date");
  const auto expires = expiry.is_null() ? 0 : seconds(expiry, "expiry_date");
  const auto properties = strings(part(root, "properties"), "properties");
  const auto templates = read_templates(part(root, "templates"));
  return message<schema::ImageMetadata>::make([&](schema::ImageMetadata::Builder out) {
    out.setArchitecture(architecture);
    out.setCreationDate(created);
    out.setExpiryDate(expires);
    fill(out.initProperties(static_cast<unsigned>(properties.size())), properties);
    auto list = out.initTemplates(static_cast<unsigned>(templates.size()));
    for (unsigned i = 0; i < list.size(); ++i) {
      const auto& from = templates[i];
      list[i].setPath(from.path);
      auto to = list[i].initTemplate();
      fill(to.initWhen(static_cast<unsigned>(from.when.size())), from.when);
      to.setCreateOnly(from.create_only);
      to.setTemplate(from.file);
      fill(to.initProperties(static_cast<unsigned>(from.properties.size())), from.properties);
    }
  });
}

} // namespace

outcome<message<schema::ImageMetadata>> parse_metadata(std::string_view yaml) {
  if (yaml.size() > metadata_size_max) return fail(fault::too_large, "The image's metadata.yaml is larger than 1 MiB");
  auto all = json_of_yaml(yaml, "The image's metadata.yaml");
  if (!all) return tl::unexpected{all.error()};
  try {
    return convert(*all);
  } catch (const refusal& e) {
    return fail(fault::invalid, e.what());
  }
}

} // namespace troupe
