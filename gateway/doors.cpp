#include "gateway/doors.hpp"

#include "actors/instances/guest.hpp"
#include "actors/messaging/ask.hpp"
#include "actors/messaging/project_threads.hpp"
#include "actors/storage/pools.hpp"
#include "gateway/guest_api/guest_door.hpp"
#include "gateway/migration/transfers.hpp"
#include "gateway/oidc/discovery.hpp"
#include "gateway/trust/tls_listeners.hpp"
#include "messages/try.hpp"

#include <caf/event_based_actor.hpp>

namespace troupe {
namespace {

outcome<void> check_provider(const std::string& issuer) {
  auto found = discover(issuer, cancel_token{});
  if (!found) return tl::unexpected{found.error()};
  return {};
}

bool is_move(const saga_step& step) { return step.kind.starts_with("instance."); }

/// A step of the migrations under way, on a pool that lends its driver once it is up; undone, it waits for what it
/// undoes.
template <class Step, class Work>
auto move_in_turn(caf::event_based_actor* self, services& with, const Step& step, Work work) {
  std::string pool{step.arg("pool")};
  return in_turn(self, with, step, [self, &with, pool, work, project = step.head->project](const auto& promise) {
    auto lent = [self, &with, work, promise, project](const outcome<driver_ptr>& driver) {
      if (!driver) return promise.deliver(driver.error());
      on_thread_for(
          project, *with.long_work, self, [work, driver = *driver] { return work(*driver); },
          [promise](const auto& done) { answer(promise, done); });
    };
    ask<driver_reply>(self, with.find(role::pools), borrow_driver{pool}, lent);
  });
}

outcome<void> serve_view(const step_act& act) {
  auto taken = input_of<std::shared_ptr<source_view>>(act);
  if (!taken) return fail(fault::internal, "The view of the instance no longer exists");
  (*taken)->serve(act.operation());
  return {};
}

step_promise perform(caf::event_based_actor* self, services& with, transfers& moves, const step_act& act) {
  return move_in_turn(self, with, act, [&moves, act](storage_driver& driver) -> outcome<step_result> {
    if (act.kind() == "instance.receive") return moves.receive(act, driver);
    TRY(act.kind() == "instance.serve" ? serve_view(act) : moves.settle(act, driver));
    return step_result{};
  });
}

/// Sweeps the data of cut transfers for as long as there is any, one sweep at a time.
class partial_watch : public std::enable_shared_from_this<partial_watch> {
public:
  partial_watch(caf::event_based_actor* self, services& with, transfers& moves)
      : self_{self}, with_{with}, moves_{moves} {}

  /// A timer counts only if no sweep has started since it was set. During a sweep, it is set when that has ended.
  void sweep_after(std::chrono::seconds delay = retry_time) {
    is_wanted_ = true;
    if (is_sweeping_) return;
    send_later(self_, delay, resume{[me = shared_from_this(), number = sweeps_] {
                 if (me->sweeps_ == number) me->sweep();
               }});
  }

private:
  using next_sweep = outcome<std::optional<std::chrono::seconds>>;
  static constexpr std::chrono::seconds retry_time{2};

  void sweep() {
    ++sweeps_;
    is_sweeping_ = true;
    is_wanted_ = false;
    on_thread_of(
        *with_.long_work, self_, [&moves = moves_]() -> next_sweep { return moves.sweep_partials(); },
        [me = shared_from_this()](const next_sweep& next) {
          me->is_sweeping_ = false;
          if (!next || me->is_wanted_) return me->sweep_after();
          if (*next) me->sweep_after(**next);
        });
  }

  caf::event_based_actor* const self_;
  services& with_;
  transfers& moves_;
  uint64_t sweeps_ = 0;
  bool is_sweeping_ = false, is_wanted_ = false;
};

} // namespace

caf::behavior doors(caf::event_based_actor* self, services& with, tls_listeners& listeners, guest_door& guests,
                    transfers& moves) {
  auto partials = std::make_shared<partial_watch>(self, with, moves);
  partials->sweep_after();
  return handlers{
      [self, &with, &guests](const open_guest& whom) -> answers<guest_directory> {
        reply_promise<guest_directory> promise = promise_of(self);
        on_blocking_thread(
            self, with, [&guests, whom] { return guests.open(whom); },
            [promise](const outcome<std::string>& folder) { answer(promise, folder); });
        return promise;
      },
      [self, &with, &guests](const close_guest& whom) -> answers<void> {
        auto promise = promise_of(self);
        on_blocking_thread(
            self, with,
            [&guests, whom]() -> outcome<void> {
              guests.close(whom->getId());
              return {};
            },
            [promise](const outcome<void>& done) { answer(promise, done); });
        return promise;
      },
      [](const resume& work) { work.run(); },
      [self, &with, &listeners, &moves](const step_act& act) -> answers<step_done> {
        if (is_move(act.step())) return perform(self, with, moves, act);
        auto promise = promise_of(self);
        on_blocking_thread(
            self, with,
            [&listeners, step = act.step()]() -> outcome<void> {
              if (step.kind == "oidc.discover") return check_provider(std::string{get(step.args, "issuer")});
              if (step.kind == "door.listen")
                return listeners.listen(get(step.args, "key"), std::string{get(step.args, "addresses")});
              listeners.apply();
              return {};
            },
            [promise](const outcome<void>& done) mutable { answer_step(promise, done); });
        return promise;
      },
      [&moves](const step_interrupt& stop) { moves.cancel(stop.operation()); },
      [&moves](const operation_ended& over) { moves.cancel(over.id()); }, // of one that sends: it was cancelled
      [self, &with, &listeners, &moves, partials](const step_undo& undo) -> answers<void> {
        if (undo.kind() == "instance.serve") // it has nothing to undo, but its migrations must have ended
          return in_turn(self, with, undo, [](const auto& promise) { promise.deliver(); });
        if (is_move(undo.step())) {
          partials->sweep_after();
          return move_in_turn(self, with, undo,
                              [&moves, undo](storage_driver& driver) { return moves.undo(undo, driver); });
        }
        auto promise = promise_of(self);
        on_blocking_thread(
            self, with,
            [&listeners]() -> outcome<void> {
              listeners.apply();
              return {};
            },
            [promise](const outcome<void>&) mutable { promise.deliver(); });
        return promise;
      },
  };
}

} // namespace troupe
