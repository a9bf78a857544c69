#pragma once

#include "cli/base/command.hpp"

#include <nlohmann/json.hpp>

namespace troupe {

class interrupt;

/// Whether `typed` ("images:", "images:debian/12") names a simplestreams remote, which offers only images.
bool is_stream_remote(const std::string& typed);

/// The newest images that the simplestreams remote of `typed` offers, as the API describes images. `stop` may be null.
outcome<nlohmann::json> read_stream_images(const std::string& typed, const interrupt* stop = nullptr);

/// The images of one list of products ("streams/v1/images.json"): each product's newest container and newest VM.
nlohmann::json images_of_products(const nlohmann::json& products);

/// The names under which a host of `architecture` finds one of these images: each alias with the image's architecture
/// appended ("debian/12/arm64"), and also without it if the architectures are the same.
std::vector<std::string> stream_aliases(const nlohmann::json& image, std::string_view architecture);

/// The one of `images` that `name` means on a host of `architecture`: an alias, or the start of a fingerprint. The
/// empty name is the alias "default". If an alias has images of both types, `vm` decides. The result has its
/// stream_aliases.
outcome<nlohmann::json> find_stream_image(const nlohmann::json& images, const std::string& name,
                                          std::string_view architecture, bool vm);

} // namespace troupe
