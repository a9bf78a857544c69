#include "cli/ui/lane.hpp"

#include <array>
#include <cerrno>

namespace troupe {
namespace {

bool has_to_wait(ssize_t moved) { return moved < 0 && (errno == EAGAIN || errno == EINTR); }

} // namespace

/// False: nothing has happened.
bool lane::receive(connection& from) {
  std::array<char, 64 << 10> piece;
  auto got = from.receive(piece.data(), piece.size());
  if (has_to_wait(got)) return false;
  if (got > 0) unjudged_.append(piece.data(), static_cast<size_t>(got));
  broken_ = lost_sender_ = got <= 0;
  return true;
}

bool lane::send(connection& to) {
  auto put = to.send(cleared_.data(), cleared_.size());
  if (has_to_wait(put)) return false;
  if (put > 0) cleared_.erase(0, static_cast<size_t>(put));
  broken_ = put <= 0;
  return true;
}

/// How many of the bytes that were read have been found to belong to the message.
outcome<size_t> lane::clear() {
  auto size = message_ ? message_->scan(unjudged_) : unjudged_.size();
  if (!size) return size;
  cleared_.append(unjudged_, 0, *size);
  unjudged_.erase(0, *size);
  return size;
}

outcome<bool> lane::read_head(connection& from) {
  for (;;) {
    if (auto size = clear(); !size) return tl::unexpected{size.error()};
    if (message_->has_head()) return true;
    if (!receive(from)) return false;
    if (broken_) return fail(fault::unavailable, "The connection was closed");
  }
}

bool lane::pass(connection& from, connection& to) {
  if (wants_room()) return send(to);
  if (!wants_input()) return false;
  auto size = clear();
  if (!size) return broken_ = lost_sender_ = true;
  return *size > 0 || receive(from);
}

} // namespace troupe
