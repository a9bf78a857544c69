#include "actors/images/remote_catalog.hpp"
#include "gateway/rest/page_routes.hpp"
#include "gateway/views/json_lists.hpp"
#include "messages/json_text.hpp"
#include "messages/time.hpp"

#include <nlohmann/json.hpp>

namespace troupe {
namespace {

nlohmann::json shown_entry(const catalog_entry& entry) {
  return entry.image.read([&](schema::FoundImage::Reader found) -> nlohmann::json {
    auto image = found.getSpec();
    auto all = to_map(image.getProperties());
    nlohmann::json properties;
    for (auto* name : {"os", "release", "variant", "description"}) properties[name] = get(all, name);
    return {{"aliases", entry.aliases},
            {"fingerprint", view(image.getFingerprint())},
            {"type", image.getType() == schema::InstanceType::CONTAINER ? "container" : "virtual-machine"},
            {"architecture", view(image.getArchitecture())},
            {"size", image.getSize()},
            {"created_at", to_rfc3339(image.getCreatedAt())},
            {"properties", std::move(properties)}};
  });
}

std::string catalog_json(const image_catalog& all) {
  json_list list;
  for (auto& entry : all) list.next() += dump_json(shown_entry(entry));
  return std::move(list).take();
}

// A launch is a POST, whose origin the door judges. This GET could be the picture or the link of any page, which name
// no origin and would have the daemon call a server of their choice with the visitor's rights.
bool comes_from_foreign_page(const http_request& request) {
  auto site = request.header("Sec-Fetch-Site");
  return request.header("Origin").empty() && (site == "cross-site" || site == "same-site");
}

} // namespace

void get_image_catalog(const rest_request& from) {
  if (comes_from_foreign_page(*from.http))
    return reply_error(from, {fault::forbidden, "Requests from this origin are not allowed"});
  list_remote_images request{from.head, {}, std::make_shared<cancel_token>()};
  auto protocol = from.http->parameter("protocol");
  request.place.protocol = protocol.empty() ? "lxd" : protocol; // as in an instance's source
  request.place.server = from.http->parameter("server");
  request.place.by.certificate = from.http->parameter("certificate");
  from.answer.on_gone([stop = request.stop] { stop->cancel(); });
  ask<image_catalog>(
      from, role::images,
      [from](outcome<image_catalog> all) {
        if (!all) return reply_error(from, all.error());
        reply_from_blocking_thread(from, [all = std::move(*all)] { return catalog_json(all); });
      },
      std::move(request));
}

} // namespace troupe
