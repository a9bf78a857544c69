#pragma once

#include "backends/image/remote/image_server.hpp"

namespace troupe {

/// An image that a server has, and the names by which it is asked for there.
struct catalog_entry {
  std::vector<std::string> aliases;
  found_image image;
};
using image_catalog = std::vector<catalog_entry>;
inline constexpr size_t catalog_images_max = 10'000;

/// The newest version of each product of that architecture in a list of products, once for each type of instance, with
/// those of its aliases that lead `find_product` to it. Only `architecture` and `prefix` of `wanted` count.
/// Collecting stops when the catalog has more than `catalog_images_max` entries.
outcome<image_catalog> list_products(std::string_view products, const wanted_image& wanted);

/// Asks the server what it has for the place's architecture; an image that no alias leads to has its fingerprint for
/// one. Blocks while the server sends. Each error names the server.
outcome<image_catalog> list_image_server(const image_place& place, const server_call& call);

} // namespace troupe
