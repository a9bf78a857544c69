#include "cli/migrate/sync_session.hpp"

#include "messages/try.hpp"

#include <climits>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <nlohmann/json.hpp>
#include <poll.h>

namespace troupe {
namespace {

constexpr size_t outbox_bytes = 128 << 10, open_requests_max = 4096, reply_bytes_max = 16 << 20;
constexpr int unacknowledged_ms = 120'000, server_silence_ms = 900'000;

tl::unexpected<error> link_is_lost(const std::string& why) {
  return fail(fault::unavailable, "The connection to the server was lost: " + why);
}

} // namespace

outcome<sync_session> sync_session::open(const remote& on, const std::string& instance, const std::string& disk) {
  auto query = disk.empty() ? "" : "disk=" + percent_encoded(disk);
  auto link = on.at.http().upgrade(on.url("/1.0/instances/" + percent_encoded(instance) + "/sftp", query), "sftp");
  if (!link)
    return link.error().code == fault::cancelled || on.at.get("/1.0") ? tl::unexpected{link.error()}
                                                                      : link_is_lost(link.error().message);
  ::setsockopt(link->stream->fd(), IPPROTO_TCP, TCP_USER_TIMEOUT, &unacknowledged_ms, sizeof unacknowledged_ms);
  return sync_session{std::move(*link), disk.empty() ? "/" : "the disk " + disk, on.at.http().stop()};
}

outcome<void> sync_session::take_replies() {
  std::string_view left = inbox_;
  while (left.size() >= 4) {
    auto size = sftp::reader{left}.u32();
    if (size > reply_bytes_max) return fail(fault::backend_failed, "The server's reply is too large");
    if (left.size() - 4 < size) break;
    sftp::reader in{left.substr(4, size)};
    left.remove_prefix(4 + size);
    if (static_cast<sftp::kind>(in.byte()) != sftp::kind::extended_reply || open_.empty() ||
        in.u32() != open_.front().id)
      return fail(fault::unsupported, "The server does not support troupe-migrate; upgrade it");
    auto request = std::move(open_.front());
    open_.pop_front();
    if (auto number = static_cast<int>(in.u32()); number != 0)
      return fail(fault::backend_failed, "The server cannot store " + subject_ + request.path + ": " +
                                             (number == EOVERFLOW ? "its owner is outside of the container's ID range"
                                                                  : std::strerror(number)));
    if (request.is_awaited) results_.emplace(request.id, in.text());
  }
  inbox_.erase(0, inbox_.size() - left.size());
  return {};
}

// Replies are read while requests are written, or both ends could wait for the other.
outcome<void> sync_session::exchange_until(const std::function<bool()>& is_done) {
  char block[64 << 10];
  while (!is_done()) {
    size_t sent = 0;
    for (ssize_t put = 0; sent < outbox_.size() && put >= 0; sent += static_cast<size_t>(std::max<ssize_t>(put, 0)))
      if ((put = link_->send(outbox_.data() + sent, outbox_.size() - sent)) == 0 || (put < 0 && errno != EAGAIN))
        return link_is_lost(std::strerror(errno));
    outbox_.erase(0, sent);
    auto got = link_->receive(block, sizeof block);
    if (got == 0 || (got < 0 && errno != EAGAIN))
      return link_is_lost(got == 0 ? "it was closed" : std::strerror(errno));
    if (got > 0) inbox_.append(block, static_cast<size_t>(got));
    TRY(take_replies());
    if (got > 0 || is_done()) continue;
    if (!TRY(wait_for(*link_, outbox_.empty() ? POLLIN : POLLIN | POLLOUT, server_silence_ms, stop_)))
      return link_is_lost("it does not answer");
  }
  return {};
}

outcome<uint32_t> sync_session::send(syncing::request what, const std::string& path, const arguments& add,
                                     bool is_awaited) {
  if (path.size() >= PATH_MAX - 1)
    return fail(fault::too_large, "The path is too long: /" + path.substr(0, 200) + "...");
  sftp::writer out{sftp::kind::extended};
  out.u32(++last_id_).text(syncing::extension).byte(static_cast<uint8_t>(what)).text(path);
  if (add) add(out);
  outbox_ += std::move(out).take();
  open_.push_back({last_id_, path, is_awaited});
  if (outbox_.size() >= outbox_bytes || open_.size() >= open_requests_max)
    TRY(exchange_until([&] { return outbox_.empty() && open_.size() < open_requests_max; }));
  return last_id_;
}

outcome<void> sync_session::tell(syncing::request what, const std::string& path, const arguments& add) {
  return send(what, path, add, false).map([](uint32_t) {});
}

outcome<uint32_t> sync_session::ask(syncing::request what, const std::string& path, const arguments& add) {
  return send(what, path, add, true);
}

outcome<std::string> sync_session::result(uint32_t ticket) {
  TRY(exchange_until([&] { return results_.contains(ticket); }));
  return std::move(results_.extract(ticket).mapped());
}

outcome<void> sync_session::flush() {
  return result(TRY(ask(syncing::request::flush, ""))).map([](auto&&) {});
}

} // namespace troupe
