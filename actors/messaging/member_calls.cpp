#include "actors/messaging/member_calls.hpp"

#include "actors/messaging/cluster_view.hpp"
#include "runtime/awaited.hpp"
#include "runtime/loop.hpp"

namespace troupe {

void call_member(const services& with, member_id whom, member_request what, member_then then) {
  if (auto network = with.cluster->network()) return network->call(whom, std::move(what), std::move(then));
  with.io.post([then = std::move(then)] { then(fail(fault::unavailable, "The server is stopping")); });
}

outcome<member_reply> call_member_and_wait(const services& with, member_id whom, member_request what) {
  awaited<outcome<member_reply>> result;
  call_member(with, whom, std::move(what), result);
  return result.get();
}

void call_member_by_rest(const services& with, member_id whom, member_rest_request what,
                         std::function<void(outcome<std::string>)> then) {
  if (auto network = with.cluster->network()) return network->call_by_rest(whom, std::move(what), std::move(then));
  with.io.post([then = std::move(then)] { then(fail(fault::unavailable, "The server is stopping")); });
}

} // namespace troupe
