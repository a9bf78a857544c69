#pragma once

#include "actors/operations/saga.hpp"
#include "actors/records/volume_records.hpp"

namespace troupe {

// What the plans for custom volumes have in common.

std::shared_ptr<saga> volume_saga(const volume_place& where, std::shared_ptr<const header> head, std::string kind,
                                  std::string description);
void add_volume_event(saga& plan, const volume_place& where, std::string_view action, config_map context = {});

/// Claims the volume's share of its project's limits, which is validated again at the commit. `from`: where it was, if
/// it moves. Within a project it counts once, but on both pools until the move has ended.
outcome<void> claim_volume(saga& plan, const snapshot& records, const volume_place& where, std::string_view content,
                           const config_map& config, const volume_place* from = nullptr);

/// Whether the name is valid and free, and the pool exists.
outcome<void> check_new_volume(const snapshot& records, const volume_place& where);
/// fault::wrong_state: another cluster member has the volume.
outcome<void> check_not_on_other_member(const snapshot& records, const volume_place& where);
/// fault::in_use: its `used_by` is not empty.
outcome<void> check_volume_unused(const snapshot& records, const volume_place& where);
/// fault::in_use: a running instance has the volume.
outcome<void> check_no_running_user(const snapshot& records, const volume_place& of);
/// The same, now and again at the commit of a plan that replaces the content: running processes would keep the old one.
outcome<void> require_no_running_user(saga& plan, const snapshot& records, const volume_place& of);

/// For a plan that replaces or moves the content: on a concurrent pool, adds the step that keeps other members from it.
/// Their starts are not ordered with this member's commits.
void retire_content(saga& plan, const snapshot& records, const volume_place& of);

} // namespace troupe
