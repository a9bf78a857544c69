#include "actors/operations/saga_pins.hpp"

#include "actors/messaging/pool_drivers.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/records/instance_records.hpp"
#include "actors/records/names.hpp"
#include "actors/records/volume_records.hpp"
#include "backends/instance/instance_driver.hpp"
#include "backends/storage/storage_driver.hpp"
#include "messages/json_text.hpp"
#include "runtime/base/text.hpp"
#include "runtime/invariant.hpp"

#include <algorithm>
#include <caf/event_based_actor.hpp>
#include <nlohmann/json.hpp>
#include <set>

namespace troupe {
namespace {

constexpr size_t saga_end = SIZE_MAX;
// A saga that waits holds up the other changes of its instance. This is enough for a clone, or a transfer that ends.
constexpr std::chrono::seconds removal_patience{3};

/// Steps that delete, replace or rename volumes, and the argument that lists these.
constexpr std::pair<std::string_view, std::string_view> removing_steps[] = {
    {"volume.destroy", "volume"},   {"volume.replace", "volume"},   {"volume.rename", "from"},
    {"instance.depart", "volumes"}, {"instance.settle", "volumes"},
};
constexpr std::string_view creating_steps[] = {"volume.clone", "volume.copy", "volume.create", "volume.import"};

/// Steps that add or remove files of images or backups. Their pin is the server key that says where those are stored.
constexpr std::pair<std::string_view, const char*> file_steps[] = {
    {"image.store", "storage.images_volume"},  {"image.forget", "storage.images_volume"},
    {"backup.pack", "storage.backups_volume"}, {"backup.forget", "storage.backups_volume"},
    {"volume.pack", "storage.backups_volume"},
};

/// The key of the instance that this pin stands for; empty for other pins.
std::string pinned_instance(const std::string& pin) {
  auto prefix = instance_pin("");
  return pin.starts_with(prefix) ? pin.substr(prefix.size()) : std::string{};
}

/// Collects the pins of a saga's steps, in their order.
class pin_collector {
public:
  pin_collector(const services& with, std::string entity) : with_{with}, entity_{std::move(entity)} {}

  void add(const saga_step& step, size_t number, size_t commit) {
    if (step.kind == "volume.copy") add_source(step, number);
    if (step.kind.ends_with(".pack") || step.kind == "repository.store") add(entity_, pin_kind::read, commit);
    if (step.kind == "instance.boot") add(instance_of(step), pin_kind::write, saga_end);
    if (step.kind == "volume.replace") add_change(step, "volume", pin_kind::write);
    if (step.kind == "volume.rename") add_change(step, "from", pin_kind::freeze); // writers are known by the old name
    if (step.kind == "volume.release") add_release(step);
    if (step.kind == "instance.depart") add_departing_volumes(step);
    if (step.kind.starts_with("files.")) add_file_move(step);
    for (auto [kind, key] : file_steps)
      if (step.kind == kind) add(key, pin_kind::write, saga_end);
    // The record of a custom volume's snapshot must be committed before the volume can be renamed.
    if (step.kind == "volume.copy" && entity_.starts_with("instance/") &&
        get(step.args, "volume").find("/snapshot-") != std::string_view::npos)
      add_source(step, commit);
    for (auto [kind, argument] : removing_steps)
      if (step.kind == kind)
        for (auto& volume : words_of(get(step.args, argument))) add_removal(volume_pin(get(step.args, "pool"), volume));
    if (std::ranges::find(creating_steps, step.kind) != std::end(creating_steps))
      created_.insert(volume_pin(get(step.args, "pool"), get(step.args, "volume")));
  }

  pin_request request(std::string purpose) const {
    pin_request out{{}, std::move(purpose)};
    for (auto& [which, last_step] : pins_) out.pins.push_back({which.first, which.second, last_step});
    // A backup adds a record that the plan of a waiting deletion or rename would not know.
    out.refuses_removals = has(entity_, pin_kind::read);
    if (has(entity_, pin_kind::remove)) out.patience = removal_patience;
    return out;
  }

  /// The keys of the instances whose SFTP sessions must end: their volume is replaced, renamed, or copied file by file.
  const std::vector<std::string>& without_sessions() const { return without_sessions_; }

private:
  static std::string instance_of(const saga_step& step) {
    return instance_pin(instance_key(get(step.args, "project"), get(step.args, "name")));
  }

  bool has(const std::string& key, pin_kind kind) const { return pins_.contains({key, kind}); }

  void add(const std::string& key, pin_kind kind, size_t last_step) {
    auto& until = pins_[{key, kind}];
    until = std::max(until, last_step);
  }

  void add_source(const saga_step& copy, size_t number) {
    auto to_pool = get(copy.args, "pool"), pool = get(copy.args, "from_pool", to_pool);
    auto source = volume_pin(pool, get(copy.args, "from"));
    if (created_.contains(source)) return;
    add(source, pin_kind::read, number);
    auto instance = pinned_instance(source);
    if (instance.empty() || !is_at_rest(with_.db.read(), instance)) return;
    add(source, pin_kind::freeze, number);
    auto driver = with_.pools->find(pool);
    if (pool != to_pool || !driver || !driver->traits().snapshots) without_sessions_.push_back(std::move(instance));
  }

  void add_change(const saga_step& step, std::string_view argument, pin_kind kind) {
    auto volume = volume_pin(get(step.args, "pool"), get(step.args, argument));
    if (auto instance = pinned_instance(volume); !instance.empty()) without_sessions_.push_back(std::move(instance));
    add(volume, kind, saga_end);
  }

  // The custom volumes that go with a running VM.
  void add_departing_volumes(const saga_step& step) {
    for (auto& disk : parse_json(get(step.args, "disks", "{}")))
      for (auto& volume : words_of(disk.value("volumes", ""))) add_removal(volume_pin(disk.value("pool", ""), volume));
  }

  // Nothing may read or write the volume until the other member has it.
  void add_release(const saga_step& step) {
    auto args = arguments_of<mail::AcquireVolume>(step);
    auto volume = volume_pin(view(args->getPool()), text(args->getKind()) + '/' + text(args->getName()));
    add_removal(volume);
    add(volume, pin_kind::freeze, saga_end);
  }

  // It excludes the writers of the files and other moves, and nobody can attach, read or remove the two volumes.
  void add_file_move(const saga_step& step) {
    for (auto kind : {pin_kind::freeze, pin_kind::write}) add(std::string{get(step.args, "key")}, kind, saga_end);
    for (auto value : {get(step.args, "from"), get(step.args, "to")}) {
      if (value.empty()) continue;
      auto where = server_volume(value);
      for (auto kind : {pin_kind::freeze, pin_kind::read, pin_kind::remove})
        add(volume_pin(where.pool, where.volume("filesystem")), kind, saga_end);
      add("storage-volume/" + where.key(), pin_kind::remove, saga_end); // an export pins the entity
    }
  }

  void add_removal(const std::string& volume) {
    if (created_.contains(volume)) return;
    add(volume, pin_kind::remove, saga_end);
    add(entity_, pin_kind::remove, saga_end);
    if (has(volume, pin_kind::read)) add(volume, pin_kind::freeze, saga_end); // a move: later writes would be lost
  }

  const services& with_;
  const std::string entity_;
  std::map<std::pair<std::string, pin_kind>, size_t> pins_; // with the last step that needs each
  std::set<std::string> created_;                           // by the saga itself: no other one knows these volumes
  std::vector<std::string> without_sessions_;
};

/// The scheduler tries again later, and must not hold up the instance's other changes meanwhile.
bool is_expiry(const saga& what) {
  return what.head->who.protocol == "internal" &&
         (what.kind.ends_with("snapshot.delete") || what.kind == "snapshot.prune");
}

/// A start may have ended while the saga waited. A running instance is copied as it is.
void thaw_running(const snapshot& records, held_pins& pins) {
  pins.release_if([&](const pin& each) {
    auto instance = each.kind == pin_kind::freeze ? pinned_instance(each.key) : std::string{};
    return !instance.empty() && !is_at_rest(records, instance);
  });
}

} // namespace

bool is_at_rest(const snapshot& records, std::string_view key) {
  auto id = id_of_key(records, key);
  auto status = id.empty() ? std::nullopt : load<schema::InstanceStatus>(records, table::statuses, id);
  if (!status) return true;
  auto now = status->read([](auto s) { return s.getState(); });
  return now == schema::InstanceStatus::State::STOPPED || now == schema::InstanceStatus::State::ERROR;
}

std::vector<std::string> volumes_without_sessions(const pin_request& request) {
  std::vector<std::string> out;
  for (const auto& each : request.pins) {
    bool is_custom = each.key.starts_with("volume/") && each.key.find("/custom/") != std::string::npos;
    if (is_custom && (each.kind == pin_kind::freeze || each.kind == pin_kind::remove)) out.push_back(each.key);
  }
  return out;
}

void saga_pins::take(caf::event_based_actor* self, services& with, const saga& what,
                     std::function<void(outcome<void>)> then) {
  pin_collector found{with, what.entity};
  auto commit = what.before.size();
  for (size_t i = 0; i < commit; ++i) found.add(what.before[i], i, commit);
  for (size_t i = 0; i < what.after.size(); ++i) found.add(what.after[i], commit + 1 + i, commit);
  auto request = found.request(what.description);
  if (request.pins.empty()) return then({});
  if (is_expiry(what)) request.patience = {};
  // SFTP sessions hold no pin, because they last for as long as a client keeps a mount. A snapshot leaves them open.
  auto sessions = what.kind == "snapshot.create" ? std::vector<std::string>{} : found.without_sessions();
  auto granted = [this, self, &with, sessions, volumes = volumes_without_sessions(request),
                  then = std::move(then)](const outcome<pins_ptr>& pins) mutable {
    if (!pins) return then(tl::unexpected{pins.error()});
    keep(self, *pins);
    auto records = with.db.read();
    thaw_running(records, *held_);
    std::erase_if(sessions, [&](auto& key) { return !is_at_rest(records, key); });
    sessions.insert(sessions.end(), volumes.begin(), volumes.end());
    if (sessions.empty()) return then({});
    auto end_sessions = [&driver = with.containers, sessions]() -> outcome<void> {
      for (auto& key : sessions) driver.end_file_sessions(key);
      return {};
    };
    on_blocking_thread(self, with, end_sessions, then);
  };
  take_pins(self, with, std::move(request), std::move(granted));
}

void saga_pins::force(caf::event_based_actor* self, const services& with, const operation_record& record) {
  pin_collector found{with, record.read([](auto operation) { return text(operation.getEntity()); })};
  for (auto& step : steps_of(record, true)) found.add(step, saga_end, saga_end);
  keep(self, force_pins(with, found.request("Completing an interrupted operation")));
}

// Messages on their way may keep the saga's state alive after its actor has failed.
void saga_pins::keep(caf::event_based_actor* self, pins_ptr pins) {
  check_invariant(held_ == nullptr, "a saga takes its pins once, and all together");
  self->attach_functor([pins] { pins->release(); });
  held_ = std::move(pins);
}

void saga_pins::reach(size_t step) {
  if (held_) held_->release_if([step](const pin& each) { return each.last_step < step; });
}

void saga_pins::release() {
  if (held_) held_->release();
}

} // namespace troupe
