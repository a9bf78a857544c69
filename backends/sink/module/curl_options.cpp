#include "backends/sink/module/curl_options.hpp"

namespace troupe {

curl_ptr make_curl(const std::string& url, const config_map& config, const std::atomic<bool>* stopped) {
  static const CURLcode initialized = curl_global_init(CURL_GLOBAL_DEFAULT);
  curl_ptr made{initialized == CURLE_OK ? curl_easy_init() : nullptr, curl_easy_cleanup};
  auto* curl = made.get();
  if (curl == nullptr) return made;
  curl_easy_setopt(curl, CURLOPT_URL, url.c_str());
  curl_easy_setopt(curl, CURLOPT_PROXY, "");
  curl_easy_setopt(curl, CURLOPT_NOSIGNAL, 1L);
  for (auto [key, option] : {std::pair{"ca", CURLOPT_CAINFO_BLOB},
                             {"client.cert", CURLOPT_SSLCERT_BLOB},
                             {"client.key", CURLOPT_SSLKEY_BLOB}}) {
    std::string pem{get(config, key)};
    curl_blob blob{pem.data(), pem.size(), CURL_BLOB_COPY};
    if (!pem.empty()) curl_easy_setopt(curl, option, &blob);
  }
  if (!get(config, "ca").empty()) curl_easy_setopt(curl, CURLOPT_CAPATH, nullptr);
  if (std::string user{get(config, "user")}; !user.empty()) {
    curl_easy_setopt(curl, CURLOPT_USERNAME, user.c_str());
    curl_easy_setopt(curl, CURLOPT_PASSWORD, std::string{get(config, "password")}.c_str());
  }
  curl_xferinfo_callback is_stopped = [](void* flag, curl_off_t, curl_off_t, curl_off_t, curl_off_t) {
    return flag != nullptr && *static_cast<const std::atomic<bool>*>(flag) ? 1 : 0;
  };
  curl_easy_setopt(curl, CURLOPT_NOPROGRESS, 0L);
  curl_easy_setopt(curl, CURLOPT_XFERINFOFUNCTION, is_stopped);
  curl_easy_setopt(curl, CURLOPT_XFERINFODATA, stopped);
  return made;
}

} // namespace troupe
