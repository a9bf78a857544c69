#include "backends/sink/module/digest.hpp"

#include "runtime/base/text.hpp"

#include <map>

namespace troupe {
namespace {

/// It is not cut within a UTF-8 character.
std::string digest_line(std::string_view from, size_t bytes_max) {
  auto size = std::min(from.size(), bytes_max);
  while (size > 0 && size < from.size() && (from[size] & 0xc0) == 0x80) --size;
  std::string out{from.substr(0, size)};
  std::ranges::replace_if(
      out, [](unsigned char c) { return c < ' ' || c == 0x7f; }, ' ');
  return size < from.size() ? out + "..." : out;
}

std::string digest_group(const std::vector<const sink_record*>& all, size_t bytes_max) {
  std::string out;
  size_t shown = 0;
  for (const auto* one : all) {
    auto line =
        "  " + one->time.substr(0, 19) + "Z " + digest_line(one->detail.substr(one->detail.find('\n') + 1), 400) + '\n';
    if (shown > 0 && out.size() + line.size() > bytes_max)
      return out + "  and " + std::to_string(all.size() - shown) + " more\n";
    out += line;
    ++shown;
  }
  return out;
}

} // namespace

digest::digest(std::span<const sink_record> records, size_t bytes_max) {
  std::map<std::string, std::vector<const sink_record*>> groups;
  for (const auto& one : records) groups[digest_line(one.detail.substr(0, one.detail.find('\n')), 100)].push_back(&one);
  std::vector<std::string> titles;
  size_t omitted = 0;
  for (const auto& [title, all] : groups) {
    titles.push_back(all.size() > 1 ? title + " (" + std::to_string(all.size()) + ')' : title);
    auto part = titles.back() + '\n' + digest_group(all, bytes_max * 3 / 4 / groups.size());
    text.size() + part.size() > bytes_max ? void(omitted += all.size()) : void(text += part);
  }
  if (omitted > 0) text += "and " + std::to_string(omitted) + " other events\n";
  subject = digest_line("Troupe on " + records.front().source + ": " + joined(titles, ", "), 150);
}

} // namespace troupe
