#include "backends/sink/module/http_sink.hpp"

#include "backends/sink/module/curl_options.hpp"
#include "backends/sink/sink_config.hpp"
#include "backends/web/module/curl_protocols.hpp"
#include "messages/release.hpp"

#include <algorithm>

namespace troupe {
namespace {

constexpr size_t answer_bytes_shown = 200;
constexpr size_t answer_bytes_max = 1 << 20; // who sends more is cut off

// Answers about the way to the receiver: the event itself is not to blame, and it is sent again until it is taken. All
// other 4xx refuse the event.
constexpr long passing[] = {401, 403, 404, 405, 407, 408, 410, 421, 425, 426, 429, 451};
constexpr long busy[] = {408, 425, 429, 503}; // about now, whatever is sent
constexpr long gone = 410;
constexpr curl_off_t pause_seconds_max = 24L * 60 * 60; // who errs there is asked again one day

bool refuses_event(long status) { return status >= 400 && status < 500 && !std::ranges::contains(passing, status); }

} // namespace

http_sink::http_sink(std::string_view type, const config_map& config, std::string url, std::string receiver,
                     bool batches)
    : url_{std::move(url)}, receiver_{std::move(receiver)}, config_{config}, timeout_{sink_timeout(type, config)},
      batches_{batches} {
  for (const auto& [key, value] : config)
    if (key.starts_with("header.")) headers_.push_back(key.substr(7) + (value.empty() ? ";" : ": " + value));
  headers_.emplace_back("Expect:"); // no second of waiting for a "100 Continue"
}

sink_progress http_sink::write(std::span<const sink_record> records) {
  if (batches_ && records.size() > 1) {
    auto sent = post(request_for(records));
    if (!sent.failure) return {records.size()};
    if (!sent.refused) return sent;
  }
  for (size_t i = 0; i < records.size(); ++i) {
    auto sent = post(request_for(records.subspan(i, 1)));
    if (!sent.failure) continue;
    sent.accepted = i;
    return sent;
  }
  return {records.size()};
}

sink_progress http_sink::post(const request& what) {
  const auto& body = what.body;
  if (body.empty()) return {};
  curl_lines headers;
  for (const auto& line : what.headers) headers.add(line);
  for (const auto& line : headers_) headers.add(line);
  headers.add("Content-Type: " + what.content_type);
  if (!curl_ && !(curl_ = prepared())) return {0, error{fault::backend_failed, "Cannot create the HTTP client"}};
  received_.clear();
  problem_[0] = 0;
  curl_easy_setopt(curl_, CURLOPT_HTTPHEADER, headers.first);
  curl_easy_setopt(curl_, CURLOPT_POSTFIELDSIZE_LARGE, static_cast<curl_off_t>(body.size()));
  curl_easy_setopt(curl_, CURLOPT_POSTFIELDS, body.data());
  auto code = stopped_ ? CURLE_ABORTED_BY_CALLBACK : curl_easy_perform(curl_);
  if (stopped_) return {0, error{fault::cancelled, "The sink was stopped"}};
  if (code != CURLE_OK)
    return {0,
            error{code == CURLE_OPERATION_TIMEDOUT ? fault::timed_out : fault::backend_failed,
                  "Cannot post to the " + receiver_ + ": " +
                      std::string{problem_[0] ? problem_ : curl_easy_strerror(code)}},
            false, true}; // it may hang or break at this event
  long status = 0;
  curl_easy_getinfo(curl_, CURLINFO_RESPONSE_CODE, &status);
  if (status >= 200 && status < 300 && !is_refusal(received_)) return {};
  if (status >= 200 && status < 300)
    return {0,
            error{fault::backend_failed,
                  "The " + receiver_ + " rejected the data: " + received_.substr(0, answer_bytes_shown)},
            true};
  auto why = "The " + receiver_ + " answered with status " + std::to_string(status);
  if (!received_.empty()) why += ": " + received_.substr(0, answer_bytes_shown);
  sink_progress out{0, error{fault::backend_failed, why}, refuses_event(status), !std::ranges::contains(busy, status),
                    status == gone};
  curl_off_t pause = 0; // of a date, too
  if (std::ranges::contains(busy, status)) curl_easy_getinfo(curl_, CURLINFO_RETRY_AFTER, &pause);
  out.pause = std::chrono::seconds{std::clamp<curl_off_t>(pause, 0, pause_seconds_max)};
  return out;
}

CURL* http_sink::prepared() {
  CURL* made = make_curl(url_, config_, &stopped_).release();
  if (!made) return nullptr;
  allow_web_protocols(made, true);
  curl_easy_setopt(made, CURLOPT_FOLLOWLOCATION, 0L); // where events go is what the user said, not what a server says
  curl_easy_setopt(made, CURLOPT_TIMEOUT_MS, static_cast<long>(timeout_.count()));
  curl_easy_setopt(made, CURLOPT_USERAGENT, ("troupe/" + release_version()).c_str());
  curl_easy_setopt(made, CURLOPT_ERRORBUFFER, problem_);
  curl_easy_setopt(made, CURLOPT_WRITEFUNCTION, &http_sink::on_bytes);
  curl_easy_setopt(made, CURLOPT_WRITEDATA, this);
  return made;
}

size_t http_sink::on_bytes(char* bytes, size_t, size_t count, void* data) {
  auto* me = static_cast<http_sink*>(data);
  me->answer_bytes_ = me->received_.empty() ? count : me->answer_bytes_ + count;
  for (size_t i = 0; i < count && me->received_.size() < answer_bytes_max; ++i)
    me->received_ += bytes[i] >= ' ' && bytes[i] < 0x7f ? bytes[i] : ' ';
  return me->answer_bytes_ > answer_bytes_max ? 0 : count;
}

} // namespace troupe
