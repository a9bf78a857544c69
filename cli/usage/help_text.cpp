#include "cli/usage/help_text.hpp"

#include "cli/list/text.hpp"
#include "cli/usage/parser.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>

namespace troupe {
namespace {

using kind = argument::kind;

constexpr size_t column_max = 28;

/// Two columns; what is too long for the first has a line of its own.
std::string columns(const std::vector<std::pair<std::string, std::string>>& rows) {
  size_t width = 0;
  for (auto& [left, right] : rows)
    if (left.size() <= column_max) width = std::max(width, left.size());
  std::string out;
  for (auto& [left, right] : rows) {
    out += "  " + left;
    out += left.size() <= width ? std::string(width - left.size() + 2, ' ') : "\n" + std::string(width + 4, ' ');
    out += wrap(right, width + 4) + "\n";
  }
  return out;
}

std::pair<std::string, std::string> option_row(const argument& option) {
  auto brief = short_name(option);
  auto left = (brief.empty() ? "    " : brief + ", ") + long_name(option);
  if (takes_value(option)) left += " " + upper(long_name(option).substr(2));
  std::string right = option.help;
  if (*option.fallback) right += std::string{" (default: "} + option.fallback + ")";
  if (option.what == kind::texts || option.what == kind::text_list) right += "; may be repeated";
  return {left, right};
}

std::string positional(const argument& each) {
  std::string name = each.name;
  switch (each.what) {
    case kind::positional:
      return "[" + name + "]";
    case kind::words:
      return "[" + name + "...]";
    case kind::required_words:
      return name + "...";
    case kind::command_line:
      return *each.fallback ? "[[--] " + name + "...]" : "[--] " + name + "...";
    default:
      return name;
  }
}

std::string help_of_command(const command& row) {
  std::string out = std::string{row.summary} + "\n\nUsage: " + wrap(usage_line(row), 7) + "\n";
  std::vector<std::pair<std::string, std::string>> places, options;
  for (auto& each : row.arguments)
    if (is_option(each))
      options.push_back(option_row(each));
    else
      places.emplace_back(each.name, each.help);
  for (auto& each : common_options_of(row)) options.push_back(option_row(each));
  if (!places.empty()) out += "\n" + columns(places);
  out += "\nOptions:\n" + columns(options);
  if (*row.more) out += "\n" + std::string{row.more};
  if (auto more = words_below(row.name); !more.empty()) {
    std::vector<std::pair<std::string, std::string>> rows;
    rows.reserve(more.size());
    for (auto& each : more) rows.emplace_back(row.name + (" " + each.word), each.summary);
    out += "\nMore commands:\n" + columns(rows);
  }
  return out;
}

std::string help_of_group(const std::string& path) {
  std::vector<std::pair<std::string, std::string>> rows;
  for (auto& each : words_below(path)) rows.emplace_back(each.word, each.summary);
  return group_summary(path) + "\n\nUsage: troupe " + path + " COMMAND ...\n\n" + columns(rows) +
         "\nMore: troupe help " + path + " COMMAND\n";
}

std::string help_of_all() {
  std::string out = "troupe: system containers and virtual machines\n\nUsage: troupe COMMAND ...\n";
  auto left = words_below("");
  for (auto& part : sections()) {
    std::vector<std::pair<std::string, std::string>> rows;
    for (auto& row : part.rows) {
      std::string_view name = row.name;
      auto word = std::find_if(left.begin(), left.end(),
                               [&](auto& each) { return each.word == name.substr(0, name.find(' ')); });
      if (word == left.end()) continue;
      rows.emplace_back(word->word, word->summary);
      left.erase(word);
    }
    if (!rows.empty()) out += "\n" + std::string{part.title} + (*part.title ? ":\n" : "") + columns(rows);
  }
  std::vector<std::pair<std::string, std::string>> options;
  for (auto& each : common_options()) options.push_back(option_row(each));
  return out + "\nOptions of all commands:\n" + columns(options) +
         "\nMore, with examples: troupe help COMMAND\n"
         "To get started: troupe init, then troupe launch ubuntu:24.04 first\n";
}

} // namespace

std::string usage_line(const command& row) {
  std::string out = std::string{"troupe "} + row.name, rest;
  bool has_options = false;
  for (auto& each : row.arguments)
    if (!is_option(each))
      rest += " " + positional(each);
    else if (each.what == kind::required_text)
      rest += " " + long_name(each) + " " + upper(long_name(each).substr(2));
    else
      has_options = true;
  return out + (has_options ? " [OPTIONS]" : "") + rest;
}

std::string help_text(const tree_place& at) {
  if (at.path.empty()) return help_of_all();
  return at.row ? help_of_command(*at.row) : help_of_group(at.path);
}

} // namespace troupe
