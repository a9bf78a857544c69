#include "cli/list/table.hpp"

#include "cli/list/text.hpp"

#include <algorithm>
#include <array>
#include <numeric>
#include <string_view>

namespace troupe {
namespace {

/// Columns whose cells say nothing once they are cut: they are shown whole or not at all.
constexpr std::string_view whole_columns[] = {
    "ARCHITECTURE", "CREATED",    "CREATED AT", "EXPIRES AT", "EXPIRY DATE",  "FINGERPRINT",
    "ID",           "IP ADDRESS", "IPV4",       "ISSUE DATE", "LAST USED AT", "MAC ADDRESS",
    "SIZE",         "STATE",      "TIME",       "TYPE",       "UPLOAD DATE",
};

constexpr std::string_view coloured_columns[] = {"STATE", "STATUS", "SEVERITY"};

struct colour_row {
  std::string_view word, code;
};
constexpr std::string_view green = "\033[32m", yellow = "\033[33m", red = "\033[31m", plain = "\033[0m";
constexpr colour_row colours[] = {
    {"SUCCEEDED", green},  {"RUNNING", green},   {"READY", green},     {"SUCCESS", green}, {"FROZEN", yellow},
    {"STARTING", yellow},  {"PENDING", yellow},  {"STOPPING", yellow}, {"medium", yellow}, {"RETRYING", yellow},
    {"CANCELLED", yellow}, {"ERROR", red},       {"BROKEN", red},      {"FAILURE", red},   {"FAILED", red},
    {"high", red},         {"UNAVAILABLE", red}, {"ROLLED BACK", red},
};

template <size_t Count>
bool is_one_of(const std::string_view (&list)[Count], std::string_view word) {
  return std::find(std::begin(list), std::end(list), word) != std::end(list);
}

std::string_view colour_of(std::string_view title, std::string_view cell) {
  if (!is_one_of(coloured_columns, title)) return {};
  // An instance with a condition, such as "RUNNING (UNHEALTHY)".
  if (cell.starts_with("RUNNING (") || cell.starts_with("READY (") || cell.starts_with("STOPPED ("))
    return cell.contains("NEEDS RESTART") ? yellow : red;
  for (auto& row : colours)
    if (row.word == cell) return row.code;
  return {};
}

std::vector<std::string> lines_of(const std::string& cell) {
  std::vector<std::string> out;
  size_t begin = 0;
  for (auto end = cell.find('\n'); end != cell.npos; end = cell.find('\n', begin)) {
    out.push_back(cell.substr(begin, end - begin));
    begin = end + 1;
  }
  if (begin < cell.size() || out.empty()) out.push_back(cell.substr(begin));
  return out;
}

using cell_lines = std::vector<std::string>;

struct frame {
  std::string_view left, between, right;
};
constexpr frame box{"| ", " | ", " |"}, blanks{"", "  ", ""};

/// A table as it is drawn: printable, in lines, and how wide its columns are.
struct drawing {
  std::vector<std::string> head;
  std::vector<std::vector<cell_lines>> rows;
  std::vector<size_t> widths, whole_widths; // as drawn, and before anything was cut
  frame around;
  bool all = true; // of the columns are there

  drawing(const text_table& shown, const frame& wanted) : head{shown.head}, around{wanted} {
    for (auto& title : head) widths.push_back(width_of(title));
    for (auto& row : shown.rows) {
      auto& cells = rows.emplace_back();
      for (size_t i = 0; i < widths.size(); ++i) {
        cells.push_back(lines_of(printable(row[i])));
        for (auto& line : cells.back()) widths[i] = std::max(widths[i], width_of(line));
      }
    }
    whole_widths = widths;
  }

  size_t width() const {
    return std::accumulate(widths.begin(), widths.end(), around.left.size() + around.right.size()) +
           around.between.size() * (widths.size() - 1);
  }

  /// Columns that say nothing go first, then the box, then the ends of long cells, and at last the last columns. The
  /// name of the thing stays as it is.
  void fit(size_t room) {
    for (size_t i = widths.size(); i-- > 1 && width() > room;)
      if (!rows.empty() && is_empty(i)) drop(i);
    if (width() > room) around = blanks;
    constexpr size_t still_readable = 10, hardly = 3;
    shorten(room, still_readable, [&](size_t i) { return !is_one_of(whole_columns, head[i]); });
    for (size_t i = widths.size(); i-- > 1 && width() > room;)
      if (i != name_column()) drop(i), all = false;
    shorten(room, hardly, [](size_t) { return true; });
    for (size_t i = 0; i < widths.size() && width() < room; ++i) // what went has made room
      widths[i] += std::min(room - width(), whole_widths[i] - widths[i]);
  }

private:
  size_t name_column() const {
    auto named = std::find(head.begin(), head.end(), "NAME");
    return named == head.end() ? 0 : static_cast<size_t>(named - head.begin());
  }

  bool is_empty(size_t column) const {
    return std::all_of(rows.begin(), rows.end(),
                       [&](auto& row) { return row[column].size() == 1 && row[column][0].empty(); });
  }

  void drop(size_t column) {
    auto erase = [&](auto& list) { list.erase(list.begin() + static_cast<std::ptrdiff_t>(column)); };
    erase(head), erase(widths), erase(whole_widths);
    for (auto& row : rows) erase(row);
  }

  template <class MayBeCut>
  void shorten(size_t room, size_t floor, MayBeCut may_be_cut) {
    for (size_t i = widths.size(); i-- > 0 && width() > room;) {
      auto least = std::max(floor, floor > 3 ? width_of(head[i]) : 0);
      if (i != name_column() && widths[i] > least && may_be_cut(i))
        widths[i] -= std::min(width() - room, widths[i] - least);
    }
  }
};

std::string padded(const std::string& text, size_t width, std::string_view colour) {
  auto cell = shortened(text, width);
  auto blank = std::string(width - std::min(width, width_of(cell)), ' ');
  return colour.empty() ? cell + blank : std::string{colour} + cell + std::string{plain} + blank;
}

void add_row(std::string& out, const drawing& drawn, const std::vector<cell_lines>& cells, bool coloured) {
  size_t height = 1;
  for (auto& cell : cells) height = std::max(height, cell.size());
  for (size_t line = 0; line < height; ++line) {
    out += drawn.around.left;
    for (size_t i = 0; i < cells.size(); ++i) {
      auto text = line < cells[i].size() ? cells[i][line] : std::string{};
      if (i > 0) out += drawn.around.between;
      out += padded(text, drawn.widths[i], coloured ? colour_of(drawn.head[i], text) : std::string_view{});
    }
    out += drawn.around.right;
    if (drawn.around.right.empty()) out.resize(out.find_last_not_of(' ') + 1);
    out += '\n';
  }
}

std::string drawn_table(const text_table& shown, const table_look& look) {
  drawing drawn{shown, look.form == table_form::compact ? blanks : box};
  if (look.width_max > 0) drawn.fit(look.width_max);
  std::string rule;
  if (!drawn.around.left.empty()) {
    for (auto width : drawn.widths) rule += "+" + std::string(width + 2, '-');
    rule += "+\n";
  }
  std::vector<cell_lines> head;
  head.reserve(drawn.head.size());
  for (auto& title : drawn.head) head.push_back({title});
  auto out = rule;
  add_row(out, drawn, head, false);
  if (!drawn.all && drawn.width() + 2 <= look.width_max) out.insert(out.size() - 1, " \u2026");
  out += rule;
  for (auto& row : drawn.rows) {
    add_row(out, drawn, row, look.colours);
    if (look.form == table_form::ruled) out += rule;
  }
  if (look.form == table_form::boxed && !drawn.rows.empty()) out += rule;
  return out;
}

std::string csv_cell(const std::string& text) {
  if (text.find_first_of(",\"\r\n") == text.npos && !text.starts_with(' ')) return text;
  std::string out = "\"";
  for (char c : text) out += c == '"' ? "\"\"" : std::string(1, c);
  return out + "\"";
}

std::string csv_lines(const text_table& shown) {
  std::string out;
  for (auto& row : shown.rows) {
    for (size_t i = 0; i < row.size(); ++i) out += (i ? "," : "") + csv_cell(row[i]);
    out += '\n';
  }
  return out;
}

} // namespace

std::string to_text(const text_table& shown, const table_look& look) {
  return look.form == table_form::csv ? csv_lines(shown) : drawn_table(shown, look);
}

} // namespace troupe
