#pragma once

#include "backends/sink/sink_writer.hpp"

#include <atomic>
#include <curl/curl.h>
#include <vector>

namespace troupe {

/// A sink that posts its events. It reads the keys url, ca, timeout, header.*, user and password.
class http_sink : public sink_writer {
public:
  http_sink(const http_sink&) = delete;
  ~http_sink() override { curl_easy_cleanup(curl_); }

  /// A batch that is refused is sent again one by one, to find the event that is to blame.
  sink_progress write(std::span<const sink_record> records) final;
  void stop() final { stopped_ = true; }

protected:
  struct request {
    std::string content_type, body; // without a body, there is nothing to send
  };
  /// `receiver`: its name in errors.
  http_sink(std::string_view type, const config_map& config, std::string url, std::string receiver, bool batches);
  virtual request request_for(std::span<const sink_record> records) const = 0;

private:
  sink_progress post(const request& what);
  CURL* prepared();
  static size_t on_bytes(char* bytes, size_t, size_t count, void* data);
  static int on_progress(void* data, curl_off_t, curl_off_t, curl_off_t, curl_off_t);

  const std::string url_, receiver_, ca_, user_, password_;
  const std::chrono::milliseconds timeout_;
  const bool batches_;
  std::vector<std::string> headers_;
  CURL* curl_ = nullptr; // keeps the connection between requests
  std::string received_; // the beginning of the answer, printable
  size_t answer_bytes_ = 0;
  char problem_[CURL_ERROR_SIZE] = {};
  std::atomic<bool> stopped_ = false;
};

} // namespace troupe
