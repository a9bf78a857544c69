#include "backends/image/remote/image_server.hpp"

#include "backends/image/image_files.hpp"
#include "backends/image/image_receiver.hpp"
#include "backends/image/oci/registry.hpp"
#include "backends/image/remote/file_fetch.hpp"
#include "backends/image/remote/image_protocol.hpp"
#include "messages/percent.hpp"

#include <algorithm>

namespace troupe {
namespace {

constexpr image_protocol protocols[] = {
    {"simplestreams", ask_simplestreams, list_simplestreams},
    {"lxd", ask_lxd, list_lxd},
    {"incus", ask_lxd, list_lxd}, // the same requests
    {"direct", ask_direct, nullptr},
    {"oci", oci::ask_registry, nullptr},
};

const image_protocol* find_protocol(std::string_view name) {
  auto at = std::find_if(std::begin(protocols), std::end(protocols), [&](auto& row) { return row.name == name; });
  return at == std::end(protocols) ? nullptr : at;
}

uint64_t size_of_files(const found_image& image) {
  return image.read([](schema::FoundImage::Reader i) {
    uint64_t sum = 0;
    for (auto file : i.getFiles()) sum += file.getSize();
    return std::max<uint64_t>(sum, static_cast<uint64_t>(std::max<int64_t>(0, i.getSpec().getSize())));
  });
}

std::vector<remote_file> files_of(const found_image& image, const image_place& place) {
  std::vector<remote_file> out;
  image.read([&](schema::FoundImage::Reader i) {
    for (auto file : i.getFiles()) out.push_back({text(file.getUrl()), text(file.getSha256()), file.getSize()});
  });
  // A secret is good for a moment: it is kept with nothing.
  if (!place.secret.empty())
    for (auto& file : out)
      file.url += (file.url.find('?') == file.url.npos ? "?secret=" : "&secret=") + percent_encoded(place.secret);
  return out;
}

} // namespace

outcome<void> check_image_place(const image_place& place) {
  if (!find_protocol(place.protocol))
    return fail(fault::invalid, "Unknown protocol of an image server: \"" + place.protocol + '"');
  auto& url = place.server;
  if (!url.starts_with("https://") || !is_plain_url(url))
    return fail(fault::invalid, "An image server must have an https URL, not \"" + url.substr(0, url_bytes_max) + '"');
  if (place.protocol != "direct" && url.find_first_of("?#") != url.npos)
    return fail(fault::invalid, "The URL of an image server must not have a query");
  return {};
}

outcome<found_image> ask_image_server(const image_place& place, const server_call& call) {
  if (auto good = check_image_place(place); !good) return tl::unexpected{good.error()};
  return find_protocol(place.protocol)->ask(place, call);
}

outcome<image_catalog> list_image_server(const image_place& place, const server_call& call) {
  if (auto good = check_image_place(place); !good) return tl::unexpected{good.error()};
  auto* list = find_protocol(place.protocol)->list;
  if (!list) return fail(fault::invalid, "Protocol \"" + place.protocol + "\" has no list of images");
  auto all = list(place, call);
  if (!all) return all;
  for (auto& entry : *all)
    if (entry.aliases.empty())
      entry.aliases.push_back(entry.image.read([](auto i) { return text(i.getSpec().getFingerprint()); }));
  return all;
}

outcome<image_upload> fetch_image(const found_image& image, const image_place& place, const std::string& spool,
                                  uint64_t bytes_max, const progress_sink& progress, const cancel_token& stop) {
  auto total = size_of_files(image);
  auto room = std::min(bytes_max, room_in(spool));
  if (total > room)
    return fail(fault::too_large, "The image has " + std::to_string(total) + " bytes, but only " +
                                      std::to_string(room) + " are available");
  image_upload out;
  uint64_t before = 0;
  std::string form;
  for (auto& file : files_of(image, place)) {
    auto sink = [&](uint64_t done, uint64_t) { progress(before + done, std::max(total, before + done)); };
    auto came = fetch_file(file, place.by, spool, room - before, sink, stop, out.metadata);
    if (!came) return tl::unexpected{came.error()};
    auto size = size_of(came->file);
    if (!size) return tl::unexpected{size.error()};
    before += *size;
    form = get(came->reply.headers, "content-type");
    out.fingerprint = std::move(came->sha256);
    (out.metadata ? out.rootfs : out.metadata) = std::move(came->file);
  }
  out.filename = image.read([](schema::FoundImage::Reader i) { return text(i.getSpec().getFilename()); });
  if (out.rootfs || !form.starts_with("multipart/form-data")) return out;
  auto parts = image_receiver{form, spool}.finish(std::move(out.metadata));
  if (!parts) return fail(parts.error().code, shown_web_url(place.server) + ": " + parts.error().message);
  if (parts->filename.empty()) parts->filename = out.filename;
  return parts;
}

std::string below(std::string_view server, std::string_view path) {
  while (server.ends_with('/')) server.remove_suffix(1);
  return std::string{server} + '/' + std::string{path};
}

outcome<void> check_catalog_size(const image_place& place, size_t images) {
  if (images <= catalog_images_max) return {};
  return fail(fault::too_large,
              shown_web_url(place.server) + " has more than " + std::to_string(catalog_images_max) + " images");
}

tl::unexpected<error> no_such_image(const image_place& place) {
  auto kind = place.what.type.empty() ? "" : place.what.type + ' ';
  return fail(fault::not_found, shown_web_url(place.server) + " has no " + kind + "image \"" + place.what.name +
                                    "\" for " + place.what.architecture);
}

} // namespace troupe
