#pragma once

#include "backends/image/image_store.hpp"
#include "backends/image/remote/simplestreams.hpp"
#include "backends/web/web_transfer.hpp"

namespace troupe {

class list_cache;

/// An image elsewhere, as somebody names it.
struct image_place {
  std::string protocol;                  // "simplestreams", "lxd", "direct", "oci"
  std::string server;                    // https URL; of "direct" that of the image itself
  std::string project = {}, secret = {}; // of "lxd": where it is, and what opens it if it is not public
  wanted_image what;
  web_route by = {};
  std::string credentials = {}; // of "oci": USER:PASSWORD, which is never stored
};

/// fault::invalid: no such protocol, or no usable URL.
outcome<void> check_image_place(const image_place& place);

/// What a call to a server works with.
struct server_call {
  list_cache& lists;
  const cancel_token& stop;
  bool newest = false; // a product list that was fetched a few minutes ago is not good enough
  std::string spool = {};
};

/// Asks the server which image that is. Blocks while the server sends. Each error names the server.
outcome<found_image> ask_image_server(const image_place& place, const server_call& call);

/// Fetches the files of an image that was found there. Whether they are what was promised is known here only where the
/// server has said their hashes: whoever stores them looks at the fingerprint.
outcome<image_upload> fetch_image(const found_image& image, const image_place& place, const std::string& spool,
                                  uint64_t bytes_max, const progress_sink& progress, const cancel_token& stop);

} // namespace troupe
