#include "cli/http/websocket.hpp"

#include <algorithm>
#include <cerrno>
#include <optional>
#include <poll.h>
#include <sys/random.h>
#include <wslay/wslay.h>

namespace troupe {
namespace {

constexpr uint64_t message_bytes_max = 64 << 20;
constexpr size_t read_ahead_bytes = 256 << 10; // wslay asks for 4 KiB at a time
constexpr char whole_binary_frame = '\x82', mask_bit = '\x80';

// Of the frame that begins with `head` (RFC 6455, 5.2). None: the head is not complete yet.
std::optional<uint64_t> payload_length(std::string_view head) {
  if (head.size() < 2) return {};
  uint64_t short_length = head[1] & 0x7f, length = 0;
  if (short_length < 126) return short_length;
  if (head.size() < (short_length == 126 ? 4u : 10u)) return {};
  for (unsigned char byte : head.substr(2)) length = length << 8 | byte;
  return length;
}

} // namespace

/// What wslay asks of a websocket.
struct websocket_callbacks {
  // wslay copies a message three times. So a binary message in one frame goes around it, and it gets the other frames.
  static ssize_t receive(wslay_event_context_ptr ctx, uint8_t* data, size_t size, int, void* self) {
    for (auto& of = *static_cast<websocket*>(self); has_input(of, ctx);) {
      if (of.frame_left_ == 0) {
        of.head_ += next_input(of, 1);
        auto length = payload_length(of.head_);
        if (!length) continue;
        auto head = std::exchange(of.head_, {});
        of.frame_left_ = *length;
        of.is_direct_ = head[0] == whole_binary_frame && !(head[1] & mask_bit) && *length > 0;
        if (!of.is_direct_) return static_cast<ssize_t>(head.copy(reinterpret_cast<char*>(data), size));
        continue;
      }
      auto piece = next_input(of, of.is_direct_ ? of.frame_left_ : std::min<uint64_t>(of.frame_left_, size));
      of.frame_left_ -= piece.size();
      if (!of.is_direct_) return static_cast<ssize_t>(piece.copy(reinterpret_cast<char*>(data), size));
      of.take_(websocket::frame::binary, piece);
    }
    return -1;
  }

  static bool has_input(websocket& of, wslay_event_context_ptr ctx) {
    if (!of.unread_.empty()) return true;
    of.input_.resize(read_ahead_bytes);
    auto got = of.stream_->receive(of.input_.data(), of.input_.size());
    if (got > 0) return of.unread_ = {of.input_.data(), static_cast<size_t>(got)}, true;
    bool later = got < 0 && (errno == EAGAIN || errno == EINTR);
    wslay_event_set_error(ctx, later ? WSLAY_ERR_WOULDBLOCK : WSLAY_ERR_CALLBACK_FAILURE);
    return false;
  }

  static std::string_view next_input(websocket& of, uint64_t bytes_max) {
    auto piece = of.unread_.substr(0, bytes_max);
    of.unread_.remove_prefix(piece.size());
    return piece;
  }

  static ssize_t send(wslay_event_context_ptr ctx, const uint8_t* data, size_t size, int, void* self) {
    auto put = static_cast<websocket*>(self)->stream_->send(data, size);
    if (put >= 0) return put;
    wslay_event_set_error(ctx, errno == EAGAIN || errno == EINTR ? WSLAY_ERR_WOULDBLOCK : WSLAY_ERR_CALLBACK_FAILURE);
    return -1;
  }

  static int mask(wslay_event_context_ptr, uint8_t* mask, size_t size, void*) {
    return getrandom(mask, size, 0) == static_cast<ssize_t>(size) ? 0 : -1;
  }

  static void take(wslay_event_context_ptr, const wslay_event_on_msg_recv_arg* arg, void* self) {
    bool is_text = arg->opcode == WSLAY_TEXT_FRAME;
    if (is_text || arg->opcode == WSLAY_BINARY_FRAME)
      static_cast<websocket*>(self)->take_(is_text ? websocket::frame::text : websocket::frame::binary,
                                           {reinterpret_cast<const char*>(arg->msg), arg->msg_length});
  }
};

outcome<std::unique_ptr<websocket>> websocket::open(const http_client& http, const std::string& target, taker take) {
  auto opened = http.upgrade(target);
  if (!opened) return tl::unexpected{opened.error()};
  std::unique_ptr<websocket> made{
      new websocket{std::move(opened->stream), std::move(opened->first_bytes), std::move(take)}};
  if (!made->context_) return fail(fault::internal, "Cannot set up a websocket");
  return made;
}

websocket::websocket(std::unique_ptr<connection> stream, std::string early, taker take)
    : stream_{std::move(stream)}, input_{std::move(early)}, unread_{input_}, take_{std::move(take)} {
  using calls = websocket_callbacks;
  static constexpr wslay_event_callbacks all = {calls::receive, calls::send, calls::mask, nullptr,
                                                nullptr,        nullptr,     calls::take};
  if (wslay_event_context_client_init(&context_, &all, this) != 0) context_ = nullptr;
  if (context_) wslay_event_config_set_max_recv_msg_length(context_, message_bytes_max);
}

websocket::~websocket() {
  if (context_) wslay_event_context_free(context_);
}

short websocket::wants() const {
  return static_cast<short>((wslay_event_want_read(context_) ? POLLIN : 0) |
                            (wslay_event_want_write(context_) ? POLLOUT : 0));
}

bool websocket::work() {
  if (wslay_event_want_read(context_) && wslay_event_recv(context_) != 0) return false;
  if (wslay_event_want_write(context_) && wslay_event_send(context_) != 0) return false;
  return wants() != 0;
}

void websocket::send(frame kind, std::string_view bytes) {
  wslay_event_msg message{static_cast<uint8_t>(kind == frame::text ? WSLAY_TEXT_FRAME : WSLAY_BINARY_FRAME),
                          reinterpret_cast<const uint8_t*>(bytes.data()), bytes.size()};
  wslay_event_queue_msg(context_, &message); // refused only once it is closed
}

void websocket::close() { wslay_event_queue_close(context_, WSLAY_CODE_NORMAL_CLOSURE, nullptr, 0); }

size_t websocket::queued() const { return wslay_event_get_queued_msg_length(context_); }

} // namespace troupe
