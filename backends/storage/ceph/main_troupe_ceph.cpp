// troupe-ceph: makes calls of librados and librbd for the daemon (ceph_calls.cpp), one at a time, until its socket is
// closed. The libraries are loaded at run time, so that Troupe runs without them.
// Descriptors: 3 the socket. Each frame is a JSON request {"call", "site", …}, with a lock that is kept for the call,
// and for some calls a stream.
// The answer is {"errno": N, "value": …}, or {"errno": N, "detail": TEXT}.
#include "backends/instance/frame.hpp"
#include "backends/storage/ceph/helper/ceph_library.hpp"
#include "messages/json_text.hpp"

#include <cerrno>
#include <optional>
#include <unistd.h>

namespace {

using namespace troupe::ceph;

constexpr int socket_fd = 3;

json answer_to(std::optional<connection>& to, const troupe::frame& sent) try {
  auto request = troupe::parse_json(sent.bytes);
  request["stream"] = sent.fds.size() > 1 ? sent.fds[1].get() : -1;
  if (!to) to.emplace(request.at("site"));
  std::string name = request.at("call");
  auto* row = find_rados_call(name);
  if (!row) row = find_rbd_call(name);
  if (!row) return {{"errno", ENOSYS}};
  return {{"errno", 0}, {"value", row->perform(*to, request)}};
} catch (const failure& why) {
  return {{"errno", why.number}, {"detail", why.detail}};
} catch (const std::exception& why) {
  return {{"errno", EINVAL}, {"detail", why.what()}};
}

} // namespace

// librados crashes if static destructors run while it is connected.
int main() {
  std::optional<connection> to;
  for (;;) {
    auto request = troupe::receive_frame(socket_fd);
    if (!request) _exit(0);
    auto answer = troupe::dump_json(answer_to(to, *request), {.on_bad_utf8 = troupe::bad_utf8::replace});
    request->fds.clear();
    if (!troupe::send_frame(socket_fd, answer)) _exit(0);
  }
}
