#include "cli/resources/stream_images.hpp"

#include "cli/remote/configuration.hpp"
#include "cli/remote/remote.hpp"
#include "cli/text/words.hpp"
#include "messages/architecture_table.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"

#include <algorithm>
#include <set>

namespace troupe {

using nlohmann::json;

namespace {

struct stream_root {
  std::string_view ftype;
  const char* sum; // in the metadata's item: of both files together
  const char* type;
};
constexpr stream_root stream_roots[] = {
    // the best first
    {"squashfs", "combined_squashfs_sha256", "container"},
    {"root.tar.xz", "combined_rootxz_sha256", "container"},
    {"root.tar.xz", "combined_sha256", "container"},
    {"disk-kvm.img", "combined_disk-kvm-img_sha256", "virtual-machine"},
    {"uefi1.img", "combined_uefi1-img_sha256", "virtual-machine"},
    {"disk1.img", "combined_disk1-img_sha256", "virtual-machine"},
};

std::string word(const json& object, const char* key) {
  auto at = object.find(key);
  return at != object.end() && at->is_string() ? at->get<std::string>() : std::string{};
}

const json& part(const json& object, const char* key) {
  static const json none = json::object();
  auto at = object.find(key);
  return at != object.end() && at->is_object() ? *at : none;
}

/// "20240131_07:42" or "2024-01-31" as a moment; the API's "never" if it does not begin with a day.
std::string moment_of(std::string serial) {
  std::erase(serial, '-');
  if (serial.size() < 8 || serial.find_first_not_of("0123456789") < 8) return "0001-01-01T00:00:00Z";
  return serial.substr(0, 4) + "-" + serial.substr(4, 2) + "-" + serial.substr(6, 2) + "T00:00:00Z";
}

json aliases_of(const json& product) {
  auto out = json::array();
  for (auto& name : comma_list(word(product, "aliases"))) out.push_back({{"name", name}, {"description", ""}});
  return out;
}

json image_of(const json& product, const std::string& serial, const char* type, std::string fingerprint,
              uint64_t size) {
  auto title = word(product, "release_title").empty() ? word(product, "release") : word(product, "release_title");
  auto variant = word(product, "variant");
  json properties{{"os", word(product, "os")}, {"release", word(product, "release")}, {"serial", serial}};
  for (auto& [name, value] : {std::pair{"variant", variant},
                              {"architecture", word(product, "arch")},
                              {"version", word(product, "version")},
                              {"label", word(part(part(product, "versions"), serial.c_str()), "label")}})
    if (!value.empty()) properties[name] = value;
  for (auto* section : {"requirements", "lxd_requirements"})
    for (auto& [name, value] : part(product, section).items())
      if (value.is_string()) properties["requirements." + name] = value;
  properties["description"] = word(product, "os") + " " + title +
                              (variant.empty() || variant == "default" ? "" : " " + variant) + " (" + serial + ")";
  return {{"aliases", aliases_of(product)},
          {"architecture", std::string{kernel_architecture(word(product, "arch"))}},
          {"fingerprint", std::move(fingerprint)},
          {"type", type},
          {"public", true},
          {"size", size},
          {"uploaded_at", moment_of(serial)},
          {"created_at", moment_of(serial)},
          {"expires_at", moment_of(word(product, "support_eol"))},
          {"properties", properties}};
}

uint64_t size_of(const json& item) {
  auto at = item.find("size");
  return at != item.end() && at->is_number_integer() ? at->get<uint64_t>() : 0;
}

/// Adds the images of a version whose type is not in `types` yet. Of several files for one type the best is taken.
void add_version(json& to, const json& product, const std::string& serial, const json& version,
                 std::set<std::string_view>& types) {
  auto& items = part(version, "items");
  auto find = [&](std::initializer_list<std::string_view> ftypes) -> const json* {
    for (auto ftype : ftypes)
      for (auto& item : items)
        if (word(item, "ftype") == ftype) return &item;
    return nullptr;
  };
  auto* metadata = find({"lxd.tar.xz", "incus.tar.xz"});
  for (auto& row : stream_roots) {
    auto* root = find({row.ftype});
    auto sum = metadata ? word(*metadata, row.sum) : "";
    if (root && !sum.empty() && types.insert(row.type).second)
      to.push_back(image_of(product, serial, row.type, sum, size_of(*metadata) + size_of(*root)));
  }
  auto* unified = find({"lxd_combined.tar.gz", "incus_combined.tar.gz"});
  if (unified && types.insert("container").second)
    to.push_back(image_of(product, serial, "container", word(*unified, "sha256"), size_of(*unified)));
}

/// Reads the JSON documents of one simplestreams remote.
class stream_reader {
public:
  stream_reader(const client_configuration& known, remote_entry entry, const interrupt* stop)
      : known_{known}, entry_{std::move(entry)}, stop_{stop} {
    while (entry_.address.ends_with('/')) entry_.address.pop_back();
  }

  /// `path` is relative to the remote's address. Redirects to mirrors are followed.
  outcome<json> read(const std::string& path) const {
    constexpr int redirects_max = 10;
    auto url = entry_.address + "/" + path;
    for (int redirects = 0; redirects <= redirects_max; ++redirects) {
      auto reply = TRY(get(url));
      auto location = reply.headers.find("location");
      if (reply.status / 100 == 3 && location != reply.headers.end()) {
        url = resolved(url, location->second);
        continue;
      }
      auto out = try_parse_json(reply.body);
      if (reply.status == 200 && out.is_object()) return out;
      return fail(fault::backend_failed, url + " is not an image index (status " + std::to_string(reply.status) + ")");
    }
    return fail(fault::backend_failed, entry_.address + "/" + path + " redirects too often");
  }

private:
  /// "https://host:port" of a URL.
  static std::string origin_of(const std::string& url) { return url.substr(0, url.find('/', sizeof "https://" - 1)); }

  static std::string resolved(const std::string& base, const std::string& location) {
    if (location.starts_with("//")) return "https:" + location;
    if (location.starts_with('/')) return origin_of(base) + location;
    return location.find("://") != location.npos ? location : base.substr(0, base.rfind('/') + 1) + location;
  }

  outcome<http_reply> get(const std::string& url) const {
    constexpr int silence_ms_max = 120'000;
    if (!url.starts_with("https://")) return fail(fault::invalid, "An image server must use https://, not " + url);
    auto at = TRY(endpoint_of(known_, {.name = entry_.name, .address = url, .is_public = true}, ""));
    // The stored certificate is that of the remote itself. The host's authorities verify a mirror.
    if (origin_of(url) != origin_of(entry_.address)) at.server_certificate.clear();
    auto target = url.substr(origin_of(url).size());
    return http_client{at, stop_}.send({.target = target.empty() ? "/" : target, .timeout_ms = silence_ms_max});
  }

  const client_configuration& known_;
  remote_entry entry_;
  const interrupt* stop_;
};

/// Also accepts the kernel's name after the alias, as the daemon does: "debian/12/x86_64".
bool is_named(const json& image, const std::string& name, std::string_view architecture) {
  auto names = stream_aliases(image, architecture);
  for (auto& alias : image["aliases"]) names.push_back(word(alias, "name") + "/" + word(image, "architecture"));
  return std::ranges::contains(names, name);
}

/// Several products may have one alias, and then the newest has it.
const json* find_by_alias(const json& images, const std::string& name, std::string_view architecture,
                          std::string_view type) {
  const json* best = nullptr;
  for (auto& image : images)
    if (word(image, "type") == type && is_named(image, name, architecture) &&
        (!best || image["properties"]["serial"] > (*best)["properties"]["serial"]))
      best = &image;
  return best;
}

outcome<const json*> find_by_fingerprint(const json& images, const std::string& start) {
  const json* found = nullptr;
  for (auto& image : images) {
    if (!word(image, "fingerprint").starts_with(start)) continue;
    if (found && (*found)["fingerprint"] != image["fingerprint"])
      return fail(fault::invalid, "More than one image matches the fingerprint " + start);
    found = &image;
  }
  return found;
}

} // namespace

bool is_stream_remote(const std::string& typed) {
  auto name = split_name(typed);
  if (!name.has_remote) return false;
  auto entry = client_configuration::load().and_then([&](auto&& known) { return known.find(name.remote); });
  return entry && entry->protocol == "simplestreams";
}

json images_of_products(const json& products) {
  auto out = json::array();
  for (auto& product : part(products, "products")) {
    auto& versions = part(product, "versions").get_ref<const json::object_t&>();
    std::set<std::string_view> types;
    // Keys are sorted, and serials start with their day.
    for (auto at = versions.rbegin(); at != versions.rend(); ++at)
      add_version(out, product, at->first, at->second, types);
  }
  return out;
}

outcome<json> read_stream_images(const std::string& typed, const interrupt* stop) {
  auto known = TRY(client_configuration::load());
  auto entry = TRY(known.find(split_name(typed).remote));
  stream_reader from{known, entry, stop};
  auto index = TRY(from.read("streams/v1/index.json"));
  auto out = json::array();
  for (auto& list : part(index, "index")) {
    if (word(list, "datatype") != "image-downloads") continue;
    auto products = TRY(from.read(word(list, "path")));
    for (auto& image : images_of_products(products)) out.push_back(std::move(image));
  }
  return out;
}

std::vector<std::string> stream_aliases(const json& image, std::string_view architecture) {
  bool native = word(image, "architecture") == kernel_architecture(architecture);
  std::vector<std::string> out;
  for (auto& alias : image["aliases"]) {
    if (native) out.push_back(word(alias, "name"));
    out.push_back(word(alias, "name") + "/" + word(part(image, "properties"), "architecture"));
  }
  return out;
}

outcome<json> find_stream_image(const json& images, const std::string& name, std::string_view architecture, bool vm) {
  auto wanted = name.empty() ? "default" : name;
  auto* found = vm ? nullptr : find_by_alias(images, wanted, architecture, "container");
  if (!found) found = find_by_alias(images, wanted, architecture, "virtual-machine");
  if (!found) {
    auto matched = TRY(find_by_fingerprint(images, wanted));
    found = matched;
  }
  if (!found)
    return fail(fault::not_found, std::string{"The image server has no "} + (vm ? "VM " : "") + "image \"" + wanted +
                                      "\" for " + std::string{architecture});
  auto out = *found;
  out["aliases"] = json::array();
  for (auto& alias : stream_aliases(*found, architecture))
    out["aliases"].push_back({{"name", alias}, {"description", ""}});
  return out;
}

} // namespace troupe
