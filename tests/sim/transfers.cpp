#include "tests/sim/transfers.hpp"

#include "actors/instances/guest.hpp"
#include "actors/instances/instance_steps.hpp"
#include "actors/instances/plans/instance_receive.hpp"
#include "actors/operations/helper_steps.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/storage/transfer_steps.hpp"
#include "actors/storage/volume_owner.hpp"
#include "actors/storage/volume_transfer.hpp"
#include "messages/try.hpp"
#include "runtime/awaited.hpp"
#include "runtime/base/io.hpp"
#include "tests/sim/guests.hpp"
#include "tests/sim/network.hpp"

#include <caf/actor_system.hpp>
#include <caf/event_based_actor.hpp>
#include <fstream>

namespace troupe::sim {
namespace {

struct simulated_transfer {
  process *sender = nullptr, *receiver = nullptr;
  std::vector<offered_snapshot> snapshots;
  std::optional<std::string> data;
  bool is_broken = false, is_accepted = false;

  outcome<void> wait(const std::function<bool()>& holds) {
    auto has_broken = [&] { return is_broken |= sender && receiver && !are_connected(*sender, *receiver); };
    if (wait_until([&] { return has_broken() || holds(); }, 30s) && !is_broken) return {};
    return fail(fault::backend_failed, "The other server has closed the connection");
  }
};

/// By the operation of either side.
std::shared_ptr<simulated_transfer>& transfer_of(const std::string& operation) {
  static std::map<std::string, std::shared_ptr<simulated_transfer>> all;
  return all.try_emplace(operation, std::make_shared<simulated_transfer>()).first->second;
}

outcome<void> stop_before_last_round(services& with, const outgoing& what) {
  return perform_step_and_wait(with, departure_halt_step({what.project, what.name}));
}

outcome<void> send_volume(services& with, const sending& order, simulated_transfer& transfer) {
  transfer.sender = current_process();
  auto what = TRY(gather(with, order));
  wait_for(latency(500ms, 4s));
  TRY(transfer.wait([] { return true; }));
  if (what.stops_late) TRY(stop_before_last_round(with, what));
  TRY(driver_call("send " + what.name));
  for (auto& [offer, volume] : what.snapshots) transfer.snapshots.push_back(offer);
  transfer.data = read_whole_file(data_file(TRY(what.driver->use(what.volume)))).value_or("");
  return transfer.wait([&] { return transfer.is_accepted; });
}

outcome<step_result> receive_volume(services& with, const step_act& act, storage_driver& driver) {
  auto& transfer = *transfer_of(act.operation());
  TRY(transfer.wait([&] { return transfer.data.has_value(); }));
  auto create = [&](std::string_view name) {
    return take_name({with.db, std::string{act.arg("pool")}, driver, act.operation()}, volume_named(name),
                     [&](const volume_id& volume) { return driver.create_volume(volume); });
  };
  TRY(create(act.arg("volume")));
  std::ofstream{data_file(TRY(driver.use(volume_named(act.arg("volume")))))} << *transfer.data;
  if (is_custom_transfer(act.step())) return step_result{};
  auto taken = TRY(judge_offer(with.db.read(), act.step(), transfer.snapshots));
  for (size_t number = 0; number < taken.size(); ++number) TRY(create(received_volume(act.step(), number)));
  return step_result{received_snapshots(with.db.read(), *act.head, act.step(), taken, transfer.snapshots)};
}

template <class Step, class Work>
auto with_driver(caf::event_based_actor* self, services& with, const Step& step, Work work) {
  return in_turn(self, with, step, [=, &with](const auto& promise) {
    on_blocking_thread(
        self, with, [=, &with] { return await_driver(with, step.arg("pool")).and_then(work); },
        [promise](const auto& done) { answer(promise, done); });
  });
}

} // namespace

on_bus::member_streams simulated_streams(services& with) {
  auto send = [&with](const principal&, const operation_record& operation, const sending& order, const outgoing&) {
    auto transfer = transfer_of(id_of(operation)) = transfer_of(order.to->secrets.at("control"));
    start_fiber(current_process(), [&with, id = id_of(operation), order, transfer] {
      auto sent = send_volume(with, order, *transfer);
      transfer->is_broken = !sent;
      post(with.find(role::operations), finish_live{id, sent});
    });
    return migration_secrets{};
  };
  auto receive = [](const principal&, const operation_record& operation, const coming&) {
    transfer_of(id_of(operation))->receiver = current_process();
    return migration_secrets{{"control", id_of(operation)}, {"fs", id_of(operation)}};
  };
  return {send, receive};
}

caf::behavior listeners_actor(caf::event_based_actor* self, services& with, tls_listeners& listeners) {
  return handlers{
      [self, &with, &listeners](const step_act& act) -> answers<step_done> {
        if (act.kind().starts_with("door.")) return listeners.apply(), step_done{};
        if (act.kind() == "instance.receive")
          return with_driver(self, with, act,
                             [&with, act](const driver_ptr& pool) { return receive_volume(with, act, *pool); });
        transfer_of(act.operation())->is_accepted = true;
        return step_done{};
      },
      [self, &with](const step_undo& undo) -> answers<void> {
        if (undo.kind().starts_with("door.")) return {};
        return with_driver(self, with, undo, [&with, undo](const driver_ptr& pool) {
          transfer_of(undo.operation())->is_broken = true;
          return undo_receiving(with.db, *pool, undo);
        });
      },
      [](const step_interrupt& stop) { transfer_of(stop.operation())->is_broken = true; },
      [](const operation_ended& over) { transfer_of(over.id())->is_broken = true; },
      [](const open_guest&) { return guest_directory{std::string{}}; },
      [](const close_guest&) {},
      [](const resume& back) { back.run(); },
  };
}

} // namespace troupe::sim
