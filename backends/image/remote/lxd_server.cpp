#include "backends/image/image_files.hpp"
#include "backends/image/remote/file_fetch.hpp"
#include "backends/image/remote/foreign_json.hpp"
#include "backends/image/remote/image_protocol.hpp"
#include "messages/architecture_table.hpp"
#include "messages/json_read.hpp"
#include "messages/percent.hpp"
#include "messages/time.hpp"

namespace troupe {
namespace {

constexpr size_t properties_max = 256;

std::string url_of(const image_place& place, const std::string& path, bool with_secret) {
  auto out = below(place.server, "1.0/images/" + path);
  auto add = [&, mark = '?'](std::string_view name, std::string_view value) mutable {
    if (value.empty()) return;
    (out += mark) += std::string{name} + '=' + percent_encoded(value);
    mark = '&';
  };
  add("project", place.project);
  if (with_secret) add("secret", place.secret);
  return out;
}

tl::unexpected<error> is_no_lxd(const image_place& place) {
  return fail(fault::backend_failed, shown_web_url(place.server) + " does not answer as an LXD server does");
}

outcome<json> ask(const image_place& place, const std::string& path, const cancel_token& stop) {
  auto answer = fetch_text(url_of(place, path, true), place.by, stop);
  if (!answer) return tl::unexpected{answer.error()};
  auto document = parse_json_text(*answer).value_or(json{});
  auto& metadata = part(document, "metadata");
  if (!metadata.is_object()) return is_no_lxd(place);
  return metadata;
}

// What is asked for may be either; a private image is named by its fingerprint, its aliases are not shown to strangers.
outcome<std::string> fingerprint_of(const image_place& place, const cancel_token& stop) {
  auto& name = place.what.name;
  if (!place.secret.empty() || is_fingerprint(name)) return name;
  auto alias = ask(place, "aliases/" + percent_encoded(name), stop);
  if (alias) return word(*alias, "target");
  if (alias.error().code == fault::not_found) return name;
  return tl::unexpected{alias.error()};
}

int64_t moment(const json& image, const char* name) { return from_rfc3339(word(image, name)).value_or(0); }

config_map properties_of(const json& image) {
  config_map out;
  auto& all = part(image, "properties");
  if (!all.is_object() || all.size() > properties_max) return out;
  for (auto& [key, value] : all.items())
    if (value.is_string() && is_plain_line(key) && is_plain_line(value.get_ref<const std::string&>()))
      out.emplace(key, value);
  return out;
}

std::string architecture_of(const json& image) {
  return std::string{canonical_architecture(word(image, "architecture"))};
}

found_image described(const image_place& place, const json& image) {
  auto fingerprint = word(image, "fingerprint");
  return found_image::make([&](schema::FoundImage::Builder out) {
    auto spec = out.initSpec();
    auto properties = properties_of(image);
    fill(spec.initProperties(static_cast<unsigned>(properties.size())), properties);
    auto file = word(image, "filename");
    spec.setFingerprint(fingerprint);
    spec.setFilename(file.substr(file.find_last_of("/\\") + 1)); // npos + 1 is 0
    spec.setArchitecture(architecture_of(image));
    spec.setSize(static_cast<int64_t>(number(image, "size")));
    bool machine = word(image, "type") == "virtual-machine";
    spec.setType(machine ? schema::InstanceType::VIRTUAL_MACHINE : schema::InstanceType::CONTAINER);
    spec.setPublic(place.secret.empty());
    spec.setCreatedAt(moment(image, "created_at"));
    spec.setExpiresAt(moment(image, "expires_at"));
    out.initFiles(1)[0].setUrl(url_of(place, fingerprint + "/export", false));
  });
}

std::vector<std::string> aliases_of(const json& image) {
  std::vector<std::string> out;
  if (auto& all = part(image, "aliases"); all.is_array())
    for (auto& alias : all)
      if (auto name = word(alias, "name"); !name.empty()) out.push_back(std::move(name));
  return out;
}

} // namespace

outcome<found_image> ask_lxd(const image_place& place, const server_call& call) {
  auto wanted = fingerprint_of(place, call.stop);
  if (!wanted) return tl::unexpected{wanted.error()};
  auto image = wanted->empty() ? fail(fault::not_found, "") : ask(place, percent_encoded(*wanted), call.stop);
  if (!image && image.error().code == fault::not_found) return no_such_image(place);
  if (!image) return tl::unexpected{image.error()};
  auto fingerprint = word(*image, "fingerprint");
  if (!is_fingerprint(fingerprint) || !fingerprint.starts_with(*wanted))
    return fail(fault::backend_failed, shown_web_url(place.server) + " returned a different image than was requested");
  return described(place, *image);
}

outcome<image_catalog> list_lxd(const image_place& place, const server_call& call) {
  auto answer = fetch_text(below(place.server, "1.0/images?recursion=1"), place.by, call.stop);
  if (!answer) return tl::unexpected{answer.error()};
  auto document = parse_json_text(*answer).value_or(json{});
  auto& images = part(document, "metadata");
  if (!images.is_array()) return is_no_lxd(place);
  image_catalog out;
  for (auto& image : images) {
    if (architecture_of(image) != place.what.architecture || !is_fingerprint(word(image, "fingerprint"))) continue;
    out.push_back({aliases_of(image), described(place, image)});
    if (auto good = check_catalog_size(place, out.size()); !good) return tl::unexpected{good.error()};
  }
  return out;
}

} // namespace troupe
