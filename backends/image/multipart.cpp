#include "backends/image/multipart.hpp"

#include "messages/config_map.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>
#include <cstring>
#include <optional>

namespace troupe {
namespace {

constexpr size_t headers_max = 16 << 10;
constexpr size_t boundary_max = 70; // RFC 2046
constexpr size_t filename_max = 255;

tl::unexpected<error> malformed(const std::string& why) {
  return fail(fault::invalid, "The uploaded image form is malformed: " + why);
}

bool same_word(std::string_view a, std::string_view b) {
  auto lower = [](char c) { return c >= 'A' && c <= 'Z' ? static_cast<char>(c + 32) : c; };
  return std::equal(a.begin(), a.end(), b.begin(), b.end(), [&](char x, char y) { return lower(x) == lower(y); });
}

/// `value; name=token; name="quoted \" string"`: the value first, then each parameter.
struct header_value {
  std::string_view value;
  config_map parameters;
};

outcome<std::string> take_quoted(std::string_view& rest) {
  std::string out;
  for (size_t i = 1; i < rest.size(); ++i) {
    if (rest[i] == '"') return rest.remove_prefix(i + 1), out;
    if (rest[i] == '\\' && i + 1 < rest.size() && (rest[i + 1] == '"' || rest[i + 1] == '\\')) ++i;
    out += rest[i];
  }
  return malformed("an unclosed quotation mark");
}

outcome<header_value> parse_value(std::string_view text) {
  header_value out;
  auto cut = std::min(text.find(';'), text.size());
  out.value = trimmed(text.substr(0, cut));
  auto rest = text.substr(cut);
  while (!(rest = trimmed(rest)).empty()) {
    if (rest.front() != ';') return malformed("a stray character in a header");
    rest = trimmed(rest.substr(1));
    if (rest.empty()) break;
    auto equals = rest.find('=');
    if (equals == rest.npos) return malformed("a header parameter without a value");
    auto name = lower(trimmed(rest.substr(0, equals)));
    rest = trimmed(rest.substr(equals + 1));
    std::string value;
    if (rest.starts_with('"')) {
      auto quoted = TRY(take_quoted(rest));
      value = std::move(quoted);
    } else {
      auto end = std::min(rest.find(';'), rest.size());
      value = trimmed(rest.substr(0, end));
      rest.remove_prefix(end);
    }
    if (!out.parameters.emplace(std::move(name), std::move(value)).second)
      return malformed("a header parameter given twice");
  }
  return out;
}

outcome<std::string> boundary_of(std::string_view content_type) {
  auto type = TRY(parse_value(content_type));
  if (!same_word(type.value, "multipart/form-data")) return malformed("its content type is not multipart/form-data");
  std::string out{get(type.parameters, "boundary")};
  if (out.empty() || out.size() > boundary_max || out.find_first_of("\r\n") != out.npos)
    return malformed("it names no usable boundary");
  return out;
}

/// The parameters of the Content-Disposition among `lines`, each of which begins with a line end.
outcome<config_map> disposition_in(std::string_view lines) {
  std::optional<config_map> found;
  while (!lines.empty()) {
    lines.remove_prefix(2);
    auto line = lines.substr(0, lines.find("\r\n"));
    lines.remove_prefix(line.size());
    auto colon = line.find(':');
    if (colon == line.npos || colon == 0) return malformed("a part has a header without a name");
    if (!same_word(trimmed(line.substr(0, colon)), "Content-Disposition")) continue;
    auto value = TRY(parse_value(line.substr(colon + 1)));
    if (found || !same_word(value.value, "form-data")) return malformed("a part is not form data");
    found = std::move(value.parameters);
  }
  if (!found) return malformed("a part has no Content-Disposition");
  return std::move(*found);
}

outcome<std::string> plain_filename(std::string_view name) {
  auto out = name.substr(name.find_last_of("/\\") + 1); // npos + 1 is 0
  if (out.size() > filename_max ||
      std::any_of(out.begin(), out.end(), [](unsigned char c) { return c < 0x20 || c == 0x7f; }))
    return malformed("a file name is too long or has control characters");
  return std::string{out};
}

} // namespace

outcome<image_form_parser> image_form_parser::open(std::string_view content_type) {
  return image_form_parser{TRY(boundary_of(content_type))};
}

outcome<void> image_form_parser::take(std::string_view bytes, const content_sink& sink) {
  held_ += bytes;
  std::string_view rest{held_};
  while (TRY(step(rest, sink))) {
  }
  held_.erase(0, held_.size() - rest.size());
  return {};
}

outcome<std::string> image_form_parser::finish() const {
  if (at_ != phase::done) return malformed("it ends early");
  return filename_;
}

outcome<bool> image_form_parser::step(std::string_view& rest, const content_sink& sink) {
  switch (at_) {
    case phase::start:
      return read_start(rest);
    case phase::headers:
      return read_headers(rest);
    case phase::content:
      return read_content(rest, sink);
    case phase::after_content:
      return read_after_content(rest);
    case phase::done:
      break;
  }
  rest = {};
  return false;
}

// The first delimiter lacks the line end that precedes all later ones.
outcome<bool> image_form_parser::read_start(std::string_view& rest) {
  auto first = std::string_view{delimiter_}.substr(2);
  if (rest.size() < first.size()) return false;
  if (!rest.starts_with(first)) return malformed("it does not start with its boundary");
  rest.remove_prefix(first.size());
  at_ = phase::headers;
  return true;
}

outcome<bool> image_form_parser::read_headers(std::string_view& rest) {
  if (rest.size() >= 2 && !rest.starts_with("\r\n")) return malformed("its parts do not follow one another");
  auto end = rest.substr(0, headers_max).find("\r\n\r\n");
  if (end == rest.npos)
    return rest.size() < headers_max ? outcome<bool>{false} : malformed("the headers of a part do not end");
  auto disposition = TRY(disposition_in(rest.substr(0, end)));
  auto name = get(disposition, "name");
  if (!in_rootfs_ && name != "metadata") return malformed("its first part must be \"metadata\"");
  if (in_rootfs_ && name != "rootfs" && name != "rootfs.img")
    return malformed("its second part must be \"rootfs\" or \"rootfs.img\"");
  if (in_rootfs_) filename_ = TRY(plain_filename(get(disposition, "filename")));
  rest.remove_prefix(end + 2); // an empty part's delimiter shares the last line end
  has_content_ = false;
  at_ = phase::content;
  return true;
}

outcome<bool> image_form_parser::read_content(std::string_view& rest, const content_sink& sink) {
  if (!has_content_) {
    if (rest.size() < delimiter_.size()) return false;
    if (rest.starts_with(delimiter_)) return malformed("a part is empty");
    rest.remove_prefix(2);
    has_content_ = true;
  }
  const auto* found = static_cast<const char*>(memmem(rest.data(), rest.size(), delimiter_.data(), delimiter_.size()));
  auto size = found ? static_cast<size_t>(found - rest.data()) : rest.size() - std::min(rest.size(), delimiter_.size());
  if (size > 0) TRY(sink(in_rootfs_, rest.substr(0, size)));
  rest.remove_prefix(found ? size + delimiter_.size() : size);
  if (found) at_ = phase::after_content;
  return found != nullptr;
}

outcome<bool> image_form_parser::read_after_content(std::string_view& rest) {
  if (rest.size() < 2) return false;
  const bool is_last = rest.starts_with("--");
  if (is_last && !in_rootfs_) return malformed("it has no root file system");
  if (!is_last && in_rootfs_) return malformed("it has more than two parts");
  in_rootfs_ = true;
  at_ = is_last ? phase::done : phase::headers;
  return true;
}

} // namespace troupe
