#include "cli/image/form_reader.hpp"

#include <algorithm>

namespace troupe {
namespace {

constexpr size_t head_bytes_max = 16 << 10;
constexpr std::string_view line_end = "\r\n", head_end = "\r\n\r\n";

} // namespace

outcome<void> form_reader::take(std::string_view bytes) {
  if (now_ == place::after) return {};
  rest_ += bytes;
  for (bool goes_on = true; goes_on;) {
    if (now_ == place::content) {
      auto more = read_content();
      if (!more) return tl::unexpected{more.error()};
      goes_on = *more;
    } else {
      goes_on = now_ == place::first_line ? read_first_line() : now_ == place::head && read_head();
      if (!goes_on && rest_.size() > head_bytes_max)
        return fail(fault::backend_failed, "The server sent invalid multipart data");
    }
  }
  return {};
}

/// A form begins with the line that stands between its parts.
bool form_reader::read_first_line() {
  auto end = rest_.find(line_end);
  if (end == rest_.npos) return false;
  delimiter_ = std::string{line_end} + rest_.substr(0, end);
  rest_.erase(0, end); // the line's end stays: a part without any header has nothing else
  now_ = place::head;
  return true;
}

bool form_reader::read_head() {
  if (rest_.starts_with("--")) { // after the last delimiter
    now_ = place::after;
    rest_.clear();
    return false;
  }
  auto end = rest_.find(head_end);
  if (end == rest_.npos) return false;
  rest_.erase(0, end + head_end.size());
  now_ = place::content;
  return true;
}

/// Hands on all that cannot be the beginning of a delimiter.
outcome<bool> form_reader::read_content() {
  auto end = rest_.find(delimiter_);
  bool whole = end != rest_.npos;
  if (!whole) end = rest_.size() - std::min(rest_.size(), delimiter_.size() - 1);
  if (end > 0)
    if (auto taken = taker_(part_, {rest_.data(), end}); !taken) return tl::unexpected{taken.error()};
  rest_.erase(0, whole ? end + delimiter_.size() : end);
  if (!whole) return false;
  ++part_;
  now_ = place::head;
  return true;
}

} // namespace troupe
