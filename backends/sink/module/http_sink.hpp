#pragma once

#include "backends/sink/sink_writer.hpp"

#include <atomic>
#include <curl/curl.h>
#include <vector>

namespace troupe {

/// A sink that posts its events. It reads the keys timeout and header.*, and those of make_curl.
class http_sink : public sink_writer {
public:
  http_sink(const http_sink&) = delete;
  ~http_sink() override { curl_easy_cleanup(curl_); }

  /// A batch that is refused is sent again one by one, to find the event that is to blame.
  sink_progress write(std::span<const sink_record> records) override;
  void stop() final { stopped_ = true; }

protected:
  struct request {
    std::string content_type, body; // without a body, there is nothing to send
    std::vector<std::string> headers = {};
  };
  /// `receiver`: its name in errors.
  http_sink(std::string_view type, const config_map& config, std::string url, std::string receiver, bool batches);
  virtual request request_for(std::span<const sink_record> records) const = 0;
  /// Whether the body of a 2xx answer says that not all was taken.
  virtual bool is_refusal(const std::string&) const { return false; }
  sink_progress post(const request& what);

private:
  CURL* prepared();
  static size_t on_bytes(char* bytes, size_t, size_t count, void* data);

  const std::string url_, receiver_;
  const config_map config_;
  const std::chrono::milliseconds timeout_;
  const bool batches_;
  std::vector<std::string> headers_;
  CURL* curl_ = nullptr; // keeps the connection between requests
  std::string received_; // the answer, printable
  size_t answer_bytes_ = 0;
  char problem_[CURL_ERROR_SIZE] = {};
  std::atomic<bool> stopped_ = false;
};

} // namespace troupe
