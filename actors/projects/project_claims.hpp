#pragma once

#include "actors/messaging/command.hpp"
#include "actors/messaging/mail.hpp"
#include "actors/records/project_use.hpp"

#include <map>

namespace troupe {

/// What changes on their way will take of their projects' limits, until they are in the records or have failed. Held by
/// the INSTANCES actor, through which all that grows goes; so the limits hold exactly, however many ask at once.
class project_claims {
public:
  /// Granted if it fits beside the records and the other claims; fault::forbidden else. `name`: the instance, for which
  /// the claim counts instead of its record. Of what gets another name both, a line each.
  outcome<void> grant(const snapshot& records, const std::string& project, const std::string& name,
                      const project_use& most);
  void release(const std::string& project, const std::string& name);

private:
  std::map<std::string, std::map<std::string, project_use, std::less<>>> claims_; // project -> instance
};

/// From an instance's actor, before a change that takes more: answered with unit, or the refusal.
struct claim_use : command<mail::ClaimUse> {
  /// `instance`: the PROJECT/NAME that it counts for, which a move reserves too. The claim ends if actor `by` fails.
  claim_use(const std::string& instance, const std::string& by, const project_use& most);
  project_use most() const;
};
/// And when that change has ended, one way or the other.
struct release_use : command<mail::ReleaseUse> {
  explicit release_use(const std::string& instance) : command{[&](auto m) { m.setInstance(instance); }} {}
};

} // namespace troupe
