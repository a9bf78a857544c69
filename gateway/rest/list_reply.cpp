#include "gateway/rest/list_reply.hpp"

#include "gateway/rest/access_entitlements.hpp"
#include "gateway/rest/sync_envelope.hpp"

namespace troupe {
namespace {

constexpr size_t whole_list_bytes_max = 256 << 10, list_piece_bytes = 192 << 10;

} // namespace

std::string& list_reply::next() {
  // Entitlements are added to the complete text.
  if (stream_ ? text_.size() >= list_piece_bytes : text_.size() > whole_list_bytes_max && !asks_for_entitlements(to_))
    send_text();
  if (items_++ > 0) text_ += ',';
  return text_;
}

void list_reply::send_text() {
  if (!stream_) {
    auto opened = streamed_reply::open(to_.answer, json_response(200, std::string{sync_begin}));
    if (opened)
      stream_.emplace(std::move(*opened));
    else
      reply_error(to_, opened.error());
  }
  abandoned_ = !stream_ || !stream_->write(text_);
  text_.clear();
}

void list_reply::finish() {
  if (abandoned_) return;
  text_ += ']';
  if (!stream_) return reply_sync(to_, text_);
  if (stream_->write(text_.append(sync_end))) std::move(*stream_).finish();
}

void reply_list(const rest_request& to, std::function<outcome<void>(list_reply&)> fill) {
  bool taken = to.with().blocking.submit([to, fill = std::move(fill)] {
    list_reply list{to};
    auto filled = fill(list);
    filled ? list.finish() : reply_error(to, filled.error());
  });
  if (!taken) reply_error(to, {fault::busy, "The server is overloaded; try again"});
}

} // namespace troupe
