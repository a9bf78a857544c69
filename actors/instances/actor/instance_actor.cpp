#include "actors/instances/actor/instance_actor.hpp"

#include "actors/instances/running/running_guest.hpp"
#include "actors/operations/helper_steps.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/storage/pools.hpp"

namespace troupe {

instance_facts instance::facts() const {
  const auto guest = state.guest();
  return {ref(),
          actor,
          state.now(),
          status.record(),
          guest ? guest->devices->live().devices : device_map{},
          freezer.is_held_for_copy(),
          restarts.is_pending(),
          backups};
}

tl::unexpected<error> instance::refuse(fault code, std::string_view reason) const {
  log().debug("Instance {} refuses a request while it is {}: {}", id(), words_of(state.now()).word, reason);
  return fail(code, std::string{reason});
}

outcome<void> instance::await_end(const std::string& operation) const {
  return ask<operation_record>(role::operations, await_operation{operation}).and_then(outcome_of);
}

outcome<void> instance::change_state(const envelope<schema::ChangeInstanceState>& request) {
  const auto begun = TRY(await_reply<operation_record>(actor, handle_of(actor), request));
  return await_end(id_of(begun));
}

outcome<root_mount> instance::mount_root(const std::string& pool) const {
  const root_mount_ptr root = TRY(ask<mount_reply>(role::pools, borrow_volume{pool, volume_named(volume())}));
  return *root;
}

} // namespace troupe
