#include "cli/list/list.hpp"

#include "cli/base/fields.hpp"
#include "cli/list/output.hpp"
#include "cli/list/table.hpp"
#include "cli/list/terminal.hpp"
#include "cli/list/text.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"

#include <algorithm>
#include <functional>
#include <iostream>
#include <nlohmann/json.hpp>

namespace troupe {

using nlohmann::json;

namespace {

struct chosen_column {
  std::string title;
  std::function<std::string(const json&)> cell;
};

std::string value_at(const json& object, const std::string& section, const std::string& key) {
  auto map = object.find(section);
  return map == object.end() ? "" : text_of(*map, key);
}

/// "limits.memory", "user.owner:OWNER", "devices:eth0.network", "limits.cpu:CPU:5".
outcome<chosen_column> config_column(std::string typed) {
  bool of_device = typed.starts_with("devices:");
  for (std::string_view prefix : {"devices:", "config:"})
    if (typed.starts_with(prefix)) typed.erase(0, prefix.size());
  std::vector<std::string> parts{""};
  for (char c : typed) c == ':' ? void(parts.emplace_back()) : void(parts.back() += c);
  auto key = parts[0], title = parts.size() > 1 && !parts[1].empty() ? parts[1] : key;
  size_t width = std::string::npos;
  if (parts.size() > 2 && parts[2] != "-1") {
    if (parts[2].empty() || parts[2].find_first_not_of("0123456789") != std::string::npos || parts[2].size() > 4)
      return fail(fault::invalid, "The width of the column \"" + typed + "\" is not a number");
    width = std::stoul(parts[2]);
    if (width == 0) width = width_of(title);
  }
  auto dot = key.find('.');
  if (of_device && dot == key.npos)
    return fail(fault::invalid, "A device column has the form devices:DEVICE.KEY, not devices:" + key);
  return chosen_column{title, [=](const json& object) {
                         auto section = [&](const std::string& name) {
                           return object.contains("expanded_" + name) ? "expanded_" + name : name;
                         };
                         std::string text;
                         if (!of_device)
                           text = value_at(object, section("config"), key);
                         else if (auto devices = object.find(section("devices")); devices != object.end())
                           text = value_at(*devices, key.substr(0, dot), key.substr(dot + 1));
                         return width == std::string::npos ? text : shortened(text, width);
                       }};
}

/// A list of strings has a line for each; used_by and lists of objects are counted.
std::string field_cell(const json& object, std::string_view field) {
  auto value = object.value(field, json{});
  if (field == "used_by") return std::to_string(value.size());
  if (value.is_array())
    return value.empty() || value[0].is_string() ? listed(object, field, "\n") : std::to_string(value.size());
  return value.is_string() || value.is_null() ? text_of(object, field) : dump_json(value);
}

/// Programs get what people would not want to read: whole ids and moments in UTC.
chosen_column chosen(const column& each, bool for_people) {
  if (!each.cell) return {each.title, [field = each.field](const json& object) { return field_cell(object, field); }};
  return {each.title, each.old_cell && !for_people ? each.old_cell : each.cell};
}

/// Columns whose form for programs is a time in UTC without a zone.
constexpr std::string_view utc_columns[] = {"TIME", "CREATED"};

/// People also read tables in files and pipes, and would take these times for local ones.
void mark_utc(text_table& shown) {
  for (size_t i = 0; i < shown.head.size(); ++i)
    if (std::ranges::find(utc_columns, shown.head[i]) != std::end(utc_columns))
      for (auto& row : shown.rows)
        if (!row[i].empty() && !row[i].ends_with('Z')) row[i] += 'Z';
}

outcome<chosen_column> column_of_letter(std::span<const column> columns, char letter) {
  std::string known;
  for (auto& each : columns) {
    if (each.letter == letter) return chosen(each, is_terminal());
    known += std::string{known.empty() ? "" : ", "} + each.letter + " " + each.title;
  }
  return fail(fault::invalid, std::string{"There is no column \""} + letter + "\": the columns are " + known);
}

outcome<std::vector<chosen_column>> typed_columns(std::span<const column> columns, const std::string& typed) {
  std::vector<chosen_column> out;
  for (size_t begin = 0; begin <= typed.size();) {
    auto end = std::min(typed.find(',', begin), typed.size());
    auto entry = typed.substr(begin, end - begin);
    begin = end + 1;
    if (entry.find_first_of(".:") != entry.npos) {
      auto found = TRY(config_column(entry));
      out.push_back(std::move(found));
      continue;
    }
    for (char letter : entry) {
      auto found = TRY(column_of_letter(columns, letter));
      out.push_back(std::move(found));
    }
  }
  if (out.empty()) return fail(fault::invalid, "--columns names no column");
  return out;
}

std::vector<chosen_column> usual_columns(std::span<const column> columns, bool for_people) {
  std::vector<chosen_column> out;
  for (auto& each : columns)
    if (each.usual) out.push_back(chosen(each, for_people));
  return out;
}

std::vector<chosen_column> old_columns(std::span<const column> columns, std::string_view letters) {
  if (letters.empty()) return usual_columns(columns, false);
  std::vector<chosen_column> out;
  for (char letter : letters)
    for (auto& each : columns)
      if (each.letter == letter) out.push_back(chosen(each, false));
  return out;
}

bool rows_less(const std::vector<std::string>& a, const std::vector<std::string>& b) {
  return std::lexicographical_compare(a.begin(), a.end(), b.begin(), b.end(), natural_less);
}

struct form_row {
  std::string_view name;
  table_form form;
};
constexpr form_row forms[] = {{"table", table_form::boxed}, {"compact", table_form::compact}, {"csv", table_form::csv}};

struct manner {
  bool sorted = false, old = false;
  std::string_view old_letters = {};
};

outcome<void> print(const invocation& call, std::span<const column> columns, const json& objects, const manner& how) {
  auto format = call.text("--format").empty() ? std::string{"table"} : call.text("--format");
  if (format == "json" || format == "yaml") {
    std::cout << (format == "json" ? to_json_text(objects) + "\n" : to_yaml(objects));
    return {};
  }
  auto form = std::find_if(std::begin(forms), std::end(forms), [&](auto& row) { return row.name == format; });
  if (form == std::end(forms))
    return fail(fault::invalid, "--format must be table, compact, csv, json or yaml, not \"" + format + "\"");
  auto look = terminal_look(form->form);
  auto& typed = call.text("--columns");
  bool as_of_old = how.old && !is_terminal() && typed.empty();
  if (as_of_old && format == "table") look.form = table_form::ruled;
  auto chosen = as_of_old        ? old_columns(columns, how.old_letters)
                : !typed.empty() ? typed_columns(columns, typed)
                                 : outcome<std::vector<chosen_column>>{usual_columns(columns, is_terminal())};
  if (!chosen) return tl::unexpected{chosen.error()};
  text_table shown;
  for (auto& each : *chosen) shown.head.push_back(each.title);
  for (auto& object : objects) {
    auto& cells = shown.rows.emplace_back();
    for (auto& each : *chosen) cells.push_back(each.cell(object));
  }
  if (how.old && !is_terminal() && format != "csv") mark_utc(shown);
  if (how.sorted) std::stable_sort(shown.rows.begin(), shown.rows.end(), rows_less);
  std::cout << to_text(shown, look);
  return {};
}

} // namespace

outcome<void> print_list(const invocation& call, std::span<const column> columns, const json& objects) {
  return print(call, columns, objects, {.sorted = true});
}

outcome<void> print_ordered_list(const invocation& call, std::span<const column> columns, const json& objects) {
  return print(call, columns, objects, {});
}

outcome<void> print_old_list(const invocation& call, std::span<const column> columns, const json& objects,
                             std::string_view letters) {
  return print(call, columns, objects, {.old = true, .old_letters = letters});
}

void print_table(const std::vector<std::string>& head, const std::vector<std::vector<std::string>>& rows) {
  std::cout << to_text({head, rows}, terminal_look(table_form::boxed));
}

} // namespace troupe
