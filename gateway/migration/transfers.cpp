#include "gateway/migration/transfers.hpp"

#include "actors/config/volume_content.hpp"
#include "actors/instances/instance.hpp"
#include "actors/instances/plans/migrating_disks.hpp"
#include "actors/instances/plans/recorded_idmap.hpp"
#include "actors/messaging/commit.hpp"
#include "actors/messaging/settle_store.hpp"
#include "actors/messaging/warnings.hpp"
#include "actors/operations/helper_steps.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/operations/saga_pins.hpp"
#include "actors/records/instance_records.hpp"
#include "actors/records/names.hpp"
#include "actors/storage/volume_options.hpp"
#include "actors/storage/volume_transfer.hpp"
#include "gateway/migration/conversion.hpp"
#include "gateway/migration/disk_streams.hpp"
#include "gateway/migration/progress.hpp"
#include "messages/move_guard.capnp.h"
#include "messages/try.hpp"
#include "runtime/awaited.hpp"
#include "runtime/base/text.hpp"
#include "runtime/base/uuid.hpp"
#include "runtime/keyed_work.hpp"

#include <caf/scoped_actor.hpp>
#include <caf/send.hpp>
#include <filesystem>
#include <nlohmann/json.hpp>

namespace troupe {
namespace {

constexpr size_t running_max = 8; // each takes a blocking thread for as long as it lasts
constexpr std::chrono::seconds offer_time{10}, end_time{60};
// After a move the client deletes the instance. Writes wait this much longer, so that they usually come after that.
// A write that comes earlier makes the deletion fail (move_guard.hpp), if the target has said that this is a move.
constexpr std::chrono::seconds delete_time{2};
constexpr warning_kind attributes_lost{"Extended attributes were not migrated", schema::Warning::Severity::MODERATE};
constexpr warning_kind idmap_lost{"The ID map of a volume was not migrated", schema::Warning::Severity::MODERATE};

/// Else both would run, with the same address and each with a disk of its own.
bool has_ended_there(transfer_link& sender) {
  auto said = sender.control().receive(end_time);
  return said && decode_verdict(said->data);
}

std::string key_in(const saga_step& step) { return instance_key(get(step.args, "project"), get(step.args, "name")); }

instance_state state_of_source(const snapshot& records, const outgoing& what) {
  auto status = load<schema::InstanceStatus>(records, table::statuses, in_project(what.project, what.name));
  return status ? status->read([](auto s) { return s.getState(); }) : instance_state::STOPPED;
}

/// Runs the operation to its end. Blocks.
outcome<void> change_state(services& with, const outgoing& what, const envelope<schema::ChangeInstanceState>& request) {
  return run_operation_and_wait(with, role::instances, letter_to_instance{{what.project, what.name}, request});
}

/// Blocks.
template <class Schema>
outcome<void> tell_source(services& with, const outgoing& what,
                          const std::function<void(typename Schema::Builder)>& describe) {
  envelope<Schema, void> request{message<Schema>::make(describe), internal_header()};
  return read_answer<void>(
      ask_and_wait(with.system, with.find(role::instances), letter_to_instance{{what.project, what.name}, request}));
}

/// It may have ended already: by a signal, or because its move between members has stopped it.
outcome<void> stop_migrated_vm(services& with, const outgoing& what) {
  auto done = change_state(with, what, stop_request(what.project, forced_stop));
  if (!done) ask_and_wait(with.system, with.find(role::store), settle_store{});
  return state_of_source(with.db.read(), what) == instance_state::STOPPED ? outcome<void>{} : done;
}

// An instance returns its volumes just after its stop. The target blocklists what is still attached afterwards.
void release_after_stop(storage_driver& driver, const volume_id& volume) {
  constexpr std::chrono::milliseconds first_pause{5}, last_pause{2000};
  for (auto pause = first_pause; pause < last_pause && !driver.release_volume(volume); pause *= 2)
    completion{}.wait(pause);
}

/// Ends the paused VM here, and confirms that to the target. Without the confirmation, it stays paused there.
outcome<void> hand_over_vm(services& with, transfer_link& to, const outgoing& what, const handover_terms& terms) {
  bool confirms_early = terms.awaits_stop && !what.departs;
  const auto abandon = halt_step({what.project, what.name}, forced_stop, "abandon");
  auto ended = what.departs ? outcome<void>{} : perform_step_and_wait(with, abandon);
  if (ended && !confirms_early) ended = stop_migrated_vm(with, what);
  for (const auto& [driver, volume] : terms.shared)
    if (ended && driver->traits().mounts) release_after_stop(*driver, volume);
  ended ? static_cast<void>(to.accept()) : to.refuse(ended.error());
  return ended && confirms_early ? stop_migrated_vm(with, what) : ended;
}

/// Resumes the VM ahead of the saga's own step, which reports a failure, and waits until its source has stopped.
void resume_and_await_source(services& with, const step_act& act, transfer_link& source) {
  const auto wake = wake_step({std::string{act.arg("project")}, std::string{act.arg("name")}});
  if (perform_step_and_wait(with, wake)) static_cast<void>(source.control().receive(end_time));
}

/// Asks the container to shut down, and kills it after its grace period.
outcome<void> stop_container(services& with, const outgoing& what) {
  const auto has_stopped = [&] { return state_of_source(with.db.read(), what) == instance_state::STOPPED; };
  if (has_stopped()) return {};
  const auto stopped = what.departs ? perform_step_and_wait(with, departure_halt_step({what.project, what.name}))
                                    : change_state(with, what, stop_request(what.project, graceful_stop));
  return has_stopped() ? outcome<void>{} : stopped;
}

// No instance starts with a volume that was at rest.
pin_request pins_of_volume(const snapshot& records, const send_order& order) {
  auto where = place_of(*order.custom);
  pin_request request{{}, "Migrating storage volume"};
  if (!order.is_pinned) request.pins.push_back({"storage-volume/" + where.key(), pin_kind::read});
  if (order.reads_root && running_users(records, where).empty())
    request.pins.push_back({volume_pin(where.pool, where.volume(content_of(*order.custom))), pin_kind::freeze});
  return request;
}

outcome<pins_ptr> pin_sent_volume(const services& with, const send_order& order) {
  auto request = pins_of_volume(with.db.read(), order);
  auto pins = TRY(take_pins_and_wait(with, request));
  for (const auto& key : volumes_without_sessions(request)) with.containers.end_file_sessions(key);
  return pins;
}

// The volumes of the snapshots that the step's instance or custom volume has now.
std::vector<std::string> snapshot_volumes_of(const snapshot& records, const saga_step& step) {
  std::vector<std::string> out;
  if (is_custom_transfer(step))
    for (auto& each : snapshots_of(records, transferred_volume(step))) out.push_back(volume_of(each));
  else
    for (auto& each : snapshots_of(records, get(step.args, "project"), get(step.args, "name")))
      out.push_back(volume_of(each));
  return out;
}

} // namespace

/// Held while one is at work.
class transfers::place {
public:
  static std::unique_ptr<place> take(transfers& of) {
    std::lock_guard guard{of.lock_};
    if (of.stopped_ || of.running_ >= running_max) return nullptr;
    ++of.running_;
    return std::make_unique<place>(of);
  }
  explicit place(transfers& of) : of_{of} {}
  place(const place&) = delete;
  ~place() {
    std::lock_guard guard{of_.lock_};
    --of_.running_;
  }

private:
  transfers& of_;
};

transfers::transfers(services& with)
    : with_{with}, rsync_{std::filesystem::read_symlink("/proc/self/exe").parent_path().string() + "/troupe-rsync"},
      dialer_{with.io} {}

transfers::~transfers() {
  stop();
  std::unique_lock held{lock_};
  left_.wait(held, [this] { return inside_ == 0; });
}

std::shared_ptr<void> transfers::enter() {
  std::lock_guard guard{lock_};
  ++inside_;
  return {this, [](void* all) {
            auto& self = *static_cast<transfers*>(all);
            std::lock_guard leaving{self.lock_};
            if (--self.inside_ == 0) self.left_.notify_all();
          }};
}

void transfers::stop() {
  std::map<std::string, std::shared_ptr<transfer_link>> all;
  {
    std::lock_guard guard{lock_};
    stopped_ = true;
    all.swap(links_);
  }
  offered_.notify_all();
  views.close_all();
  for (auto& [operation, link] : all) link->interrupt();
}

bool transfers::offer(const std::string& operation, std::shared_ptr<transfer_link> by) {
  {
    std::lock_guard guard{lock_};
    if (stopped_ || !links_.emplace(operation, std::move(by)).second) return false;
  }
  offered_.notify_all();
  return true;
}

// The operation may have been faster than the answer to who asked for it.
std::shared_ptr<transfer_link> transfers::await_link(const std::string& operation) {
  std::unique_lock held{lock_};
  offered_.wait_for(held, offer_time, [&] { return stopped_ || links_.contains(operation); });
  auto at = links_.find(operation);
  return at == links_.end() ? nullptr : at->second;
}

std::shared_ptr<transfer_link> transfers::find(const std::string& operation) {
  std::lock_guard guard{lock_};
  auto at = links_.find(operation);
  return at == links_.end() ? nullptr : at->second;
}

void transfers::forget(const std::string& operation) {
  std::shared_ptr<transfer_link> link;
  {
    std::lock_guard guard{lock_};
    auto at = links_.find(operation);
    if (at == links_.end()) return;
    link = std::move(at->second);
    links_.erase(at);
    reporters_.erase(operation);
  }
  link->close();
}

void transfers::cancel(const std::string& operation) {
  views.close_of(operation);
  if (auto link = find(operation)) link->end({fault::cancelled, "The operation was cancelled"});
}

std::shared_ptr<transfer_reporter> transfers::reporter_of(const std::string& operation) {
  std::lock_guard guard{lock_};
  auto link = links_.find(operation);
  if (link == links_.end())
    return std::make_shared<transfer_reporter>(with_, operation, std::weak_ptr<transfer_link>{});
  auto& reporter = reporters_[operation];
  if (!reporter) reporter = std::make_shared<transfer_reporter>(with_, operation, link->second);
  return reporter;
}

outcome<pins_ptr> transfers::pin_source(const send_order& order) const {
  if (order.custom) return pin_sent_volume(with_, order);
  pin_request request{{}, "Migrating instance"};
  auto key = instance_key(order.project, order.name);
  bool freezes = !order.is_pinned && order.reads_root && is_at_rest(with_.db.read(), key);
  if (!order.is_pinned) request.pins.push_back({"instance/" + in_project(order.project, order.name), pin_kind::read});
  if (freezes) request.pins.push_back({instance_pin(key), pin_kind::freeze});
  auto pins = take_pins_and_wait(with_, std::move(request));
  if (!pins || !freezes) return pins;
  // It may have started while we waited.
  is_at_rest(with_.db.read(), key) ? with_.containers.end_file_sessions(key) : (*pins)->release(pin_kind::freeze);
  return pins;
}

outcome<void> transfers::send_pinned(const std::string& operation, transfer_link& to, const outgoing& what,
                                     const pins_ptr& pins, handover_terms& terms) {
  auto url = what.custom ? place_of(*what.custom).url() : "/1.0/instances/" + what.name;
  auto warn_of_idmap = [&](const std::string& idmap) {
    raise_warning(with_, idmap_lost, what.project, url,
                  "The files are stored with shifted IDs. Before the copy is used, set its volatile.idmap.last to " +
                      idmap);
  };
  auto warn = [&] {
    raise_warning(with_, attributes_lost, what.project, url,
                  "The target server cannot receive trusted.* attributes, which Docker's overlay storage needs");
  };
  bool guarded = false;
  auto guard = [&](bool is_refresh, uint64_t target) -> outcome<void> {
    guarded = !what.parts.empty() && !what.departs; // a snapshot has no parts
    if (!guarded) return {};
    return tell_source<mail::MoveBegan>(with_, what, [&](mail::MoveBegan::Builder move) {
      move.setOperation(operation);
      fill(move.initSent(count(what.parts)), std::vector(what.parts.begin(), what.parts.end()));
      move.setTarget(target);
      move.setIsRefresh(is_refresh);
      move.setMayPause(what.may_pause);
      move.setFollowsGuest(what.live() || what.stops_late);
    });
  };
  auto reporter = reporter_of(operation);
  bool stopped = false;
  auto stop = [&] {
    reporter->note_pause();
    stopped = true;
    return stop_container(with_, what);
  };
  send_report report{reporter->of_bytes(),
                     reporter->of_terms(),
                     guard,
                     [&] { pins->release(pin_kind::read); },
                     warn,
                     warn_of_idmap,
                     stop,
                     [&](const memory_progress& now) { reporter->show_memory(what.name, now); },
                     [&] { reporter->note_pause(); },
                     terms};
  auto sent = send_instance(to, what, rsync_, with_.io, report);
  if (sent) reporter->show_downtime();
  // A move between members starts it itself, wherever it is.
  if (auto again = stopped && !sent && !what.departs ? change_state(with_, what, change_to(what.project, "start"))
                                                     : outcome<void>{};
      !again)
    sent =
        fail(sent.error().code, sent.error().message + "; the instance did not start again: " + again.error().message);
  if (guarded)
    static_cast<void>(tell_source<mail::MoveEnded>(with_, what, [&](mail::MoveEnded::Builder move) {
      move.setOperation(operation);
      move.setSucceeded(sent.has_value());
    }));
  if (sent) post(with_.find(role::operations), keep_pins{pins, delete_time});
  return sent;
}

outcome<void> transfers::send_now(const std::string& operation, transfer_link& to, const send_order& order) {
  auto mine = place::take(*this);
  if (!mine) return fail(fault::busy, "Too many migrations are running; try again later");
  if (auto there = to.connect(dialer_); !there) return there;
  auto pins = pin_source(order);
  auto what = pins.and_then([&](auto&) { return order.gather(with_); });
  if (!what) {
    to.refuse(what.error());
    return tl::unexpected{what.error()};
  }
  handover_terms terms;
  auto sent = send_pinned(operation, to, *what, std::exchange(*pins, nullptr), terms);
  if (sent && !what->live()) return sent;
  if (sent) return hand_over_vm(with_, to, *what, terms);
  auto why = to.explain(sent.error());
  to.refuse(why);
  return tl::unexpected{why};
}

void transfers::send(const std::string& operation, std::shared_ptr<transfer_link> to, send_order order) {
  auto end = [this, operation](const outcome<void>& done) {
    post(with_.find(role::operations), finish_live{operation, done});
    forget(operation);
  };
  if (!offer(operation, to)) return end(fail(fault::busy, "The server is stopping"));
  auto key = order.project + "/send"; // not that of the receivers, for which it may wait
  bool taken = with_.long_work->submit(keyed_work{key, [this, operation, to, order = std::move(order), end,
                                                        inside = enter()] { end(send_now(operation, *to, order)); }});
  if (!taken) end(fail(fault::busy, "The server is overloaded; try again"));
}

outcome<step_result> transfers::receive(const step_act& act, storage_driver& driver) {
  auto inside = enter();
  auto mine = place::take(*this);
  auto link = await_link(act.operation());
  if (!link) return fail(fault::timed_out, "No server connected to the streams of the migration");
  if (!mine) return fail(fault::busy, "Too many migrations are running; try again later");
  if (auto there = link->connect(dialer_); !there) return tl::unexpected{there.error()};
  bool is_kept = false;
  auto refuse = [&](const error& failure) {
    auto why = link->explain(failure);
    link->refuse(why);
    if (is_kept) why.message += "; repeat the transfer to resume it";
    return tl::unexpected{why};
  };
  warn_if_size_is_ignored(with_, driver, act.step());
  auto reporter = reporter_of(act.operation());
  receive_context context{rsync_, reporter->of_bytes(), reporter->of_terms(), partials_, [&] { is_kept = true; }};
  if (!act.arg("conversion").empty()) {
    auto done = receive_conversion(with_, *link, driver, act, rsync_, context.progress);
    return done ? outcome<step_result>{step_result{}} : refuse(done.error());
  }
  if (is_custom_transfer(act.step())) {
    auto snapshots = receive_custom_volume(*link, with_.db, driver, act, context);
    if (!snapshots) return refuse(snapshots.error());
    return step_result{std::move(*snapshots)};
  }
  auto came = receive_instance(*link, with_.db, driver, act, context);
  if (!came) return refuse(came.error());
  if (!came->machine.empty()) expect(act, link, std::move(came->machine));
  step_result out;
  out.more = received_snapshots(with_.db.read(), *act.head, act.step(), came->snapshots, came->offers);
  std::ranges::move(came->original, std::back_inserter(out.more.writes));
  if (auto spec = input_of<spec_record>(act)) {
    auto record = with_recorded_idmap(*spec, came->idmap);
    if (act.arg("base").empty() && !came->notes.empty()) record = with_notes(record, came->notes); // not in a refresh
    out.more.writes.push_back(put(table::instances, in_project(act.arg("project"), act.arg("name")), record));
  }
  return out;
}

/// The rest comes when its QEMU is there, which is the next step.
void transfers::expect(const step_act& act, const std::shared_ptr<transfer_link>& from, std::string machine) {
  auto ready = [this, from, reporter = reporter_of(act.operation())](
                   unique_fd disk, unique_fd memory, std::vector<disk_connection> more) -> outcome<void> {
    if (more.size() > disk_streams_max)
      return fail(fault::too_large, "The virtual machine has too many disks for a live migration");
    std::vector<std::string> devices;
    std::vector<unique_fd> streams;
    for (auto& each : more) {
      devices.push_back(each.device);
      streams.push_back(std::move(each.stream));
    }
    from->join(with_.io, std::move(disk), std::move(memory), false);
    from->join_disks(std::move(streams),
                     [reporter, inside = enter()](auto& key, auto& text) { reporter->take_report(key, text); });
    if (from->accept(devices)) return {};
    return fail(fault::backend_failed, "The other server has closed the connection");
  };
  std::set<std::string> created;
  for (auto& [device, is_mirrored] : following_disks(act.step()))
    if (is_mirrored) created.insert(device);
  auto await_source = [from] {
    return from->control().receive(end_time).and_then([](auto&& said) { return decode_verdict(said.data); });
  };
  machine_states::of(with_.driver(schema::InstanceType::VIRTUAL_MACHINE))
      ->expect(key_in(act.step()),
               {std::move(machine), ready, std::move(created), shared_disks(act.step()), await_source});
}

// The link is still there unless the daemon was started anew: then its end tells the sender.
outcome<void> transfers::undo(const step_undo& undo, storage_driver& driver) {
  auto inside = enter();
  if (auto link = find(undo.operation())) {
    std::string what = is_custom_transfer(undo.step()) ? "storage volume" : "instance";
    link->refuse({fault::backend_failed, "The target did not accept the " + what});
    forget(undo.operation());
  }
  if (undo.arg("live") == "true")
    machine_states::of(with_.driver(schema::InstanceType::VIRTUAL_MACHINE))->expect(key_in(undo.step()), {});
  auto undone = undo_receiving(with_.db, driver, undo);
  static_cast<void>(driver.empty_trash());
  return undone;
}

outcome<void> transfers::settle(const step_act& act, storage_driver& driver) {
  auto inside = enter();
  auto kept = snapshot_volumes_of(with_.db.read(), act.step());
  for (auto& volume : words_of(act.arg("volumes"))) {
    bool named = std::ranges::count(kept, volume) > 0;
    auto slash = volume.find('/');
    if (named || slash == volume.npos) continue;
    auto gone = driver.destroy_volume({volume.substr(0, slash), volume.substr(slash + 1)});
    if (!gone) return gone;
  }
  static_cast<void>(driver.empty_trash());
  auto link = find(act.operation());
  bool live = act.arg("live") == "true";
  auto reporter = reporter_of(act.operation());
  bool is_member = act.arg("same") == "true"; // then the VM runs already
  if (is_member) reporter->show_downtime();
  bool heard = link && link->accept() && (!live || has_ended_there(*link));
  if (!is_member) reporter->show_downtime();
  if (heard && live && !is_member) resume_and_await_source(with_, act, *link);
  if (link) forget(act.operation());
  return live && !is_member ? check_heard(act, heard) : outcome<void>{};
}

std::optional<std::chrono::seconds> transfers::sweep_partials() {
  auto inside = enter();
  return partials_.sweep();
}

/// A sender who has not heard of the success lets his machine go on. Then this one must not, unless somebody has seen
/// to that.
outcome<void> transfers::check_heard(const step_act& act, bool heard) const {
  auto records = with_.db.read();
  auto id = in_project(act.arg("project"), act.arg("name"));
  auto status = load<schema::InstanceStatus>(records, table::statuses, id);
  bool waits = status && status->read([](auto s) { return s.getState() == schema::InstanceStatus::State::FROZEN; });
  if (heard || !waits) return {};
  return fail(fault::wrong_state,
              "The source server could not be reached after the virtual machine was received, so the VM may still be "
              "running there. If it is not, start it here; otherwise delete this copy");
}

} // namespace troupe
