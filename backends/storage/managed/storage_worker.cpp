#include "backends/storage/managed/storage_worker.hpp"

#include "backends/image/helper_call.hpp"
#include "backends/instance/frame.hpp"
#include "backends/program_start.hpp"
#include "backends/storage/run_program.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"

#include <poll.h>

namespace troupe {
namespace {

constexpr size_t idle_workers_max = 4;

} // namespace

outcome<std::unique_ptr<storage_worker>> storage_worker::start(const worker_program& program) {
  auto path = TRY(helper_program(program.name));
  auto ends = TRY(make_socket_pair());
  program_start child;
  child.give(ends.theirs.get(), 3);
  auto pid = TRY(child.start({path}));
  return std::make_unique<storage_worker>(program, pid, std::move(ends.ours));
}

storage_worker::~storage_worker() { abandon_program(pid_); }

outcome<void> storage_worker::send(const nlohmann::json& request, int lock, int stream) {
  std::vector<int> descriptors{lock, stream};
  std::erase(descriptors, -1);
  return send_frame(socket_.get(), dump_json(request, {.on_bad_utf8 = bad_utf8::replace}), descriptors);
}

outcome<nlohmann::json> storage_worker::receive(std::chrono::milliseconds deadline) {
  pollfd answer{socket_.get(), POLLIN, 0};
  int ready = 0;
  do ready = poll(&answer, 1, static_cast<int>(deadline.count()));
  while (ready < 0 && errno == EINTR);
  if (ready == 0) return fail(fault::timed_out, program_.silence);
  auto frame = receive_frame(socket_.get());
  if (!frame) return fail(fault::backend_failed, "The program " + std::string{program_.name} + " has ended");
  return try_parse_json(frame->bytes);
}

outcome<nlohmann::json> worker_pool::call(const nlohmann::json& request, int lock, std::chrono::seconds deadline) {
  std::unique_ptr<storage_worker> worker;
  if (std::lock_guard guard{mutex_}; !idle_.empty()) {
    worker = std::move(idle_.back());
    idle_.pop_back();
  }
  if (!worker || !worker->send(request, lock)) { // an idle one may have been killed
    worker = TRY(storage_worker::start(program_));
    TRY(worker->send(request, lock));
    deadline += program_.start_time;
  }
  auto answer = TRY(worker->receive(deadline));
  if (is_spent_ && is_spent_(answer)) return answer;
  if (std::lock_guard guard{mutex_}; idle_.size() < idle_workers_max) idle_.push_back(std::move(worker));
  return answer;
}

void worker_pool::end_idle() {
  std::lock_guard guard{mutex_};
  idle_.clear();
}

} // namespace troupe
