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
  unsent_ += bytes;
  auto sent = ::send(socket_.get(), unsent_.data() + taken_, unsent_.size() - taken_, MSG_NOSIGNAL);
  if (sent < 0) return errno == EAGAIN || errno == EINTR;
  taken_ += static_cast<size_t>(sent);
  if (taken_ > unsent_.size() / 2) unsent_.erase(0, std::exchange(taken_, 0));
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
