#include "backends/sink/module/entry.hpp"
#include "backends/sink/module/http_sink.hpp"
#include "messages/json.hpp"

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
  write_member(out, "source", "troupe://" + record.source);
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
      : http_sink{"webhook", config, std::string{get(config, "url")}, "webhook", is_true(get(config, "batch"))} {}

private:
  request request_for(std::span<const sink_record> records) const override {
    std::string body;
    for (const auto& record : records) write_cloud_event(body += body.empty() ? "" : ",", record);
    if (records.size() == 1) return {"application/cloudevents+json; charset=utf-8", body};
    return {"application/cloudevents-batch+json; charset=utf-8", '[' + body + ']'};
  }
};

} // namespace
} // namespace troupe

extern "C" troupe::sink_writer* troupe_make_webhook_sink(const troupe::config_map& config) {
  return new troupe::webhook_sink{config};
}
