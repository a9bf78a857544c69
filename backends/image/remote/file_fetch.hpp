#pragma once

#include "backends/image/image_store.hpp"
#include "backends/web/web_transfer.hpp"

namespace troupe {

constexpr size_t url_bytes_max = 2048;

struct remote_file {
  std::string url, sha256 = {}; // no sum: whoever fetches it knows another way to judge it
  uint64_t size = 0;            // 0: not known
  bool own_sum = false;         // whoever wants the file has said the sum, and not its server
};
struct fetched_file {
  unique_fd file; // unnamed, in the spool folder
  web_reply reply;
  std::string sha256; // of `preceding` and the file
};

/// An http or https URL with a host, without a user, and with nothing in it that would have to be escaped.
bool is_plain_url(std::string_view url);

/// How much of the disk that this folder lies on is for files from elsewhere.
uint64_t room_in(const std::string& folder);

/// Fetches a file of any size; its hash is counted while it comes. A broken line is taken up where it broke, as long as
/// each try brings something more. `bytes_max`: what there is room for. Blocks. What does not fit what is known of the
/// file is fault::invalid, with the server's name. `preceding`: the metadata file, if this is the second file of an
/// image.
outcome<fetched_file> fetch_file(const remote_file& what, const web_route& by, const std::string& spool,
                                 uint64_t bytes_max, const progress_sink& progress, const cancel_token& stop,
                                 const unique_fd& preceding = {});

/// A request for a document that somebody waits for. It goes on while bytes arrive, for an hour at most.
web_transfer text_request(const std::string& url, const web_route& by);
/// An error that names the URL, unless the status is 200.
outcome<void> check_text_status(const std::string& url, int status);

/// A document of up to 32 MiB, such as an index.
outcome<std::string> fetch_text(const std::string& url, const web_route& by, const cancel_token& stop);

} // namespace troupe
