#pragma once

#include "messages/config_map.hpp"
#include "messages/error.hpp"
#include "messages/image.capnp.h"
#include "messages/message.hpp"

// What an image says about its program becomes its properties "oci.*", which an instance has as "image.oci.*".
// docs/how-to/applications.md lists them.
namespace troupe::oci {

/// From the config of the image with that manifest digest.
outcome<message<schema::ImageMetadata>> metadata_of(std::string_view config, const std::string& digest);

/// From the runtime's config.json, which Incus keeps beside the root file system.
outcome<config_map> properties_of_bundle(std::string_view config);

} // namespace troupe::oci
