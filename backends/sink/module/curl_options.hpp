#pragma once

#include "messages/config_map.hpp"

#include <atomic>
#include <curl/curl.h>
#include <memory>

namespace troupe {

using curl_ptr = std::unique_ptr<CURL, void (*)(CURL*)>;

/// A client with the sink's keys ca, client.cert, client.key, user and password, and without a proxy. It gives up when
/// `stopped` is set. Null: out of memory.
curl_ptr make_curl(const std::string& url, const config_map& config, const std::atomic<bool>* stopped);

struct curl_lines {
  curl_slist* first = nullptr;
  curl_lines() = default;
  curl_lines(const curl_lines&) = delete;
  ~curl_lines() { curl_slist_free_all(first); }
  void add(const std::string& line) { first = curl_slist_append(first, line.c_str()); }
};

} // namespace troupe
