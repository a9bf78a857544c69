#pragma once

#include "messages/error.hpp"

#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace troupe {

struct message_head {
  std::string method, target; // of a request
  int status = 0;             // of an answer
  bool version_1_0 = false, keep_alive = false;
  std::vector<std::pair<std::string, std::string>> headers; // names in lower case

  /// The values of all headers of that name.
  std::vector<std::string_view> all(std::string_view name) const;
};

/// Finds the head and the end of one HTTP message whose bytes pass by. It keeps nothing of the body.
class message_scanner {
public:
  enum class kind { request, answer, answer_to_head };
  static constexpr size_t head_bytes_max = 64 << 10;

  static std::unique_ptr<message_scanner> of(kind what);
  virtual ~message_scanner() = default;

  /// How many of `bytes` belong to the message; stops behind the head. The rest has to come again, with more.
  /// too_large: the head is; invalid: it is no HTTP.
  virtual outcome<size_t> scan(std::string_view bytes) = 0;
  virtual bool has_head() const = 0;
  virtual bool is_done() const = 0;
  virtual message_head head() const = 0;
};

} // namespace troupe
