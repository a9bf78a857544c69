#include "gateway/migration/stream_session.hpp"

#include "messages/json_read.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/memory.hpp"

#include <cerrno>
#include <fcntl.h>
#include <nlohmann/json.hpp>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

namespace troupe {
namespace {

constexpr size_t block_bytes = 64 << 10;
constexpr int buffer_bytes = 1 << 20; // between the daemon and a helper; a smaller one only costs more task switches

tl::unexpected<error> gone() { return fail(fault::backend_failed, "The other server has closed the connection"); }

outcome<void> pass_on(int from, message_channel& over, const moved_bytes& moved) {
  for (;;) {
    std::string block(block_bytes, '\0');
    auto got = ::read(from, block.data(), block.size());
    if (got < 0 && errno == EINTR) continue;
    if (got < 0) return fail_errno(errno, "Cannot read the volume's stream");
    if (got == 0) return {};
    block.resize(static_cast<size_t>(got));
    if (moved) moved(block.size());
    TRY(over.push(std::move(block)));
  }
}

} // namespace

outcome<void> send_part(message_channel& over, volume_streams& streams, const stream_request& what,
                        const moved_bytes& moved) {
  auto [ours, theirs] = TRY(make_pipe());
  static_cast<void>(fcntl(ours.get(), F_SETPIPE_SZ, buffer_bytes));
  streaming_heap heap;
  auto sending = streams.send(what, theirs.get());
  theirs.reset(); // or its end would never come
  if (!sending) return tl::unexpected{sending.error()};
  TRY(pass_on(ours.get(), over, moved));
  TRY((*sending)->finish());
  return over.end_part() ? outcome<void>{} : gone();
}

outcome<void> receive_part_into(stream_series& series, stream_part part, const volume_id& into,
                                const std::string& idmap, message_channel& over, const moved_bytes& moved) {
  auto [ours, theirs] = TRY(make_socket_pair());
  static_cast<void>(setsockopt(ours.get(), SOL_SOCKET, SO_SNDBUFFORCE, &buffer_bytes, sizeof buffer_bytes));
  streaming_heap heap;
  bool ended = false, is_closed = false;
  helper_call::feed feed{std::move(ours), over.changed_fd()};
  feed.patience = silence_max;
  feed.next = [&]() -> outcome<std::optional<std::string>> {
    over.clear();
    for (message_channel::message next;;) {
      auto now = over.take(next);
      is_closed = now == message_channel::state::closed;
      if (is_closed) return std::string{}; // so that the reader still applies what is in its socket
      if (now == message_channel::state::nothing) return std::nullopt;
      ended = next.ends_part();
      if (ended) return std::string{};
      if (next.data.empty()) continue;
      if (moved) moved(next.data.size());
      return std::move(next.data);
    }
  };
  auto came = series.receive({std::move(theirs), std::move(feed)}, part, into, idmap, nullptr, nullptr);
  if (is_closed) return gone();
  if (!came) return tl::unexpected{came.error()};
  return ended ? outcome<void>{} : fail(fault::invalid, "The other server's stream has no end marker");
}

outcome<void> send_guids(message_channel& over, const snapshot_guids& snapshots) {
  auto list = nlohmann::json::array();
  for (auto& [name, guid] : snapshots) list.push_back({{"name", name}, {"guid", guid}});
  return over.send(dump_json(nlohmann::json{{"snapshot_datasets", list}})) && over.end_part() ? outcome<void>{}
                                                                                              : gone();
}

outcome<snapshot_guids> receive_guids(message_channel& over) try {
  auto json = TRY(parse_json_text(TRY(over.receive_part(silence_max, 16 << 20))));
  snapshot_guids out;
  for (auto& each : json.at("snapshot_datasets")) out.emplace_back(each.at("name"), each.at("guid"));
  return out;
} catch (const nlohmann::json::exception&) {
  return fail(fault::invalid, "The other server's list of snapshots cannot be parsed");
}

} // namespace troupe
