#include "backends/instance/qemu/config_overrides.hpp"

#include "backends/instance/qemu/command_line.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>

namespace troupe::qemu {
namespace {

using option_values = std::vector<std::pair<std::string, std::string>>;

/// A group of QEMU's configuration file, and its option on the command line.
struct section_type {
  std::string_view name, option;
  std::string_view first_key = {}; // whose value may stand first, without the key
};
constexpr section_type section_types[] = {
    {"accel", "-accel", "accel"},
    {"audiodev", "-audiodev", "driver"},
    {"boot-opts", "-boot", "order"},
    {"chardev", "-chardev", "backend"},
    {"device", "-device", "driver"},
    {"drive", "-drive"},
    {"fsdev", "-fsdev", "fsdriver"},
    {"fw_cfg", "-fw_cfg"},
    {"global", "-global"},
    {"machine", "-machine", "type"},
    {"memory", "-m"},
    {"netdev", "-netdev", "type"},
    {"numa", "-numa", "type"},
    {"object", "-object", "qom-type"},
    {"overcommit", "-overcommit"},
    {"rtc", "-rtc"},
    {"smbios", "-smbios"},
    {"smp-opts", "-smp"},
    {"spice", "-spice"},
};

constexpr std::pair<std::string_view, std::string_view> ids_of_lxd[] = {
    {"dev-qemu_serial", "channels"}, {"mem0", "memory"},         {"qemu_balloon", "balloon"}, {"qemu_gpu", "screen"},
    {"qemu_keyboard", "keyboard"},   {"qemu_rng", "random"},     {"qemu_scsi", "scsi"},       {"qemu_tablet", "tablet"},
    {"dev-qemu_rng", "rng"},         {"vmgenid0", "generation"},
};

const section_type* find_section_type(std::string_view name) {
  auto at = std::ranges::find(section_types, name, &section_type::name);
  return at == std::end(section_types) ? nullptr : at;
}

std::string own_id(const std::string& id) {
  constexpr std::string_view of_device = "dev-lxd_";
  for (auto [theirs, ours] : ids_of_lxd)
    if (id == theirs) return std::string{ours};
  return id.starts_with(of_device) ? device_id(id.substr(of_device.size())) : id;
}

// LXD's buses of virtio-serial and SCSI are named after their controllers, too.
std::string own_value(const std::string& key, const std::string& value) {
  return key == "bus" && value.ends_with(".0") ? own_id(value.substr(0, value.size() - 2)) + ".0" : value;
}

std::string_view unquoted(std::string_view text) {
  text = trimmed(text);
  return text.size() >= 2 && text.front() == '"' && text.back() == '"' ? text.substr(1, text.size() - 2) : text;
}

bool is_option_name(std::string_view name) { return !name.empty() && name.find_first_of(" \t,=\"[]") == name.npos; }

outcome<override_section> parse_heading(std::string_view line) {
  auto end = line.find(']');
  if (end == line.npos) return fail(fault::invalid, "\"]\" is missing");
  auto inside = trimmed(line.substr(1, end - 1)), rest = trimmed(line.substr(end + 1));
  auto blank = std::min(inside.find_first_of(" \t"), inside.size());
  override_section out{std::string{inside.substr(0, blank)}, std::string{unquoted(inside.substr(blank))}};
  if (!find_section_type(out.type))
    return fail(fault::invalid, "the section type \"" + out.type + "\" is not supported");
  if (!out.id.empty() && !is_option_name(out.id)) return fail(fault::invalid, "the section's id is malformed");
  if (!rest.empty() && !(rest.front() == '[' && rest.back() == ']' && parse_into(trimmed(rest, "[] "), out.index)))
    return fail(fault::invalid, "only an index like [1] can follow a section's name");
  return out;
}

/// A comment can follow a section's name or a quoted value. In a value without quotes, # and ; are text.
std::string_view without_comment(std::string_view line) {
  for (auto at = line.find_first_of("#;"); at != line.npos; at = line.find_first_of("#;", at + 1)) {
    auto before = trimmed(line.substr(0, at));
    bool is_complete = before.ends_with('"') || (before.starts_with('[') && before.ends_with(']'));
    if (is_complete && std::ranges::count(before, '"') % 2 == 0) return before;
  }
  return line;
}

outcome<void> parse_override_line(std::string_view line, std::vector<override_section>& into) {
  if (line.empty() || line.front() == '#' || line.front() == ';') return {};
  if (line.front() == '[') return parse_heading(line).map([&](auto&& section) { into.push_back(section); });
  auto equals = line.find('=');
  auto key = trimmed(line.substr(0, equals));
  if (equals == line.npos || !is_option_name(key)) return fail(fault::invalid, "expected [section] or key = \"value\"");
  if (into.empty()) return fail(fault::invalid, "the entry is not in a section");
  auto value = unquoted(line.substr(equals + 1));
  if (value.find('"') != value.npos) return fail(fault::invalid, "the quotes of the value do not match");
  into.back().entries.emplace_back(key, value);
  return {};
}

option_values values_of(const section_type& type, std::string text) {
  if (text.starts_with('{')) text = option_text(parse_json(text)).substr(1);
  std::vector<std::string> parts{""};
  for (size_t at = 0; at < text.size(); ++at) {
    if (text[at] == ',' && text[at + 1] != ',')
      parts.emplace_back();
    else
      parts.back() += text[text[at] == ',' ? ++at : at];
  }
  option_values out;
  for (auto& part : parts) {
    auto equals = part.find('='), dot = part.find('.');
    if (equals == part.npos)
      out.emplace_back(type.first_key, part);
    else if (type.name == "global" && dot < equals) // DRIVER.PROPERTY=VALUE
      out = {{"driver", part.substr(0, dot)},
             {"property", part.substr(dot + 1, equals - dot - 1)},
             {"value", part.substr(equals + 1)}};
    else
      out.emplace_back(part.substr(0, equals), part.substr(equals + 1));
  }
  return out;
}

std::string text_of_values(const option_values& values) {
  std::string out;
  for (auto& [key, value] : values) out += (out.empty() ? "" : ",") + key + "=" + doubled_commas(value);
  return out;
}

/// The position of the option that the section names; the end if there is none.
size_t find_option(const std::vector<std::string>& words, const section_type& type, const override_section& section) {
  size_t seen = 0;
  for (size_t at = 1; at + 1 < words.size(); ++at) {
    if (words[at] != type.option) continue;
    auto values = values_of(type, words[at + 1]);
    auto id = std::ranges::find(values, "id", &option_values::value_type::first);
    if (id == values.end() ? section.id.empty() && seen++ == section.index : id->second == own_id(section.id))
      return at;
  }
  return words.size();
}

void set_values(option_values& values, const option_values& entries) {
  for (auto& entry : entries) {
    auto at = std::ranges::find(values, entry.first, &option_values::value_type::first);
    if (at == values.end()) at = values.insert(at, entry);
    at->second = own_value(entry.first, entry.second);
    if (entry.second.empty()) values.erase(at);
  }
}

} // namespace

outcome<std::vector<override_section>> parse_overrides(std::string_view text) {
  constexpr std::string_view byte_order_mark = "\xef\xbb\xbf";
  if (text.starts_with(byte_order_mark)) text.remove_prefix(byte_order_mark.size());
  std::vector<override_section> out;
  size_t number = 0;
  for (auto line : split(text, text.find('\n') == text.npos ? '\r' : '\n'))
    if (auto good = (++number, parse_override_line(without_comment(trimmed(line)), out)); !good)
      return fail(fault::invalid, "raw.qemu.conf, line " + std::to_string(number) + ": " + good.error().message);
  return out;
}

// Removals come last, so that an index always counts the options that the VM has by itself.
outcome<void> apply_overrides(std::vector<std::string>& words, const std::vector<override_section>& sections) {
  std::set<size_t, std::greater<>> removed;
  std::vector<std::string> added;
  for (auto& section : sections) {
    auto& type = *find_section_type(section.type);
    auto at = find_option(words, type, section);
    bool exists = at < words.size();
    if (section.entries.empty() && !exists)
      return fail(fault::invalid, "raw.qemu.conf: the VM has no [" + section.type +
                                      (section.id.empty() ? "" : " \"" + section.id + '"') + "] to remove");
    auto values = exists ? values_of(type, words[at + 1]) : option_values{};
    if (!exists) set_values(values, {{"id", section.id}});
    set_values(values, section.entries);
    if (!exists && !values.empty()) added.insert(added.end(), {std::string{type.option}, text_of_values(values)});
    if (exists) words[at + 1] = text_of_values(values);
    if (exists && (section.entries.empty() || values.empty())) removed.insert(at);
  }
  for (auto at : removed) words.erase(words.begin() + static_cast<long>(at), words.begin() + static_cast<long>(at) + 2);
  words.insert(words.end(), added.begin(), added.end());
  return {};
}

} // namespace troupe::qemu
