#pragma once

#include "actors/messaging/member_requests.hpp"

#include <utility>

namespace troupe {

/// A member's typed request on its way through the bus thread. It is answered exactly once: one that is dropped fails.
class bus_call {
public:
  using result = message<schema::MemberResult>;
  /// fault::unsupported: the member runs a release without these calls, and has done nothing. Any thread.
  using listener = std::function<void(const outcome<result>&)>;

  bus_call(member_id to, message<schema::MemberCall> call, listener then)
      : whom{to}, what{std::move(call)}, then_{std::move(then)} {}
  bus_call(const bus_call&) = delete;
  bus_call& operator=(const bus_call&) = delete;
  ~bus_call() { answer(fail(fault::unavailable, "The server is stopping")); }

  void answer(const outcome<result>& with) {
    if (auto then = std::exchange(then_, nullptr)) then(with);
  }

  const member_id whom;
  const message<schema::MemberCall> what;

private:
  listener then_;
};
using bus_call_ptr = std::shared_ptr<bus_call>;

} // namespace troupe
