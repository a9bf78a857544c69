#include "backends/image/remote/file_fetch.hpp"
#include "backends/image/remote/image_protocol.hpp"

#include <set>

namespace troupe {
namespace {

constexpr std::chrono::seconds patience{60}; // nothing more is asked for after that

// Its aliases are "ubuntu/24.04"; everybody types "ubuntu:24.04".
std::string prefix_of(std::string_view server) {
  return server.starts_with("https://cloud-images.ubuntu.com/") ? "ubuntu/" : "";
}

found_image with_whole_urls(const found_image& image, const std::string& server) {
  return found_image::make([&](schema::FoundImage::Builder out) {
    image.read([&](schema::FoundImage::Reader i) {
      out.setSpec(i.getSpec());
      out.setFiles(i.getFiles());
    });
    for (auto file : out.getFiles()) file.setUrl(below(server, view(file.getUrl().asReader())));
  });
}

tl::unexpected<error> told_by(const image_place& place, const error& why) {
  return fail(why.code, shown_web_url(place.server) + ": " + why.message);
}

wanted_image wanted_at(const image_place& place) {
  auto out = place.what;
  out.prefix = prefix_of(place.server);
  return out;
}

/// Fetches one list of products after the other, until `read` says that it has enough.
outcome<void> each_product_list(const image_place& place, const cancel_token& stop,
                                const std::function<outcome<bool>(std::string_view products)>& read) {
  auto begun = std::chrono::steady_clock::now();
  auto index = fetch_text(below(place.server, "streams/v1/index.json"), place.by, stop);
  if (!index) return tl::unexpected{index.error()};
  auto lists = product_lists(*index);
  if (!lists) return told_by(place, lists.error());
  for (auto& path : *lists) {
    if (std::chrono::steady_clock::now() - begun > patience)
      return fail(fault::timed_out, shown_web_url(place.server) + " takes too long to say which images it has");
    auto enough = fetch_text(below(place.server, path), place.by, stop).and_then(read);
    if (!enough) return tl::unexpected{enough.error()};
    if (*enough) break;
  }
  return {};
}

} // namespace

outcome<found_image> ask_simplestreams(const image_place& place, const cancel_token& stop) {
  std::optional<found_image> out;
  auto read = each_product_list(place, stop, [&](std::string_view products) -> outcome<bool> {
    auto found = find_product(products, wanted_at(place));
    if (!found) return told_by(place, found.error());
    out = std::move(*found);
    return out.has_value();
  });
  if (!read) return tl::unexpected{read.error()};
  if (!out) return no_such_image(place);
  return with_whole_urls(*out, place.server);
}

outcome<image_catalog> list_simplestreams(const image_place& place, const cancel_token& stop) {
  image_catalog out;
  std::set<std::pair<schema::InstanceType, std::string>> taken; // an alias is that of the first list that has it
  auto read = each_product_list(place, stop, [&](std::string_view products) -> outcome<bool> {
    auto found = list_products(products, wanted_at(place));
    if (!found) return told_by(place, found.error());
    for (auto& entry : *found) {
      auto type = entry.image.read([](auto i) { return i.getSpec().getType(); });
      std::erase_if(entry.aliases, [&](auto& alias) { return !taken.emplace(type, alias).second; });
      out.push_back(std::move(entry));
    }
    return check_catalog_size(place, out.size()).map([] { return false; });
  });
  if (!read) return tl::unexpected{read.error()};
  return out;
}

} // namespace troupe
