#include "backends/image/remote/simplestreams.hpp"

#include "backends/image/image_files.hpp"
#include "backends/image/remote/foreign_json.hpp"
#include "backends/image/remote/image_catalog.hpp"
#include "messages/architecture_table.hpp"
#include "messages/config_map.hpp"
#include "messages/far_time.hpp"
#include "messages/json_read.hpp"
#include "messages/time.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>
#include <ctime>
#include <map>
#include <nlohmann/json.hpp>
#include <span>
#include <utility>

namespace troupe {
namespace {

constexpr size_t lists_max = 16, requirements_max = 64;
constexpr size_t items_max = 64; // of one version: its offers are pairs of them

// A path below the server's own URL, and nothing that means something else in one.
bool is_path(std::string_view path) {
  constexpr std::string_view others = "-._~:@!$&'()*+,;=/%";
  if (path.empty() || path.size() > foreign_text_max || path.front() == '/') return false;
  auto padded = '/' + std::string{path} + '/';
  if (padded.find("/../") != padded.npos || padded.find("/./") != padded.npos || padded.find("//") != padded.npos)
    return false;
  return std::all_of(path.begin(), path.end(), [&](unsigned char c) {
    return (c < 0x80 && std::isalnum(c)) || others.find(static_cast<char>(c)) != others.npos;
  });
}

// "20240131..." and "2024-01-31" as ns; 0: no such day.
int64_t day_of(std::string text) {
  std::erase(text, '-');
  std::tm parts{};
  if (text.size() < 8 || !std::all_of(text.begin(), text.begin() + 8, [](unsigned char c) { return std::isdigit(c); }))
    return 0;
  parts.tm_year = std::stoi(text.substr(0, 4)) - 1900;
  parts.tm_mon = std::stoi(text.substr(4, 2)) - 1;
  parts.tm_mday = std::stoi(text.substr(6, 2));
  auto seconds = timegm(&parts);
  return seconds > 0 ? time_of_seconds(seconds) : 0;
}

// ---- the files of a version

/// A root file system that goes with a metadata file, the best first.
struct root_kind {
  std::string_view ftype;
  std::vector<const char*> sums; // of the metadata and it together, in the metadata's item
  bool machine;
};
const std::vector<root_kind>& root_kinds() {
  static const std::vector<root_kind> rows{
      {"squashfs", {"combined_squashfs_sha256"}, false},
      {"root.tar.xz", {"combined_rootxz_sha256", "combined_sha256"}, false},
      {"disk-kvm.img", {"combined_disk-kvm-img_sha256"}, true},
      {"uefi1.img", {"combined_uefi1-img_sha256"}, true},
      {"disk1.img", {"combined_disk1-img_sha256"}, true},
  };
  return rows;
}
constexpr std::string_view metadata_types[] = {"lxd.tar.xz", "incus.tar.xz"};
constexpr std::string_view unified_types[] = {"lxd_combined.tar.gz", "incus_combined.tar.gz"};

bool is_one_of(std::span<const std::string_view> all, std::string_view one) {
  return std::find(all.begin(), all.end(), one) != all.end();
}

/// An image as a version offers it.
struct offer {
  std::string fingerprint;
  bool machine = false;
  std::string ftype;
  std::vector<const json*> files;
};

bool is_file(const json& item) { return is_path(word(item, "path")) && is_fingerprint(word(item, "sha256")); }

std::string first_sum(const json& metadata, const std::vector<const char*>& names) {
  for (auto* name : names)
    if (auto sum = word(metadata, name); is_fingerprint(sum)) return sum;
  return {};
}

std::vector<offer> offers_of(const json& version) {
  std::vector<offer> out;
  auto& items = part(version, "items");
  if (!items.is_object() || items.size() > items_max) return out;
  for (auto& metadata : items) {
    if (!is_one_of(metadata_types, word(metadata, "ftype")) || !is_file(metadata)) continue;
    for (auto& kind : root_kinds())
      for (auto& root : items)
        if (auto sum = first_sum(metadata, kind.sums);
            word(root, "ftype") == kind.ftype && is_file(root) && !sum.empty())
          out.push_back({sum, kind.machine, std::string{kind.ftype}, {&metadata, &root}});
  }
  for (auto& item : items)
    if (is_one_of(unified_types, word(item, "ftype")) && is_file(item))
      out.push_back({word(item, "sha256"), false, word(item, "ftype"), {&item}});
  return out;
}

// ---- choosing

/// A product whose alias or fingerprint fits, with one of its versions.
struct choice {
  const json* product;
  std::string serial;
  const json* version;
  offer what;
};

bool is_hex(std::string_view name) {
  return !name.empty() && name.size() <= 64 &&
         std::all_of(name.begin(), name.end(), [](char c) { return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'f'); });
}

std::vector<std::string> typed_aliases(const json& product, const wanted_image& wanted) {
  auto all = words_of(word(product, "aliases"));
  std::erase(all, "");
  for (auto& alias : all)
    if (alias.starts_with(wanted.prefix)) alias.erase(0, wanted.prefix.size());
  return all;
}

// A variant needs a newer CPU, so it is chosen only by its name: "26.04/amd64v3".
bool is_for(const json& product, std::string_view architecture) {
  auto arch = word(product, "arch");
  return arch != x86_64_variant && canonical_architecture(arch) == canonical_architecture(architecture);
}

// An alias is that of the wanted architecture, or names one itself: "debian/12/arm64".
bool has_alias(const json& product, const wanted_image& wanted) {
  std::string_view name = wanted.name;
  for (auto& alias : typed_aliases(product, wanted)) {
    if (name == alias && is_for(product, wanted.architecture)) return true;
    if (!name.starts_with(alias + '/')) continue;
    auto named = name.substr(alias.size() + 1);
    if (named == word(product, "arch") || (named != x86_64_variant && is_for(product, named))) return true;
  }
  return false;
}

template <class Use>
void each_offer(const json& product, Use use) {
  auto& versions = part(product, "versions");
  if (!versions.is_object()) return;
  for (auto& [serial, version] : versions.items())
    if (is_plain_line(serial) && day_of(serial) > 0)
      for (auto& what : offers_of(version)) use(serial, version, what);
}

// Serials begin with their day: the largest is the newest. Of one version the first kind is the best.
void prefer(std::optional<choice>& best, choice next) {
  if (!best || next.serial > best->serial) best = std::move(next);
}

// A parsed document takes ten times the memory of its text, so `use` gets one product at a time and none is kept.
template <class Use>
outcome<void> each_product(std::string_view text, Use use) {
  constexpr int product_depth = 2, depth_max = 32;
  constexpr size_t values_max = 1'000'000; // keys included; a product of Ubuntu's with 500 versions has 100,000
  struct too_large {};
  size_t held = 0, before_product = 0;
  bool in_products = false;
  auto keep = [&](int depth, json::parse_event_t event, json& parsed) {
    if (++held > values_max || depth > depth_max) throw too_large{};
    if (depth == 1 && event == json::parse_event_t::key) in_products = parsed == "products";
    if (!in_products || depth != product_depth) return true;
    if (event == json::parse_event_t::object_start) before_product = held;
    if (event != json::parse_event_t::object_end) return true;
    use(std::as_const(parsed));
    held = before_product;
    return false;
  };
  try {
    if (json::parse(text, keep, false).is_object()) return {};
  } catch (const too_large&) {
    return fail(fault::too_large, "a product in its list of images is too large or nested too deep");
  }
  return fail(fault::backend_failed, "its list of images cannot be read");
}

// ---- listing

/// Its newest container and its newest virtual machine, as far as it has such.
std::vector<choice> newest_of(const json& product) {
  std::optional<choice> container, machine;
  each_offer(product, [&](const std::string& serial, const json& version, const offer& what) {
    prefer(what.machine ? machine : container, {&product, serial, &version, what});
  });
  std::vector<choice> out;
  if (container) out.push_back(std::move(*container));
  if (machine) out.push_back(std::move(*machine));
  return out;
}

/// Leaves each alias to the newest container and the newest VM that have it: several products may have the same.
void settle_aliases(image_catalog& all, const std::vector<std::string>& serials) {
  auto key_of = [&](size_t at, const std::string& alias) {
    return std::pair{alias, all[at].image.read([](auto i) { return i.getSpec().getType(); })};
  };
  std::map<std::pair<std::string, schema::InstanceType>, size_t> targets;
  for (size_t at = 0; at < all.size(); ++at)
    for (auto& alias : all[at].aliases)
      if (auto& best = targets.try_emplace(key_of(at, alias), at).first->second; serials[at] > serials[best]) best = at;
  for (size_t at = 0; at < all.size(); ++at)
    std::erase_if(all[at].aliases, [&](auto& alias) { return alias.empty() || targets.at(key_of(at, alias)) != at; });
}

// ---- what is known of it

config_map properties_of(const choice& of) {
  auto& product = *of.product;
  config_map out;
  auto set = [&](const char* name, const std::string& value) {
    if (!value.empty()) out.emplace(name, value);
  };
  auto title = word(product, "release_title"), label = word(*of.version, "label");
  if (title.empty()) title = word(product, "release");
  set("os", word(product, "os"));
  set("release", word(product, "release"));
  set("version", word(product, "version"));
  set("variant", word(product, "variant"));
  set("architecture", word(product, "arch"));
  set("label", label);
  set("serial", of.serial);
  set("type", of.what.ftype);
  set("description", word(product, "os") + ' ' + title + ' ' + word(product, "arch") +
                         (label.empty() ? "" : " (" + label + ')') + " (" + of.serial + ')');
  for (auto* name : {"lxd_requirements", "requirements"}) {
    auto& all = part(product, name);
    if (!all.is_object() || all.size() > requirements_max) continue;
    for (auto& [key, value] : all.items())
      if (value.is_string() && is_plain_line(key) && is_plain_line(value.get_ref<const std::string&>()))
        out.emplace("requirements." + key, value);
  }
  return out;
}

found_image describe(const choice& of) {
  return found_image::make([&](schema::FoundImage::Builder out) {
    auto spec = out.initSpec();
    auto files = out.initFiles(static_cast<unsigned>(of.what.files.size()));
    uint64_t size = 0;
    for (unsigned i = 0; i < files.size(); ++i) {
      auto& file = *of.what.files[i];
      files[i].setUrl(word(file, "path"));
      files[i].setSha256(word(file, "sha256"));
      files[i].setSize(number(file, "size"));
      size += number(file, "size");
    }
    auto path = word(*of.what.files.front(), "path");
    auto properties = properties_of(of);
    fill(spec.initProperties(static_cast<unsigned>(properties.size())), properties);
    spec.setFingerprint(of.what.fingerprint);
    spec.setFilename(path.substr(path.rfind('/') + 1));
    spec.setArchitecture(std::string{canonical_architecture(word(*of.product, "arch"))});
    spec.setSize(static_cast<int64_t>(size));
    spec.setType(of.what.machine ? schema::InstanceType::VIRTUAL_MACHINE : schema::InstanceType::CONTAINER);
    spec.setPublic(true);
    spec.setCreatedAt(day_of(of.serial));
    spec.setExpiresAt(day_of(word(*of.product, "support_eol")));
    spec.setSplit(files.size() > 1);
  });
}

} // namespace

outcome<std::vector<std::string>> product_lists(std::string_view index) {
  auto document = parse_json_text(index).value_or(json{});
  auto& entries = part(document, "index");
  if (!entries.is_object()) return fail(fault::backend_failed, "its index is not a simplestreams index");
  std::vector<std::string> out;
  for (auto& entry : entries) {
    auto path = word(entry, "path");
    bool has_images = word(entry, "datatype") == "image-downloads" && !part(entry, "products").empty();
    if (has_images && is_path(path) && out.size() < lists_max) out.push_back(std::move(path));
  }
  return out;
}

outcome<std::optional<found_image>> find_product(std::string_view products, const wanted_image& wanted) {
  std::optional<found_image> by_alias, by_fingerprint;
  std::string newest, fingerprint;
  bool machine = wanted.type == "virtual-machine", hex = is_hex(wanted.name), ambiguous = false;
  auto read = each_product(products, [&](const json& product) {
    if (has_alias(product, wanted))
      for (auto& one : newest_of(product))
        if (one.what.machine == machine && one.serial > newest) {
          newest = one.serial;
          by_alias = describe(one);
        }
    if (!hex) return;
    each_offer(product, [&](const std::string& serial, const json& version, const offer& what) {
      if (!what.fingerprint.starts_with(wanted.name)) return;
      if (!by_fingerprint) {
        fingerprint = what.fingerprint;
        by_fingerprint = describe({&product, serial, &version, what});
      }
      ambiguous = ambiguous || what.fingerprint != fingerprint;
    });
  });
  if (!read) return tl::unexpected{read.error()};
  if (by_alias) return by_alias;
  if (ambiguous) return fail(fault::invalid, "more than one of its images matches the fingerprint");
  return by_fingerprint;
}

outcome<image_catalog> list_products(std::string_view products, const wanted_image& wanted) {
  image_catalog out;
  std::vector<std::string> serials;
  auto read = each_product(products, [&](const json& product) {
    if (!is_for(product, wanted.architecture) || out.size() > catalog_images_max) return;
    for (auto& one : newest_of(product)) {
      out.push_back({typed_aliases(product, wanted), describe(one)});
      serials.push_back(one.serial);
    }
  });
  if (!read) return tl::unexpected{read.error()};
  settle_aliases(out, serials);
  return out;
}

} // namespace troupe
