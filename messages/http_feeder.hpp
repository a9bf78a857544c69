#pragma once

#include <boost/asio/buffer.hpp>
#include <boost/beast/core/error.hpp>
#include <boost/beast/http/error.hpp>

namespace troupe {

/// Feeds one message to a Beast parser; use it instead of `put` wherever a body may be chunked. Beast 1.74 aborts on an
/// assertion when it has seen the size line of the last chunk and is called again with fewer than five bytes. No body
/// can end with fewer, so the feeder waits for more.
class http_feeder {
public:
  template <class Parser>
  size_t put(Parser& parser, boost::asio::const_buffer bytes, boost::beast::error_code& problem) {
    constexpr size_t shortest_end = 5; // "0\r\n\r\n"
    if (in_chunk_header_ && bytes.size() < shortest_end) {
      problem = boost::beast::http::error::need_more;
      return 0;
    }
    auto used = parser.put(bytes, problem);
    in_chunk_header_ = problem == boost::beast::http::error::need_more && parser.is_header_done() && parser.chunked();
    return used;
  }

private:
  bool in_chunk_header_ = false;
};

} // namespace troupe
