#include "cli/tasks/operation_text.hpp"

#include "cli/base/progress.hpp"
#include "cli/list/local_time.hpp"
#include "cli/list/output.hpp"
#include "cli/list/terminal.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <vector>

namespace troupe {

using nlohmann::json;

namespace {

struct effect_row {
  std::string_view effect, meaning;
};
constexpr effect_row effects[] = {
    {"no", "it cannot be cancelled"},
    {"now", "the operation ends now"},
    {"after_step", "the operation ends after the running step, and is rolled back"},
    {"will_undo", "the operation ends now, and its changes are rolled back"},
};

struct state_row {
  std::string_view state, shown;
};
constexpr state_row states[] = {{"rolledBack", "ROLLED BACK"}};

std::string amount(const json& step, const char* field) {
  auto value = step.value(field, uint64_t{0});
  return step.value("unit", "") == "bytes" ? human_size(value) : std::to_string(value);
}

std::string progress_of(const json& step) {
  auto total = step.value("total", uint64_t{0}), done = step.value("done", uint64_t{0});
  if (total == 0) return {};
  auto out = std::to_string(done * 100 / total) + "% of " + amount(step, "total");
  if (auto rate = step.value("rate", uint64_t{0}); rate > 0) out += ", " + amount(step, "rate") + "/s";
  return out;
}

std::string moment(const json& object, const char* field) {
  auto time = object.value(field, "");
  if (time.empty() || time.starts_with("0001")) return {};
  if (is_terminal()) return local_time(time, time_detail::seconds);
  return time.substr(0, std::min<size_t>(23, time.find('Z'))) + 'Z'; // to the millisecond
}

std::vector<std::string> step_cells(const json& step) {
  return {step.value("kind", ""),
          step.value("after", false) || step.contains("title") ? "forward" : "can be undone",
          upper(step.value("state", "")),
          std::to_string(step.value("attempts", 0)),
          moment(step, "started_at"),
          moment(step, "ended_at"),
          step.value("problem", "").empty() ? progress_of(step) : step.value("problem", "")};
}

std::string table_of(const json& steps) {
  std::vector<std::vector<std::string>> rows;
  for (auto& step : steps) rows.push_back(step_cells(step));
  text_table shown{{"STEP", "WAY", "STATE", "TRIES", "STARTED", "ENDED", "PROGRESS"}, std::move(rows)};
  return to_text(shown, {.form = is_terminal() ? table_form::boxed : table_form::ruled});
}

} // namespace

std::string state_text(const json& operation) {
  auto state = operation.value("state", operation.value("status", ""));
  for (auto& row : states)
    if (row.state == state) return std::string{row.shown};
  return upper(state);
}

std::string_view meaning_of_cancel(std::string_view effect) {
  for (auto& row : effects)
    if (row.effect == effect) return row.meaning;
  return effects[0].meaning;
}

std::string progress_text(const json& operation) {
  std::string sentence;
  if (auto metadata = operation.find("metadata"); metadata != operation.end() && metadata->is_object())
    for (auto& [key, value] : metadata->items())
      if (key.ends_with("_progress") && value.is_string()) sentence = value.get<std::string>();
  for (auto& step : operation.value("steps", json::array())) {
    if (step.value("state", "") != "running") continue;
    if (step.contains("title")) return sentence.empty() ? step.value("title", "") : sentence;
    auto out = step.value("kind", "");
    if (auto shown = progress_of(step); !shown.empty()) out += " " + shown;
    auto rate = step.value("rate", uint64_t{0}), total = step.value("total", uint64_t{0});
    if (rate > 0)
      out += ", " + std::to_string((total - std::min(total, step.value("done", uint64_t{0}))) / rate) + " s left";
    return out;
  }
  return sentence;
}

std::string operation_text(const json& operation) {
  json facts = json::object();
  for (auto* field : {"id", "kind", "description", "entity", "created_at", "updated_at", "parent", "err"})
    if (auto value = operation.value(field, ""); !value.empty()) facts[field] = value;
  facts["state"] = state_text(operation);
  facts["cancel"] = meaning_of_cancel(operation.value("cancel_effect", "no"));
  for (auto* field : {"resources", "metadata", "children", "progress", "failure"})
    if (operation.contains(field) && !operation[field].empty()) facts[field] = operation[field];
  auto out = to_yaml(facts);
  if (auto steps = operation.value("steps", json::array()); !steps.empty()) out += table_of(steps);
  if (auto left = operation.value("left_behind", json::array()); !left.empty()) {
    out += "Left behind:\n" + to_yaml(left);
  }
  return out;
}

} // namespace troupe
