#pragma once

#include "messages/error.hpp"

#include <functional>
#include <string>
#include <string_view>

namespace troupe {

/// Parses the multipart/form-data body of a split image while it arrives: the part `metadata`, and then `rootfs` or
/// `rootfs.img`. Its memory does not grow with the body.
class image_form_parser {
public:
  /// Gets the content of the parts, in order.
  using content_sink = std::function<outcome<void>(bool is_rootfs, std::string_view bytes)>;

  static outcome<image_form_parser> open(std::string_view content_type);
  /// Do not continue after an error.
  outcome<void> take(std::string_view bytes, const content_sink& sink);
  /// At the end of the body. Returns the file name of the second part, without its directory.
  outcome<std::string> finish() const;

private:
  enum class phase : uint8_t { start, headers, content, after_content, done };

  explicit image_form_parser(const std::string& boundary) : delimiter_{"\r\n--" + boundary} {}
  // These consume the start of `rest`. False: they need more of it.
  outcome<bool> step(std::string_view& rest, const content_sink& sink);
  outcome<bool> read_start(std::string_view& rest);
  outcome<bool> read_headers(std::string_view& rest);
  outcome<bool> read_content(std::string_view& rest, const content_sink& sink);
  outcome<bool> read_after_content(std::string_view& rest);

  std::string delimiter_;
  std::string held_; // what the last call could not decide on
  phase at_ = phase::start;
  bool in_rootfs_ = false, has_content_ = false;
  std::string filename_;
};

} // namespace troupe
