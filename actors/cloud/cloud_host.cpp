#include "actors/cloud/cloud_host.hpp"

#include "messages/json_read.hpp"
#include "messages/try.hpp"

namespace troupe::cloud {

void change_signal::raise() {
  {
    std::lock_guard lock{mutex_};
    ++count_;
  }
  raised_.notify_all();
}

uint64_t change_signal::count() const {
  std::lock_guard lock{mutex_};
  return count_;
}

void change_signal::wait(uint64_t seen, clock::time_point deadline) const {
  std::unique_lock lock{mutex_};
  raised_.wait_until(lock, deadline, [&] { return count_ != seen; });
}

cloud_host::cloud_host(services& shared, founder found)
    : with{shared}, found_cluster{std::move(found)}, processes{shared.io, shared.dir, [&shared] {
                                                                 post(shared.find(role::cloud), service_exited{});
                                                               }} {}

cloud_host::~cloud_host() {
  stop();
  threads.finish();
}

outcome<nlohmann::json> cloud_host::request(member_id whom, member_rest_request what,
                                            const std::atomic<bool>* is_cancelled) const {
  auto answered = std::make_shared<std::promise<outcome<std::string>>>();
  auto result = answered->get_future();
  call_member_by_rest(with, whom, std::move(what), [answered, wakes = signal](outcome<std::string> metadata) {
    answered->set_value(std::move(metadata));
    wakes->raise();
  });
  auto reply = TRY(wait_for(result, is_cancelled));
  return reply.and_then(parse_json_text);
}

void cloud_host::stop() {
  is_stopping = true;
  signal->raise();
}

} // namespace troupe::cloud
