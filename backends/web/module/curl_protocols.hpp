#pragma once

#include <curl/curl.h>

namespace troupe {

/// Allows only HTTPS, and HTTP if `plain`. The successor of this option needs libcurl 7.85.
inline void allow_web_protocols(CURL* transfer, bool plain) {
  CURL_IGNORE_DEPRECATION(
      curl_easy_setopt(transfer, CURLOPT_PROTOCOLS, long{CURLPROTO_HTTPS | (plain ? CURLPROTO_HTTP : 0)});)
}

} // namespace troupe
