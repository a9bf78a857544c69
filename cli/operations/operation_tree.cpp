#include "cli/operations/operation_tree.hpp"

#include "cli/base/progress.hpp"

#include <nlohmann/json.hpp>

namespace troupe {
namespace {

std::string time_left_text(uint64_t seconds) {
  if (seconds < 120) return std::to_string(seconds) + " s";
  return seconds < 7200 ? std::to_string(seconds / 60) + " min" : std::to_string(seconds / 3600) + " h";
}

std::string progress_bar(const nlohmann::json& progress) {
  constexpr uint64_t width = 10;
  auto number = [&](const char* field) { return progress.value(field, uint64_t{0}); };
  auto total = number("total"), done = std::min(number("done"), total);
  if (total == 0) return {};
  auto filled = done * width / total;
  auto unit = progress.value("unit", "");
  auto out = '[' + std::string(filled, '#') + std::string(width - filled, '-') + "] ";
  out += unit == "bytes" ? human_size(done) + " of " + human_size(total)
                         : std::to_string(done) + '/' + std::to_string(total) + ' ' + unit;
  if (unit != "bytes" && number("bytes") > 0) out += ", " + human_size(number("bytes"));
  if (number("rate") > 0) out += ", " + human_size(number("rate")) + "/s";
  if (number("seconds_left") > 0) out += ", " + time_left_text(number("seconds_left")) + " left";
  return out + "  ";
}

void add_to_tree(std::vector<std::string>& lines, const nlohmann::json& operation, const operation_reader& read,
                 size_t depth) {
  constexpr size_t lines_max = 16;
  auto title = operation.value("description", ""), entity = operation.value("entity", "");
  for (auto& step : operation.value("steps", nlohmann::json::array()))
    if (step.value("state", "") == "running") title = step.value("title", title);
  lines.push_back(std::string(2 * depth, ' ') + progress_bar(operation.value("progress", nlohmann::json::object())) +
                  entity.substr(entity.rfind('/') + 1) + (entity.empty() ? "" : ": ") + title);
  for (auto& url : operation.value("running_children", std::vector<std::string>{})) {
    if (lines.size() == lines_max) return;
    if (auto child = read(url)) add_to_tree(lines, *child, read, depth + 1); // the user may not be allowed to see it
  }
}

} // namespace

std::vector<std::string> operation_tree(const nlohmann::json& operation, const operation_reader& read) {
  std::vector<std::string> lines;
  add_to_tree(lines, operation, read, 0);
  return lines;
}

} // namespace troupe
