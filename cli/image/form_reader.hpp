#pragma once

#include "messages/error.hpp"

#include <functional>
#include <string>
#include <string_view>

namespace troupe {

/// Takes a form (multipart/form-data) apart while it comes, without keeping more of it than a part's head.
class form_reader {
public:
  /// Gets the content of each part, in pieces; parts count from 0.
  using part_taker = std::function<outcome<void>(size_t part, std::string_view bytes)>;

  explicit form_reader(part_taker taker) : taker_{std::move(taker)} {}

  outcome<void> take(std::string_view bytes);
  bool is_complete() const noexcept { return now_ == place::after; }

private:
  enum class place { first_line, head, content, after };

  bool read_first_line();
  bool read_head();
  outcome<bool> read_content();

  part_taker taker_;
  std::string delimiter_, rest_; // rest: what has come and is not understood yet
  place now_ = place::first_line;
  size_t part_ = 0;
};

} // namespace troupe
