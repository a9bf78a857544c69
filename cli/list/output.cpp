#include "cli/list/output.hpp"

#include "cli/list/table.hpp"
#include "cli/list/text.hpp"
#include "messages/json_text.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <yaml-cpp/yaml.h>

namespace troupe {

using nlohmann::json;

namespace {

/// True for text that YAML would read back as something else than text.
bool needs_quotes(const std::string& text) {
  static const char* words[] = {"true", "false", "yes", "no", "on", "off", "null", "~", "y", "n"};
  auto folded = lower(text);
  if (text.empty() || std::find(std::begin(words), std::end(words), folded) != std::end(words)) return true;
  if (folded.starts_with("0x") || folded.ends_with(".inf") || folded == ".nan" || text == "=" || text == "<<")
    return true;
  bool begins_so = text.find_first_of("0123456789+-.") == 0;
  return begins_so && text.find_first_not_of("0123456789+-.eExX_:") == std::string::npos;
}

/// Whether it comes back the same from a block of lines, which is how people like to read it.
bool is_block(const std::string& text) {
  auto end = text.size();
  return end > 1 && text[end - 1] == '\n' && text[end - 2] != '\n' && text[0] != ' ' && text[0] != '\n' &&
         printable(text) == text;
}

void emit_text(YAML::Emitter& out, const std::string& text) {
  bool odd = text.find('\n') != text.npos || printable(text) != text;
  if (is_block(text))
    out << YAML::Literal << text;
  else if (odd || needs_quotes(text))
    out << YAML::DoubleQuoted << text;
  else
    out << text;
}

void emit(YAML::Emitter& out, const json& value) {
  if (value.is_object()) {
    if (value.empty()) out << YAML::Flow;
    out << YAML::BeginMap;
    for (auto& [key, member] : value.items()) {
      out << YAML::Key;
      printable(key) == key&& key != "<<" ? void(out << key) : void(out << YAML::DoubleQuoted << key);
      out << YAML::Value;
      emit(out, member);
    }
    out << YAML::EndMap;
  } else if (value.is_array()) {
    if (value.empty()) out << YAML::Flow;
    out << YAML::BeginSeq;
    for (auto& member : value) emit(out, member);
    out << YAML::EndSeq;
  } else if (value.is_string()) {
    emit_text(out, value.get_ref<const std::string&>());
  } else if (value.is_null()) {
    out << YAML::Null;
  } else {
    out << dump_json(value);
  }
}

} // namespace

std::string to_yaml(const json& value) {
  YAML::Emitter out;
  emit(out, value);
  return escaped(out.c_str()) + "\n"; // what steers a terminal is only in double quotes
}

std::string to_json_text(const json& value) { return escaped(dump_json(value, {.indent = 2})); }

std::string to_table(const std::vector<std::string>& head, const std::vector<std::vector<std::string>>& rows) {
  return to_text({head, rows}, {.form = table_form::ruled});
}

} // namespace troupe
