#pragma once

#include "actors/operations/saga.hpp"
#include "actors/records/project_homes.hpp"
#include "actors/records/records.hpp"
#include "messages/rights.hpp"

namespace troupe {

/// An instance as a request wants it. These are plain values, so that the commit can judge them again by what holds
/// then.
struct instance_draft {
  std::string project, name; // empty name: a snapshot. It takes nothing of the limits and conflicts with nobody
  schema::InstanceType type = schema::InstanceType::CONTAINER;
  std::vector<std::string> profiles;
  config_map config;
  device_map devices;
  std::string replaces = {};                    // PROJECT/NAME of the record whose place it takes
  bool snapshots = false, backups = false;      // whether it brings some into the project
  bool carried_over = false;                    // its settings come from a copy, migration, backup or snapshot
  std::vector<std::string> arriving_disks = {}; // devices whose custom volumes do not exist yet
  bool by_provider = false;                     // `admit` sets it
};

/// A draft with all that one snapshot of the database knows of it, looked up once. Judges and planners read this
/// instead of asking the database. It is never kept: a later judgement resolves the draft anew.
struct resolved_instance {
  const snapshot& records; // has to outlive it
  project_facts project;
  schema::InstanceType type = schema::InstanceType::CONTAINER;
  expansion effective = {};             // with the profiles applied
  std::optional<expansion> before = {}; // the same of the record whose place it takes
  bool is_snapshot = false;
  bool carried_over = false, by_provider = false; // these three are as in the draft
  std::vector<std::string> arriving_disks = {};
  std::string replaces = {}; // PROJECT/NAME of `before`

  /// An option of its root disk: "pool", "size". Only after `judge`, which finds out that there is one.
  std::string root(std::string_view option) const { return std::string{get(*root_disk(effective.devices), option)}; }
};
resolved_instance resolve(const snapshot& records, const instance_draft& wanted);

/// Checks that the instance makes sense, that its project's rules allow it, and that it conflicts with no other one.
/// Returns what it takes of the project's limits.
outcome<project_use> judge(const resolved_instance& it);

/// An instance that may be there. Only `admit` makes one, and planners take nothing else: no verb gets past the judges.
class admitted_instance : public resolved_instance {
public:
  const instance_draft& wanted() const { return wanted_; }
  /// Writes its settings into the record. `config` is the wanted one with the keys that the server itself adds.
  void write(schema::InstanceSpec::Builder into, const config_map& config) const;
  /// The saga claims what the instance takes of the limits, and judges it again at its commit.
  void bind(saga& plan) const;
  /// After `bind`: the saga also claims `more`, for what it creates beside the instance.
  void add_claim(saga& plan, const project_use& more) const;

private:
  friend outcome<admitted_instance> admit(const snapshot& records, const principal& who, instance_draft wanted);
  admitted_instance(resolved_instance it, instance_draft wanted)
      : resolved_instance{std::move(it)}, wanted_{std::move(wanted)} {}

  instance_draft wanted_;
  project_use use_;
  bool changes_profiles_ = false;
};

/// Judges a request for an instance: whether its keys and devices are well-formed (those that the replaced record has
/// as well are not asked again), whether the caller may use and move what it names, and then all that `judge` asks.
outcome<admitted_instance> admit(const snapshot& records, const principal& who, instance_draft wanted);

/// fault::invalid: one of these profiles is named twice or does not exist. `where` ends the sentence.
outcome<void> check_profiles(const snapshot& records, const project_facts& in, const std::vector<std::string>& names,
                             const char* where = "");

} // namespace troupe
