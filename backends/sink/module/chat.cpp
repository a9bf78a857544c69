#include "backends/sink/module/digest.hpp"
#include "backends/sink/module/entry.hpp"
#include "backends/sink/module/http_sink.hpp"
#include "backends/sink/sink_config.hpp"
#include "messages/json_text.hpp"
#include "runtime/base/text.hpp"

#include <nlohmann/json.hpp>

namespace troupe {
namespace {

/// In a code block, names and errors cannot mention anybody or become links.
std::string code_block(const std::string& content, bool escapes) {
  std::string out = "```\n";
  for (char c : content) {
    if (escapes && (c == '&' || c == '<' || c == '>'))
      out += c == '&' ? "&amp;" : c == '<' ? "&lt;" : "&gt;";
    else
      out += c == '`' ? '\'' : c;
  }
  return out + "```";
}

/// A TextRun has no Markdown.
nlohmann::json teams_message(const std::string& content) {
  using nlohmann::json;
  json shown{{"type", "AdaptiveCard"}, {"version", "1.2"}};
  for (auto line : split_nonempty(content, '\n'))
    shown["body"].push_back(
        {{"type", "RichTextBlock"}, {"inlines", json::array({{{"type", "TextRun"}, {"text", line}}})}});
  return {
      {"type", "message"},
      {"attachments", json::array({{{"contentType", "application/vnd.microsoft.card.adaptive"}, {"content", shown}}})}};
}

class chat_sink final : public http_sink {
public:
  explicit chat_sink(const config_map& config)
      : http_sink{"chat", config, std::string{get(config, "url")}, "chat", true}, format_{sink_setting("chat", config,
                                                                                                       "format")} {}

  // No refusal is about one event, so a chat sink has no dead letters.
  sink_progress write(std::span<const sink_record> records) override {
    auto sent = post(request_for(records));
    sent.refused = sent.doubtful = false;
    return sent.failure ? sent : sink_progress{records.size()};
  }

private:
  // Discord takes 2,000 characters, and the others about 4,000.
  request request_for(std::span<const sink_record> records) const override {
    digest all{records, format_ == "discord" ? 1700U : 3400U};
    auto content = all.subject + "\n\n" + all.text;
    if (format_ == "text") return {"text/plain; charset=utf-8", content};
    if (format_ == "teams") return {"application/json", dump_json(teams_message(content))};
    nlohmann::json body;
    body[format_ == "slack" ? "text" : "content"] = code_block(content, format_ == "slack");
    if (format_ == "discord") body["allowed_mentions"]["parse"] = nlohmann::json::array();
    return {"application/json", dump_json(body)};
  }

  const std::string format_;
};

} // namespace

} // namespace troupe

extern "C" troupe::sink_writer* troupe_make_chat_sink(const troupe::config_map& config) {
  return new troupe::chat_sink{config};
}
