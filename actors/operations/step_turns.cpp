#include "actors/operations/step_turns.hpp"

#include "actors/records/project_shares.hpp"
#include "messages/config_key.hpp"
#include "runtime/base/text.hpp"

#include <thread>
#include <utility>

namespace troupe::running_operation {

struct step_turn {
  std::function<void()> begin; // empty once it is called
  share_claim of_threads = {}, of_cpus = {};
};

namespace {

constexpr size_t storage_steps_max = 12;
constexpr std::chrono::seconds cpu_turn_max{1}; // a longer step must not hold up its project

// A guest that is paused for the operation must not wait for a copy of another.
bool takes_turns(const operation_data& op, const saga_step& step) {
  auto pauses = [](const saga_step& one) { return has_word("instance.hold instance.freeze instance.save", one.kind); };
  return has_word("volume.clone volume.copy volume.create volume.import instance.boot", step.kind) &&
         is_true(get(project_config(op.with.db.read(), op.head->project), "restricted")) &&
         std::ranges::none_of(op.before, pauses);
}

/// `then` runs in the actor, unless the turn was given up.
share_claim join_queue(operation_data& op, const char* name, size_t slots, void (*then)(operation_data&)) {
  resume granted{[&op, turn = std::weak_ptr{op.turn}, then] {
    if (!turn.expired()) then(op);
  }};
  return op.with.shares->await_turn(op.head->project + '/' + name, slots,
                                    [back = handle_of(op.self), granted] { post(back, resume{granted}); });
}

void begin_step(operation_data& op) {
  send_later(op.self, cpu_turn_max, resume{[turn = std::weak_ptr{op.turn}] {
               if (auto running = turn.lock()) running->of_cpus.reset();
             }});
  std::exchange(op.turn->begin, nullptr)();
}

void await_cpu(operation_data& op) {
  static const size_t slots = std::max(1U, std::thread::hardware_concurrency() / 2);
  op.turn->of_cpus = join_queue(op, "cpus", slots, begin_step);
}

} // namespace

void in_turn(const operation_ptr& op, const saga_step& step, std::function<void()> then) {
  if (!takes_turns(*op, step)) return then();
  op->turn = std::make_shared<step_turn>(step_turn{std::move(then)});
  op->self->attach_functor([turn = std::weak_ptr{op->turn}] { // a failed actor must not block the queue
    if (auto left = turn.lock()) *left = {};
  });
  if (step.kind == "instance.boot") return await_cpu(*op);
  op->turn->of_threads = join_queue(*op, "threads", storage_steps_max, await_cpu);
}

bool stop_waiting(const operation_ptr& op) {
  if (!op->turn || !op->turn->begin) return false;
  std::exchange(op->turn, nullptr)->begin();
  return true;
}

} // namespace troupe::running_operation
