#include "backends/image/remote/simplestreams.hpp"

#include "backends/image/image_files.hpp"
#include "backends/image/remote/foreign_json.hpp"
#include "backends/image/remote/image_catalog.hpp"
#include "messages/architecture_table.hpp"
#include "messages/config_map.hpp"
#include "messages/time.hpp"

#include <algorithm>
#include <ctime>
#include <map>
#include <nlohmann/json.hpp>
#include <span>

namespace troupe {
namespace {

constexpr size_t lists_max = 16, requirements_max = 64;

std::vector<std::string> split(std::string_view list) {
  std::vector<std::string> out;
  for (size_t at = 0; at <= list.size();) {
    auto end = std::min(list.find(',', at), list.size());
    auto first = list.find_first_not_of(' ', at);
    if (first < end) out.emplace_back(list.substr(first, list.find_last_not_of(' ', end - 1) + 1 - first));
    at = end + 1;
  }
  return out;
}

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
  constexpr int64_t last = INT64_MAX / second_ns;
  auto seconds = timegm(&parts);
  return seconds > 0 && seconds < last ? seconds * second_ns : 0;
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
  if (!items.is_object()) return out;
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
  auto all = split(word(product, "aliases"));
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

struct choices {
  std::optional<choice> by_alias;
  std::vector<choice> by_fingerprint;
};

bool is_asked_for(const json& product, const wanted_image& wanted) {
  bool found = has_alias(product, wanted);
  if (!found && is_hex(wanted.name))
    each_offer(product, [&](auto&, auto&, const offer& what) { found |= what.fingerprint.starts_with(wanted.name); });
  return found;
}

// Lists are long, and a document takes ten times the memory of its text: only what is asked for is kept of one.
template <class Keep>
outcome<json> read_products(std::string_view text, Keep is_kept) {
  constexpr int product_depth = 2;
  auto keep = [&](int depth, json::parse_event_t event, json& parsed) {
    return depth != product_depth || event != json::parse_event_t::object_end || is_kept(parsed);
  };
  auto document = json::parse(text, keep, false);
  if (!document.is_object()) return fail(fault::backend_failed, "its list of images cannot be read");
  return document;
}

choices choose(const json& products, const wanted_image& wanted) {
  choices out;
  bool machine = wanted.type == "virtual-machine", hex = is_hex(wanted.name);
  if (!products.is_object()) return out;
  for (auto& product : products) {
    bool named = has_alias(product, wanted);
    each_offer(product, [&](const std::string& serial, const json& version, const offer& what) {
      if (named && what.machine == machine) prefer(out.by_alias, {&product, serial, &version, what});
      if (hex && what.fingerprint.starts_with(wanted.name))
        out.by_fingerprint.push_back({&product, serial, &version, what});
    });
  }
  return out;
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

/// False: nothing is left of it.
bool drop_older_versions(json& product) {
  auto kept = json::object();
  auto newest = newest_of(product);
  if (newest.empty()) return false;
  // Moved, not copied: a copy recurses as deep as the server has nested.
  for (auto& one : newest)
    if (!kept.contains(one.serial)) kept[one.serial] = std::move(product["versions"][one.serial]);
  product["versions"] = std::move(kept);
  return true;
}

/// What each alias leads to, for containers and for machines: several products may have the same.
using alias_targets = std::map<std::pair<std::string, bool>, const choice*>;

alias_targets targets_among(const std::vector<choice>& all, const wanted_image& wanted) {
  alias_targets out;
  for (auto& one : all)
    for (auto& alias : typed_aliases(*one.product, wanted))
      if (auto& best = out[{alias, one.what.machine}]; !best || one.serial > best->serial) best = &one;
  return out;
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
  auto document = json::parse(index, nullptr, false);
  auto& entries = part(document, "index");
  if (!entries.is_object()) return fail(fault::backend_failed, "its index is no simplestreams index");
  std::vector<std::string> out;
  for (auto& entry : entries) {
    auto path = word(entry, "path");
    bool has_images = word(entry, "datatype") == "image-downloads" && !part(entry, "products").empty();
    if (has_images && is_path(path) && out.size() < lists_max) out.push_back(std::move(path));
  }
  return out;
}

outcome<std::optional<found_image>> find_product(std::string_view products, const wanted_image& wanted) {
  auto document = read_products(products, [&](const json& product) { return is_asked_for(product, wanted); });
  if (!document) return tl::unexpected{document.error()};
  auto found = choose(part(*document, "products"), wanted);
  if (found.by_alias) return describe(*found.by_alias);
  auto& all = found.by_fingerprint;
  if (all.empty()) return std::nullopt;
  if (std::any_of(all.begin(), all.end(), [&](auto& each) { return each.what.fingerprint != all[0].what.fingerprint; }))
    return fail(fault::invalid, "more than one of its images matches the fingerprint");
  return describe(all.front());
}

outcome<image_catalog> list_products(std::string_view products, const wanted_image& wanted) {
  auto document = read_products(
      products, [&](json& product) { return is_for(product, wanted.architecture) && drop_older_versions(product); });
  if (!document) return tl::unexpected{document.error()};
  std::vector<choice> all;
  if (auto& kept = part(*document, "products"); kept.is_object())
    for (auto& product : kept) std::ranges::move(newest_of(product), std::back_inserter(all));
  auto targets = targets_among(all, wanted);
  image_catalog out;
  for (auto& one : all) {
    auto aliases = typed_aliases(*one.product, wanted);
    std::erase_if(aliases, [&](auto& alias) { return alias.empty() || targets.at({alias, one.what.machine}) != &one; });
    out.push_back({std::move(aliases), describe(one)});
  }
  return out;
}

} // namespace troupe
