#pragma once

#include "actors/instances/plans/instance_plans.hpp"
#include "actors/storage/trash_plans.hpp"

namespace troupe {

/// Creates an instance from an entry of the trash. `number` is for one that had none of its own.
outcome<std::shared_ptr<saga>> plan_undelete(const services& with, const snapshot& records,
                                             const restore_from_trash& request, uint64_t number);

/// Gives the instance the data and the settings that it had before it was overwritten.
outcome<std::shared_ptr<saga>> plan_restore_in_place(const instance_facts& me, const restore_from_trash& request);

} // namespace troupe
