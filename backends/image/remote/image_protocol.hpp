#pragma once

#include "backends/image/remote/image_catalog.hpp"

namespace troupe {

/// How one kind of server is talked to; a row of the table in image_server.cpp.
struct image_protocol {
  std::string_view name;
  outcome<found_image> (*ask)(const image_place& place, const server_call& call);
  outcome<image_catalog> (*list)(const image_place& place, const server_call& call); // null: it has one image
};

outcome<found_image> ask_simplestreams(const image_place& place, const server_call& call);
outcome<found_image> ask_lxd(const image_place& place, const server_call& call);
outcome<found_image> ask_direct(const image_place& place, const server_call& call);

outcome<image_catalog> list_simplestreams(const image_place& place, const server_call& call);
outcome<image_catalog> list_lxd(const image_place& place, const server_call& call);

/// fault::too_large: more images than a catalog has.
outcome<void> check_catalog_size(const image_place& place, size_t images);

/// The URL of something on the server.
std::string below(std::string_view server, std::string_view path);

/// "https://HOST has no image ..."
tl::unexpected<error> no_such_image(const image_place& place);

} // namespace troupe
