#pragma once

#include "gateway/http/streamed_reply.hpp"
#include "gateway/rest/request.hpp"

namespace troupe {

/// The answer to a list request. A long list is sent while it is rendered.
class list_reply {
public:
  explicit list_reply(const rest_request& to) : to_{to} {}

  /// The text to which the caller appends the next item.
  std::string& next();
  /// False once the rest of the list cannot be delivered.
  bool is_wanted() const { return !abandoned_; }
  size_t size() const { return items_; }
  void finish();

private:
  void send_text();

  const rest_request& to_;
  std::string text_ = "[";
  size_t items_ = 0;
  std::optional<streamed_reply> stream_;
  bool abandoned_ = false;
};

/// Runs `fill` on a blocking thread. It can return an error only before it adds an item.
void reply_list(const rest_request& to, std::function<outcome<void>(list_reply&)> fill);

} // namespace troupe
