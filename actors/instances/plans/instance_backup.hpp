#pragma once

#include "actors/instances/plans/instance_plans.hpp"
#include "messages/backup.capnp.h"

namespace troupe {

/// To the instance: rename or delete one of its backups.
struct change_backup : command<mail::ChangeBackup, operation_record> {
  change_backup(mail::Edit verb, std::shared_ptr<const header> by, const std::string& name,
                const std::string& new_name = {})
      : command{[&](auto m) {
                  m.setVerb(verb);
                  m.setName(name);
                  m.setNewName(new_name);
                },
                std::move(by)} {}
};

outcome<std::shared_ptr<saga>> plan_backup(const instance_facts& me, const envelope<schema::BackupsPost>& request);
/// The same without the instance's actor: a backup changes nothing of its instance.
outcome<std::shared_ptr<saga>> plan_backup(services& with, const std::string& name,
                                           const envelope<schema::BackupsPost>& request);
outcome<std::shared_ptr<saga>> plan_backup_change(const instance_facts& me, const change_backup& request);

/// What becomes of the backups when their instance goes, or gets another name.
void forget_backups(saga& plan, const snapshot& records, const instance_facts& me);
void move_backups(saga& plan, const snapshot& records, const instance_facts& me, const std::string& project,
                  const std::string& to);

} // namespace troupe
