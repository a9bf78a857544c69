#include "actors/instances/actor/guest_api_socket.hpp"

#include "actors/instances/actor/instance_actor.hpp"
#include "actors/instances/guest.hpp"
#include "actors/instances/live_config.hpp"
#include "actors/instances/running/running_guest.hpp"
#include "actors/messaging/warnings.hpp"

namespace troupe {

outcome<std::string> guest_api_socket::open(const spec_record& spec) {
  if (!me_.services.find(role::doors)) return std::string{};
  opened_id_ = spec.view()->getId();
  const auto opened = TRY(me_.ask<guest_directory>(role::doors, open_guest{me_.project, me_.name, opened_id_}));
  me_.resolve_warning(warnings::no_guest_api);
  return text(opened->getDirectory());
}

std::string guest_api_socket::open_if_enabled(const spec_record& spec) {
  if (!has_guest_api(expand(me_.services.db.read(), *spec.view()).config)) return {};
  const auto directory = open(spec);
  if (directory) return *directory;
  log().warn("Instance {} starts without the guest API: {}", me_.id(), directory.error().message);
  me_.raise_warning(warnings::no_guest_api, directory.error().message);
  return {};
}

void guest_api_socket::close() {
  auto id = std::exchange(opened_id_, 0);
  if (const auto spec = me_.spec(); id == 0 && spec) id = spec->view()->getId();
  if (id != 0 && me_.services.find(role::doors)) static_cast<void>(me_.ask<void>(role::doors, close_guest{id}));
}

outcome<void> guest_api_socket::set_ready(bool is_ready) {
  if (!me_.state.is(instance_state::RUNNING)) return me_.refuse(fault::wrong_state, "Instance is not running");
  if (is_storing_ready_) return me_.refuse(fault::busy, "The previous state change is still being saved; try again");
  if (me_.status.view()->getReady() == is_ready) return {};

  me_.status.edit([&](schema::InstanceStatus::Builder status) { status.setReady(is_ready); });
  // There is one event for each boot, or a guest could push all others out of the log.
  if (is_ready && me_.state.guest()->note_ready()) me_.status.add_event(me_.event("instance-ready"));
  is_storing_ready_ = true;
  auto stored = me_.status.commit_and_wait();
  is_storing_ready_ = false;
  return stored;
}

} // namespace troupe
