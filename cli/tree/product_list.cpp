#include "cli/tree/product_list.hpp"

#include "messages/architecture_table.hpp"
#include "messages/time.hpp"

#include <map>
#include <set>

namespace troupe {
namespace {

using nlohmann::json;

std::string property(const json& image, const std::string& name) {
  auto at = image.find("properties");
  return at != image.end() && at->is_object() ? at->value(name, "") : "";
}

std::string first_of(std::initializer_list<std::string> texts) {
  for (auto& text : texts)
    if (!text.empty()) return text;
  return {};
}

std::string architecture_of(const json& image) {
  return std::string{debian_architecture(kernel_architecture(image.value("architecture", "")))};
}

// ---- aliases

using alias_owners = std::map<std::string, const json*>;

alias_owners owners_of_aliases(const std::vector<tree_image>& images) {
  alias_owners out;
  for (auto& each : images)
    for (auto& alias : each.image.at("aliases")) out.emplace(alias.at("name"), &each.image);
  return out;
}

/// Clients put the architecture after an alias themselves, and leave out their own: what is "debian/12/arm64" on the
/// server is "debian/12" among the images for arm64, unless another of these has that name.
std::string short_alias(const std::string& alias, const json& image, const alias_owners& owners) {
  auto architecture = architecture_of(image);
  for (auto& end : {'/' + architecture, '/' + std::string{kernel_architecture(architecture)}}) {
    if (!alias.ends_with(end) || alias.size() == end.size()) continue;
    auto bare = alias.substr(0, alias.size() - end.size());
    auto owner = owners.find(bare);
    bool is_free = owner == owners.end() || owner->second == &image ||
                   (architecture_of(*owner->second) != architecture &&
                    owner->second->value("type", "") == image.value("type", ""));
    if (is_free) return bare;
  }
  return alias;
}

std::string aliases_of(const json& image, const alias_owners& owners) {
  std::set<std::string> names;
  for (auto& alias : image.at("aliases")) names.insert(short_alias(alias.at("name"), image, owners));
  std::string out;
  for (auto& name : names)
    if (name.find(',') == name.npos) out += (out.empty() ? "" : ",") + name; // a comma stands between two
  return out;
}

// ---- versions

/// Nanoseconds of a day written as "20240131"; 0: it is none.
int64_t day_of(const std::string& text) {
  if (text.size() < 8) return 0;
  return from_rfc3339(text.substr(0, 4) + '-' + text.substr(4, 2) + '-' + text.substr(6, 2) + "T00:00:00Z").value_or(0);
}

/// Readers take the day that a version's name begins with for the one on which the image was made.
std::string serial_of(const json& image) {
  if (auto serial = property(image, "serial"); day_of(serial) > 0) return serial;
  auto made = from_rfc3339(image.value("created_at", "")).value_or(0);
  if (made <= day_ns) made = from_rfc3339(image.value("uploaded_at", "")).value_or(0);
  auto text = to_rfc3339(std::max(made, day_ns)); // 2024-01-31T07:42:00Z
  return text.substr(0, 4) + text.substr(5, 2) + text.substr(8, 2) + '_' + text.substr(11, 5);
}

json requirements_of(const json& image) {
  constexpr std::string_view prefix = "requirements.";
  auto out = json::object();
  auto properties = image.value("properties", json::object());
  for (auto& [key, value] : properties.items())
    if (key.starts_with(prefix)) out[key.substr(prefix.size())] = value;
  return out;
}

json product_of(const tree_image& of, const alias_owners& owners) {
  auto& image = of.image;
  auto release = property(image, "release"), version = property(image, "version");
  auto aliases = aliases_of(image, owners);
  // Readers describe the image as "OS TITLE ARCHITECTURE (SERIAL)".
  auto title = first_of({version, release, property(image, "description"), aliases.substr(0, aliases.find(','))});
  json out{{"aliases", aliases},
           {"arch", architecture_of(image)},
           {"os", property(image, "os")},
           {"release", release},
           {"release_title", title},
           {"version", version},
           {"variant", property(image, "variant")},
           {"versions", {{serial_of(image), {{"items", of.items}, {"label", property(image, "label")}}}}}};
  // LXD and Incus each look for their own.
  if (auto requirements = requirements_of(image); !requirements.empty())
    out["lxd_requirements"] = out["requirements"] = requirements;
  if (auto end = image.value("expires_at", ""); from_rfc3339(end).value_or(0) > 0)
    out["support_eol"] = end.substr(0, 10);
  return out;
}

std::string name_of(const json& image) {
  auto part = [&](const char* name) { return first_of({property(image, name), "default"}) + ':'; };
  return part("os") + part("release") + architecture_of(image) + ':' + part("variant") +
         image.at("fingerprint").get<std::string>().substr(0, 12);
}

} // namespace

json product_list(const std::vector<tree_image>& images) {
  auto products = json::object();
  auto owners = owners_of_aliases(images);
  for (auto& each : images) products[name_of(each.image)] = product_of(each, owners);
  return {{"content_id", tree_content_id},
          {"datatype", "image-downloads"},
          {"format", "products:1.0"},
          {"products", products}};
}

json index_of(const json& products) {
  auto names = json::array();
  for (auto& [name, product] : products.at("products").items()) names.push_back(name);
  return {{"format", "index:1.0"},
          {"index",
           {{"images",
             {{"datatype", "image-downloads"},
              {"path", "streams/v1/images.json"},
              {"format", "products:1.0"},
              {"products", names}}}}}};
}

} // namespace troupe
