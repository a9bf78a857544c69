#include "backends/sink/module/entry.hpp"
#include "backends/sink/module/http_sink.hpp"
#include "backends/sink/module/log_entry.hpp"
#include "backends/sink/sink_config.hpp"
#include "messages/json_text.hpp"
#include "messages/time.hpp"
#include "runtime/base/text.hpp"

#include <nlohmann/json.hpp>

namespace troupe {
namespace {

std::string push_url(std::string_view url) {
  constexpr std::string_view path = "/loki/api/v1/push";
  url = trimmed(url, "/ ");
  return std::string{url}.append(url.ends_with(path) ? "" : path);
}

class loki_sink final : public http_sink {
public:
  explicit loki_sink(const config_map& config)
      : http_sink{"loki", config, push_url(get(config, "url")), "Loki server", true}, instance_{get(config,
                                                                                                    "instance")},
        level_{sink_setting("loki", config, "level")}, labels_{words_of(get(config, "labels"))} {}

private:
  // The label app is LXD's, so that its dashboards work. The fields that become labels leave the line.
  config_map take_labels(log_entry& entry) const {
    config_map out{{"app", "lxd"},
                   {"type", entry.type},
                   {"location", entry.location},
                   {"instance", instance_.empty() ? entry.location : instance_},
                   {"name", entry.name},
                   {"project", entry.type == "lifecycle" ? entry.project : ""}};
    std::erase_if(out, [](const auto& label) { return label.second.empty(); });
    for (const auto& field : labels_) {
      auto at = entry.fields.find(field);
      auto label = field;
      std::ranges::replace_if(
          label, [](unsigned char c) { return std::isalnum(c) == 0; }, '_');
      if (at != entry.fields.end() && out.emplace(label, at->second).second) entry.fields.erase(at);
    }
    return out;
  }

  request request_for(std::span<const sink_record> records) const override {
    std::map<config_map, nlohmann::json> by_labels;
    for (const auto& record : records) {
      log_entry entry{record};
      if (!entry.reaches(level_)) continue;
      auto& values = by_labels[take_labels(entry)];
      values.push_back(nlohmann::json::array({std::to_string(from_rfc3339(record.time).value_or(0)), entry.line()}));
    }
    if (by_labels.empty()) return {};
    nlohmann::json body;
    for (const auto& [labels, values] : by_labels) body["streams"].push_back({{"stream", labels}, {"values", values}});
    return {"application/json", dump_json(body)};
  }

  const std::string instance_, level_;
  const std::vector<std::string> labels_;
};

} // namespace
} // namespace troupe

extern "C" troupe::sink_writer* troupe_make_loki_sink(const troupe::config_map& config) {
  return new troupe::loki_sink{config};
}
