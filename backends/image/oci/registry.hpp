#pragma once

#include "backends/image/remote/image_server.hpp"

// The image protocol "oci": a registry, reached through skopeo.
namespace troupe::oci {

/// Finds the manifest for the wanted architecture. Its digest is the fingerprint.
outcome<found_image> ask_registry(const image_place& place, const server_call& call);

/// Calls its argument with the archive of each image whose layers may be reused.
using stored_archives = std::function<void(const std::function<void(const unique_fd& archive)>&)>;

struct pull_request {
  std::string digest, spool;
  uint64_t bytes_max = 0;
  stored_archives stored;
};
/// Downloads the layers that no stored archive has. The result is verified when the image store inspects it.
outcome<image_upload> pull(const image_place& place, const pull_request& what, const progress_sink& progress,
                           const cancel_token& stop);

} // namespace troupe::oci
