#include "actors/images/remote_place.hpp"

#include "actors/config/inherited_setting.hpp"
#include "actors/config/project_keys.hpp"
#include "actors/config/server_keys.hpp"
#include "actors/images/instance_image.hpp"
#include "actors/records/names.hpp"
#include "actors/records/project_homes.hpp"
#include "messages/architecture_table.hpp"
#include "messages/percent.hpp"
#include "messages/rights.hpp"
#include "runtime/base/sha256.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>

namespace troupe {
namespace {

constexpr std::string_view kept_answers = "image-found/";
constexpr int64_t answer_kept_ns = day_ns; // without its image

std::string wanted_architecture(const snapshot& records, std::string_view project) {
  auto chosen = inherited_setting(records, project, "images.default_architecture");
  return chosen.empty() ? host_architecture() : std::string{canonical_architecture(chosen)};
}

std::string or_lxd(std::string_view protocol) { return std::string{protocol.empty() ? "lxd" : protocol}; }

// A registry's answer may depend on credentials, so each project has its own.
image_place with_registry_access(image_place place, std::string_view project) {
  if (place.protocol != "oci") return place;
  place.project = project;
  place.secret.clear();
  if (place.what.type.empty()) place.what.type = "container";
  auto& url = place.server;
  if (auto end = url.rfind('@'); end != url.npos) {
    const size_t begin = url.starts_with("https://") || url.starts_with("http://") ? url.find("//") + 2 : 0;
    auto given = url.substr(begin, end - begin);
    place.credentials = percent_decoded(given).value_or(given);
    url.erase(begin, end + 1 - begin);
  }
  while (url.ends_with('/')) url.pop_back();
  return place;
}

std::vector<std::string> listed_servers(const config_map& project) {
  auto out = words_of(project_value_of(project, "restricted.images.servers"));
  for (auto& host : out) host = web_authority(host);
  return out;
}

} // namespace

std::optional<image_place> place_of(const snapshot& records, std::string_view project,
                                    schema::InstanceSource::Reader source, schema::InstanceType type) {
  if (view(source.getType()) != "image" || source.getServer().size() == 0) return std::nullopt;
  image_place out{or_lxd(view(source.getProtocol())), text(source.getServer()), text(source.getProject()),
                  text(source.getSecret())};
  out.what = {text(source.getAlias().size() ? source.getAlias() : source.getFingerprint()), std::string{word_of(type)},
              wanted_architecture(records, project)};
  out.by.certificate = text(source.getCertificate());
  return with_registry_access(std::move(out), project);
}

image_place place_of(const snapshot& records, std::string_view project, schema::ImagesPost::Source::Reader source) {
  bool direct = view(source.getType()) == "url";
  image_place out{direct ? "direct" : or_lxd(view(source.getProtocol())),
                  text(direct ? source.getUrl() : source.getServer()), text(source.getProject()),
                  text(source.getSecret())};
  // The stock client puts an alias into the fingerprint's field.
  out.what = {text(source.getFingerprint().size() ? source.getFingerprint() : source.getAlias()),
              text(source.getImageType()), wanted_architecture(records, project)};
  out.by.certificate = text(source.getCertificate());
  return with_registry_access(std::move(out), project);
}

image_place place_of(schema::ImageSpec::Reader image) {
  auto source = image.getUpdateSource();
  image_place out{text(source.getProtocol()), text(source.getServer()), text(source.getProject())};
  out.what = {text(source.getAlias()), text(source.getImageType()), text(source.getArchitecture())};
  out.by.certificate = text(source.getCertificate());
  return out;
}

// The daemon itself has chosen no server: it asks again for whoever did.
bool may_ask_anybody(const header& head) {
  return head.who.protocol != "internal" && head.who.may("admin", the_server());
}

outcome<web_route> route_to(const snapshot& records, const header& head, const image_place& place, bool trusted) {
  web_route out;
  out.http_proxy = server_text(records, "core.proxy_http");
  out.https_proxy = server_text(records, "core.proxy_https");
  out.ignore_hosts = server_text(records, "core.proxy_ignore_hosts");
  out.certificate = place.by.certificate;
  auto rules = project_config(records, head.project);
  if (trusted || !is_true(project_value_of(rules, "restricted"))) return out;
  out.public_only = true;
  out.known_hosts = listed_servers(rules);
  auto& known = out.known_hosts;
  if (known.empty() && place.protocol == "oci") // skopeo cannot be kept from private addresses
    return fail(fault::forbidden,
                "Project \"" + head.project + "\" may only use the registries that restricted.images.servers lists");
  if (known.empty() || std::find(known.begin(), known.end(), web_authority(place.server)) != known.end()) return out;
  return fail(fault::forbidden, "Image server " + shown_web_url(place.server) + " is not allowed in project \"" +
                                    head.project + "\" (restricted.images.servers=" +
                                    std::string{project_value_of(rules, "restricted.images.servers")} + ')');
}

bool needs_public_address(const snapshot& records, const std::string& project, std::string_view url) {
  auto rules = project_config(records, project);
  return is_true(project_value_of(rules, "restricted")) &&
         std::ranges::count(listed_servers(rules), web_authority(url)) == 0;
}

std::string answer_key(const image_place& place) {
  sha256_sum sum;
  for (auto* part : {&place.protocol, &place.server, &place.project, &place.secret, &place.by.certificate,
                     &place.what.name, &place.what.type, &place.what.architecture})
    sum.add({part->c_str(), part->size() + 1}); // with its zero: no part holds one
  return std::string{kept_answers} + sum.hex();
}

std::optional<found_image> answer_at(const snapshot& records, const std::string& key) {
  return load<schema::FoundImage>(records, table::meta, key);
}

batch remember_answer(const snapshot& records, const image_place& place, const found_image& answer) {
  batch out;
  auto key = answer_key(place);
  records.scan(table::meta, kept_answers, [&](std::string_view old, std::string_view bytes) {
    auto [fingerprint, at] = found_image::from_bytes(bytes).read([](schema::FoundImage::Reader i) {
      return std::pair{text(i.getSpec().getFingerprint()), i.getAnsweredAt()};
    });
    if (old != key && at + answer_kept_ns < now_ns() && projects_with_image(records, fingerprint).empty())
      out.writes.push_back(erase(table::meta, std::string{old}));
    return true;
  });
  out.writes.push_back(put(table::meta, key, answer));
  return out;
}

} // namespace troupe
