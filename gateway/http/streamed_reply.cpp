#include "gateway/http/streamed_reply.hpp"

#include "gateway/http/stream_relay.hpp"
#include "messages/try.hpp"

#include <cerrno>
#include <sys/socket.h>

namespace troupe {

outcome<streamed_reply> streamed_reply::open(const responder& to, http_response start) {
  auto ends = TRY(relay_sockets());
  // A socket that is closed with something unread resets its peer. Only `finish` reads this byte.
  if (::send(ends.second.get(), "", 1, MSG_NOSIGNAL) != 1) return fail_errno(errno, "Cannot start the reply");
  auto rest = std::make_shared<std::string>();
  start.body.emplace_back(pipe_stream{std::move(ends.second)});
  start.body.emplace_back(std::shared_ptr<const std::string>{rest});
  to.send(std::move(start));
  return streamed_reply{std::move(ends.first), std::move(rest)};
}

bool streamed_reply::write(std::string_view bytes) {
  const bool is_behind = !unsent_.empty();
  if (is_behind) bytes = std::string_view{unsent_ += bytes}.substr(taken_);
  auto sent = ::send(socket_.get(), bytes.data(), bytes.size(), MSG_NOSIGNAL);
  if (sent < 0 && errno != EAGAIN && errno != EINTR) return false;
  const auto count = static_cast<size_t>(std::max<ssize_t>(sent, 0));
  if (!is_behind)
    unsent_ = bytes.substr(count);
  else if ((taken_ += count) > unsent_.size() / 2)
    unsent_.erase(0, std::exchange(taken_, 0));
  return true;
}

void streamed_reply::finish() && {
  unsent_.erase(0, taken_);
  *rest_ = std::move(unsent_);
  char mark = 0;
  static_cast<void>(::recv(socket_.get(), &mark, 1, 0));
  socket_.reset();
}

} // namespace troupe
