#pragma once

#include "gateway/rest/request.hpp"

namespace troupe {

// Handlers of what today's clients ask beside the nouns.

// server.cpp: every config key that can be set, with its help
void get_configuration_keys(const rest_request&);
// image_secret.cpp: for another server that takes an image
void post_image_secret(const rest_request&);
/// The rest of POST /1.0/images with a source of mode push: another server will send the image.
void expect_image(const rest_request&, const message<schema::ImagesPost>& post);
// volume_lists.cpp: the volumes of all pools
void get_all_volumes(const rest_request&);
void get_all_volumes_of_type(const rest_request&);
// network_allocations.cpp: the addresses of all networks
void get_network_allocations(const rest_request&);

// web_files.cpp: the web UI below /ui/; ours, or the one in the folder that the environment's LXD_UI names
void get_web_file(const rest_request&);

} // namespace troupe
