#include "cli/http/event_stream.hpp"

#include "cli/base/interrupt.hpp"
#include "cli/http/websocket.hpp"

#include <algorithm>
#include <chrono>
#include <climits>

namespace troupe {

outcome<void> read_messages(const http_client& http, const std::string& target, const std::function<bool()>& ready,
                            const std::function<bool(const std::string&)>& take, long timeout_ms) {
  using namespace std::chrono;
  auto deadline = steady_clock::now() + milliseconds{timeout_ms};
  bool wanted = true;
  auto opened = websocket::open(http, target, [&](websocket::frame kind, std::string_view message) {
    if (kind == websocket::frame::text && wanted) wanted = take(std::string{message});
  });
  if (!opened) return tl::unexpected{opened.error()};
  if (ready && !ready()) return {};
  auto& stream = **opened;
  while (wanted) {
    if (!stream.is_ready()) {
      auto left = timeout_ms < 0 ? -1 : duration_cast<milliseconds>(deadline - steady_clock::now()).count();
      if (timeout_ms >= 0 && left <= 0) return fail(fault::timed_out, "Timed out waiting for an event");
      auto came = wait_for(stream.fd(), stream.wants(), static_cast<int>(std::min<long>(left, INT_MAX)), http.stop());
      if (!came) return tl::unexpected{came.error()};
      if (!*came) continue;
    }
    if (!stream.work() && wanted) return fail(fault::backend_failed, "The server closed the event stream");
  }
  return {};
}

} // namespace troupe
