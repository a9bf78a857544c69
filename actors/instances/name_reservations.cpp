#include "actors/instances/name_reservations.hpp"

#include "actors/instances/instance_steps.hpp"
#include "actors/messaging/fiber_requests.hpp"
#include "actors/operations/helper_steps.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/records/names.hpp"
#include "messages/api_errors.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>
#include <caf/event_based_actor.hpp>

namespace troupe {
namespace {

/// `entity`: instance/PROJECT/NAME.
std::string key_in_entity(std::string_view entity) { return std::string{entity.substr(entity.find('/') + 1)}; }

bool creates_instance(std::string_view saga_kind) {
  return has_word(
      "instance.create instance.import instance.recover instance.arrive instance.takeover instance.undelete",
      saga_kind);
}

} // namespace

name_reservations::name_reservations(caf::event_based_actor* self, services& with,
                                     std::function<void(const std::string& key)> on_created)
    : with_{with}, on_created_{std::move(on_created)}, fibers_{self} {
  reserve_for_earlier_creations();
}

// When the daemon starts, there is no OPERATIONS actor yet. It then refuses what meets unfinished work by itself.
void name_reservations::reserve_for_earlier_creations() {
  const auto operations = with_.find(role::operations);
  if (!operations) return;
  const auto records = with_.db.read();
  for (const auto& id : keys_of(records, table::journal)) {
    const auto record = load<schema::Operation>(records, table::operations, id);
    if (!record || !creates_instance(view(record->view()->getKind()))) continue;
    const auto entry = unaccounted_.insert(key_in_entity(view(record->view()->getEntity())));
    fibers_.run([this, operations, id, entry] {
      static_cast<void>(await_reply<operation_record>(fibers_.self, operations, await_operation{id}));
      unaccounted_.erase(entry);
    });
  }
}

outcome<operation_record> name_reservations::begin_creation(const std::shared_ptr<saga>& plan) {
  const auto key = key_in_entity(plan->entity);
  TRY(check_not_reserved(key));
  if (plan->claim) TRY(claim(key, *plan->claim));
  if (plan->head->plan) { // a dry run must not make a real request fail
    release_claim(key);
    return begin_operation(fibers_.self, with_, plan);
  }
  reserved_.insert(key);
  plan->owner = handle_of(fibers_.self);
  auto begun = begin_operation(fibers_.self, with_, plan);
  if (begun)
    creations_.emplace(id_of(*begun), key);
  else
    release_name(key);
  return begun;
}

void name_reservations::end_creation(const std::string& operation, bool has_succeeded) {
  const auto creation = creations_.extract(operation);
  if (!creation) return;
  release_name(creation.mapped());
  if (has_succeeded) on_created_(creation.mapped());
}

/// A client can read the end of an operation from the database before this actor is told of it. Returns whether that
/// has happened, so that a name or a part of a project's limits has just become free.
bool name_reservations::end_finished_creations() {
  std::map<std::string, bool> finished;
  for (const auto& [operation, key] : creations_) {
    const auto record = load<schema::Operation>(with_.db.read(), table::operations, operation);
    if (record && is_over(state_of(*record)))
      finished[operation] = state_of(*record) == schema::Operation::State::SUCCEEDED;
  }
  for (const auto& [operation, has_succeeded] : finished) end_creation(operation, has_succeeded);
  return !finished.empty();
}

std::optional<std::string> name_reservations::key_in_creation(const std::string& driver_key) const {
  for (const auto& [operation, key] : creations_)
    if (const auto instance = instance_with_key(key); instance_key(instance.project, instance.name) == driver_key)
      return key;
  return std::nullopt;
}

outcome<void> name_reservations::check_not_reserved(const std::string& key) {
  if (reserved_.contains(key)) end_finished_creations();
  if (reserved_.contains(key) || unaccounted_.contains(key)) return fail(fault::already_exists, being_created_error);
  return {};
}

outcome<void> name_reservations::claim(const std::string& key, const project_use& most) {
  const auto [project, name] = instance_with_key(key);
  const auto unaccounted = unaccounted_.lower_bound(project + '/');
  if (unaccounted != unaccounted_.end() && unaccounted->starts_with(project + '/'))
    return fail(fault::busy, "An earlier instance creation in this project has not finished; try again");
  auto granted = claims_.grant(with_.db.read(), project, name, most);
  if (granted || !end_finished_creations()) return granted;
  return claims_.grant(with_.db.read(), project, name, most);
}

outcome<void> name_reservations::grant(const claim_use& request) {
  const auto key = text(request->getInstance()), claimant = text(request->getBy());
  if (key == claimant) return claim(key, request.most());
  TRY(check_not_reserved(key));
  TRY(claim(key, request.most()));
  reserved_.insert(key);
  renames_.emplace(claimant, key);
  return {};
}

void name_reservations::release(const release_use& request) {
  const auto key = text(request->getInstance());
  const auto rename = std::ranges::find_if(renames_, [&](const auto& entry) { return entry.second == key; });
  release_claims_of(rename == renames_.end() ? key : auto{rename->first});
}

void name_reservations::release_claims_of(const std::string& key) {
  release_claim(key);
  if (const auto rename = renames_.extract(key)) release_name(rename.mapped());
}

void name_reservations::release_claim(const std::string& key) {
  const auto [project, name] = instance_with_key(key);
  claims_.release(project, name);
}

void name_reservations::release_name(const std::string& key) {
  check_invariant(reserved_.erase(key) == 1, "a new name stays reserved until its operation has ended");
  release_claim(key);
}

} // namespace troupe
