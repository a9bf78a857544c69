#pragma once

#include <optional>
#include <string>
#include <utility>

namespace troupe {

/// Finds the ends of the JSON objects in a stream, which OVSDB sends without any framing. Reads each byte once.
class json_splitter {
public:
  void add(std::string_view bytes) {
    buffer_.erase(0, start_);
    scanned_ -= std::exchange(start_, 0);
    buffer_.append(bytes);
  }

  /// The next complete object, valid until `add`.
  std::optional<std::string_view> next() {
    while (scanned_ < buffer_.size() && !is_broken())
      if (ends_object(buffer_[scanned_++])) {
        auto start = std::exchange(start_, scanned_);
        return std::string_view{buffer_}.substr(start, scanned_ - start);
      }
    return std::nullopt;
  }

  /// The stream is no sequence of objects, or one is too deep or too large.
  bool is_broken() const { return has_garbage_ || depth_ > depth_max || scanned_ - start_ > size_max; }

private:
  static constexpr size_t depth_max = 32, size_max = size_t{512} << 20;

  bool ends_object(char c) {
    if (in_string_) {
      in_string_ = escaped_ || c != '"';
      escaped_ = !escaped_ && c == '\\';
    } else if (depth_ == 0 && c != '{') {
      has_garbage_ = std::string_view{" \t\r\n"}.find(c) == std::string_view::npos;
    } else if (c == '}' || c == ']') {
      return --depth_ == 0;
    } else {
      depth_ += c == '{' || c == '[';
      in_string_ = c == '"';
    }
    return false;
  }

  std::string buffer_;
  size_t start_ = 0, scanned_ = 0, depth_ = 0;
  bool in_string_ = false, escaped_ = false, has_garbage_ = false;
};

} // namespace troupe
