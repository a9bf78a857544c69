#include "backends/sink/module/entry.hpp"
#include "backends/sink/module/http_sink.hpp"
#include "backends/sink/sink_config.hpp"
#include "messages/json_text.hpp"
#include "messages/release.hpp"
#include "runtime/base/text.hpp"

#include <nlohmann/json.hpp>

namespace troupe {
namespace {

std::string traces_url(std::string_view url) {
  constexpr std::string_view path = "/v1/traces";
  auto base = trimmed(url.substr(0, url.find('?')), "/ ");
  return std::string{base}
      .append(base.ends_with(path) ? "" : path)
      .append(url.substr(std::min(url.find('?'), url.size())));
}

class otlp_sink final : public http_sink {
public:
  explicit otlp_sink(const config_map& config)
      : http_sink{"otlp", config, traces_url(get(config, "url")), "OTLP receiver", true}, service_{sink_setting(
                                                                                              "otlp", config,
                                                                                              "service")} {}

private:
  request request_for(std::span<const sink_record> records) const override {
    nlohmann::json body;
    for (const auto& record : records) {
      auto& entry = body["resourceSpans"].emplace_back();
      for (const auto& [key, value] : config_map{{"service.name", service_},
                                                 {"service.version", release_version()},
                                                 {"service.instance.id", record.log},
                                                 {"host.name", record.source}})
        entry["resource"]["attributes"].push_back({{"key", key}, {"value", {{"stringValue", value}}}});
      entry["scopeSpans"].push_back({{"scope", {{"name", "troupe"}}}, {"spans", parse_json(record.detail)}});
    }
    return {"application/json", dump_json(body)};
  }

  // The count is a number or a string.
  bool is_refusal(const std::string& answer) const override {
    auto reply = try_parse_json(answer);
    auto count = "/partialSuccess/rejectedSpans"_json_pointer;
    return reply.is_object() && reply.contains(count) && reply[count] != 0 && reply[count] != "0";
  }

  const std::string service_;
};

} // namespace

} // namespace troupe

extern "C" troupe::sink_writer* troupe_make_otlp_sink(const troupe::config_map& config) {
  return new troupe::otlp_sink{config};
}
