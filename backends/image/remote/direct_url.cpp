#include "backends/image/image_files.hpp"
#include "backends/image/remote/image_protocol.hpp"

namespace troupe {

// The URL is asked which image this server should take, and where that lies. What it is shows the file.
outcome<found_image> ask_direct(const image_place& place, const server_call& call) {
  web_transfer what;
  what.method = "HEAD";
  what.url = place.server;
  what.by = place.by;
  what.redirects_max = 5;
  what.whole_max = std::chrono::seconds{60};
  for (auto* product : {"LXD", "Incus"}) {
    what.headers.push_back(std::string{product} + "-Server-Architectures: " + place.what.architecture);
    what.headers.push_back(std::string{product} + "-Server-Version: 5.0.2");
  }
  auto reply = transfer_web(what, {}, call.stop);
  if (!reply) return tl::unexpected{reply.error()};
  auto either = [&](const std::string& name) {
    auto said = get(reply->headers, "lxd-image-" + name);
    return std::string{said.empty() ? get(reply->headers, "incus-image-" + name) : said};
  };
  auto hash = either("hash"), url = either("url");
  if (reply->status != 200)
    return fail(fault::backend_failed,
                shown_web_url(place.server) + " answered with status " + std::to_string(reply->status));
  if (!is_fingerprint(hash) || url.empty())
    return fail(fault::backend_failed,
                shown_web_url(place.server) + " does not say which image it has (LXD-Image-Hash and LXD-Image-URL)");
  return found_image::make([&](schema::FoundImage::Builder out) {
    auto spec = out.initSpec();
    auto path = shown_web_url(url);
    spec.setFingerprint(hash);
    spec.setFilename(path.substr(path.rfind('/') + 1));
    spec.setPublic(true);
    auto file = out.initFiles(1)[0];
    file.setUrl(url);
    file.setSha256(hash);
  });
}

} // namespace troupe
