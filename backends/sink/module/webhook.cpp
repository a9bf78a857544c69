#include "backends/sink/module/entry.hpp"
#include "backends/sink/module/http_sink.hpp"
#include "backends/sink/sink_config.hpp"
#include "messages/json.hpp"
#include "runtime/base/encoding.hpp"

#include <ctime>
#include <openssl/hmac.h>

namespace troupe {
namespace {

void write_member(std::string& out, std::string_view name, std::string_view value) {
  write_json_name(out, name);
  write_json_string(out, value);
}

void write_cloud_event(std::string& out, const sink_record& record) {
  out += '{';
  write_member(out, "specversion", "1.0");
  write_member(out, "id", record.id);
  write_member(out, "source", "troupe://" + record.source + (record.log.empty() ? "" : '/' + record.log));
  write_member(out, "type", "troupe." + record.type);
  write_member(out, "subject", record.subject);
  write_member(out, "time", record.time);
  write_member(out, "datacontenttype", "application/json");
  write_json_name(out, "data");
  (out += record.data) += '}';
}

class webhook_sink final : public http_sink {
public:
  explicit webhook_sink(const config_map& config)
      : http_sink{"webhook", config, std::string{get(config, "url")}, "webhook", is_true(get(config, "batch"))},
        key_{signing_key_of(get(config, "secret"))} {}

private:
  request request_for(std::span<const sink_record> records) const override {
    std::string body;
    for (const auto& record : records) write_cloud_event(body += body.empty() ? "" : ",", record);
    if (records.size() > 1) body = '[' + body + ']';
    return {"application/cloudevents" + std::string{records.size() > 1 ? "-batch" : ""} + "+json; charset=utf-8", body,
            signature_of(body)};
  }

  std::string hmac_of(const std::string& content) const {
    unsigned char sum[32];
    if (HMAC(EVP_sha256(), key_.data(), static_cast<int>(key_.size()),
             reinterpret_cast<const unsigned char*>(content.data()), content.size(), sum, nullptr) == nullptr)
      throw std::runtime_error{"Cannot sign the request"};
    return {std::begin(sum), std::end(sum)};
  }

  // The ID is the same when a request is repeated, and the time is not.
  std::vector<std::string> signature_of(const std::string& body) const {
    if (key_.empty()) return {};
    auto id = "msg_" + to_base64url(hmac_of(body).substr(0, 18)), time = std::to_string(std::time(nullptr));
    return {"webhook-id: " + id, "webhook-timestamp: " + time,
            "webhook-signature: v1," + to_base64(hmac_of(id + '.' + time + '.' + body))};
  }

  const std::string key_;
};

} // namespace
} // namespace troupe

extern "C" troupe::sink_writer* troupe_make_webhook_sink(const troupe::config_map& config) {
  return new troupe::webhook_sink{config};
}
