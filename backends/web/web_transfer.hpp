#pragma once

#include "backends/cancel_token.hpp"
#include "backends/web/web_url.hpp"
#include "messages/config_map.hpp"
#include "messages/error.hpp"

#include <chrono>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

namespace troupe {

/// Which way leads to a server, and whom one lets oneself be led to.
struct web_route {
  std::string http_proxy = {}, https_proxy = {}; // empty: as the environment says
  std::string ignore_hosts = {};                 // that no proxy is used for, with commas between them
  bool direct = false;                           // no proxy at all
  std::string certificate = {};                  // PEM, the server's own; empty: the host's authorities vouch for it
  // Only to addresses that anybody can reach (public_address.hpp), and no way through a proxy, which may see more.
  bool public_only = false;
  std::vector<std::string> known_hosts = {}; // but to these, as web_authority names them, any way
};

/// A piece of what is sent: a text, or a whole file, which stays open.
struct web_part {
  std::string text = {};
  int file = -1;
  uint64_t size = text.size();
};

/// One request to a web server and its answer, of any size.
struct web_transfer {
  std::string method = "GET"; // HEAD, POST, PUT
  std::string url;
  std::vector<std::string> headers = {}; // "Name: value"
  std::vector<web_part> body = {};       // of a POST or PUT, piece by piece
  std::string user = {}, password = {};  // basic authentication; without a user: none
  web_route by = {};
  bool plain_http = false;                            // also without TLS: whoever asks knows the hash of what must come
  bool compressed = false;                            // may come so; it is unpacked on the way
  bool any_status = false;                            // the body of a refusal is taken, too
  unsigned redirects_max = 0;                         // followed, each judged like the first
  uint64_t from = 0;                                  // GET: what is there already
  std::string validator = {};                         // of what is there: an ETag, or when it was changed
  uint64_t bytes_max = 16 << 20;                      // that may come
  std::chrono::seconds silence_max{30}, whole_max{0}; // 0: as long as it takes
};

struct web_reply {
  int status = 0;
  uint64_t from = 0;  // where what came begins in the file: at `from`, or all anew at 0
  uint64_t total = 0; // size of the file; 0: the server does not say
  config_map headers; // names in lower case
  std::string url;    // that answered in the end
};

/// Who takes the body of an answer whose status is a success. An error ends the transfer with it.
struct web_receiver {
  std::function<outcome<void>(const web_reply&)> begin = {}; // before the first byte
  std::function<outcome<void>(std::string_view bytes)> take;
  std::function<void(uint64_t done)> sent = {}; // how much of our body has gone
};

/// Over HTTPS, with the server's certificate verified. Blocks until the last byte. Errors name the server:
/// backend_failed and timed_out (the line, which may be tried again), too_large, forbidden (the route does not lead
/// there), cancelled; unsupported: troupe-web.so, which brings libcurl when the first call is made, is missing.
outcome<web_reply> transfer_web(const web_transfer& what, const web_receiver& to, const cancel_token& stop);

} // namespace troupe
