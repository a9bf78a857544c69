#pragma once

#include "actors/messaging/actor_fibers.hpp"
#include "actors/operations/operations.hpp"
#include "actors/projects/project_claims.hpp"

#include <set>

namespace troupe {

/// What unfinished operations hold before their commit: the names of new instances, and parts of their projects'
/// limits. Part of the INSTANCES actor. A key is PROJECT/NAME.
class name_reservations {
public:
  /// `on_created` runs when an instance has got its record.
  name_reservations(caf::event_based_actor* self, services& with,
                    std::function<void(const std::string& key)> on_created);

  /// For a fiber: begins a saga that creates an instance. Its name and its claim are held until `end_creation`.
  outcome<operation_record> begin_creation(const std::shared_ptr<saga>& plan);
  /// Does nothing for other operations, and when it is repeated.
  void end_creation(const std::string& operation, bool has_succeeded);
  /// The key of the instance in creation that drivers know by that name.
  std::optional<std::string> key_in_creation(const std::string& driver_key) const;

  /// For an instance that changes, or that moves to another name.
  outcome<void> grant(const claim_use& request);
  void release(const release_use& request);
  /// Releases all that the instance has claimed, as when its actor has ended.
  void release_claims_of(const std::string& key);

private:
  void reserve_for_earlier_creations();
  bool end_finished_creations();
  outcome<void> check_not_reserved(const std::string& key);
  outcome<void> claim(const std::string& key, const project_use& most);
  void release_claim(const std::string& key);
  void release_name(const std::string& key);

  services& with_;
  const std::function<void(const std::string& key)> on_created_;
  std::map<std::string, std::string> creations_; // operation -> key
  std::map<std::string, std::string> renames_;   // key -> new key
  std::set<std::string> reserved_;               // the new keys of both, from the first request on
  std::multiset<std::string> unaccounted_;       // of creations from before this actor's restart, whose claims are lost
  project_claims claims_;
  actor_fibers fibers_;
};

} // namespace troupe
