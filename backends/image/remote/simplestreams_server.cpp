#include "backends/image/remote/file_fetch.hpp"
#include "backends/image/remote/image_protocol.hpp"
#include "backends/image/remote/list_cache.hpp"

#include <set>

namespace troupe {
namespace {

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

/// A server's index, which is small and always fetched, and the URLs of the product lists that it names.
struct stream_index {
  std::string text;
  std::vector<std::string> lists;
};

outcome<stream_index> fetch_index(const image_place& place, const cancel_token& stop) {
  auto text = fetch_text(below(place.server, "streams/v1/index.json"), place.by, stop);
  if (!text) return tl::unexpected{text.error()};
  auto lists = product_lists(*text);
  if (!lists) return told_by(place, lists.error());
  for (auto& path : *lists) path = below(place.server, path);
  return stream_index{std::move(*text), std::move(*lists)};
}

template <class Result>
outcome<Result> search_list(const image_place& place, const list_cache::list& products,
                            outcome<Result> (*search)(std::string_view, const wanted_image&)) {
  outcome<Result> found;
  auto read = products.read([&](std::string_view text) { found = search(text, wanted_at(place)); });
  if (!read) return tl::unexpected{read.error()};
  if (!found) return told_by(place, found.error());
  return found;
}

} // namespace

outcome<found_image> ask_simplestreams(const image_place& place, const server_call& call) {
  auto index = fetch_index(place, call.stop);
  if (!index) return tl::unexpected{index.error()};
  // The first round takes recent lists as they are. The image may be newer than they are, so the second round fetches
  // those that the first did not.
  std::set<std::string> fetched;
  for (bool newest : {call.newest, true})
    for (auto& url : index->lists) {
      if (fetched.contains(url)) continue;
      outcome<list_cache::list_ptr> list = newest ? nullptr : call.lists.recent(url, place.by, index->text);
      bool fetches = *list == nullptr;
      if (fetches) {
        list = call.lists.fetch(url, place.by, index->text, call.stop);
        fetched.insert(url);
      }
      if (!list) return tl::unexpected{list.error()};
      auto found = search_list(place, **list, find_product);
      if (!found && fetches) return tl::unexpected{found.error()};
      if (found && *found) return with_whole_urls(**found, place.server);
    }
  return no_such_image(place);
}

outcome<image_catalog> list_simplestreams(const image_place& place, const server_call& call) {
  auto index = fetch_index(place, call.stop);
  if (!index) return tl::unexpected{index.error()};
  image_catalog out;
  std::set<std::pair<schema::InstanceType, std::string>> taken; // an alias is that of the first list that has it
  for (auto& url : index->lists) {
    auto list = call.lists.fetch(url, place.by, index->text, call.stop);
    if (!list) return tl::unexpected{list.error()};
    auto found = search_list(place, **list, list_products);
    if (!found) return found;
    for (auto& entry : *found) {
      auto type = entry.image.read([](auto i) { return i.getSpec().getType(); });
      std::erase_if(entry.aliases, [&](auto& alias) { return !taken.emplace(type, alias).second; });
      out.push_back(std::move(entry));
    }
    if (auto good = check_catalog_size(place, out.size()); !good) return tl::unexpected{good.error()};
  }
  return out;
}

} // namespace troupe
