#include "actors/messaging/services.hpp"

#include "actors/messaging/actor_directory.hpp"
#include "actors/messaging/figures.hpp"
#include "actors/messaging/pool_drivers.hpp"
#include "actors/messaging/readiness.hpp"

#include <caf/actor_cast.hpp>
#include <caf/actor_registry.hpp>
#include <caf/event_based_actor.hpp>

namespace troupe {
namespace {

constexpr caf::atom_value names[] = {
    caf::atom("store"),     caf::atom("events"),    caf::atom("operations"), caf::atom("images"),
    caf::atom("pools"),     caf::atom("archives"),  caf::atom("networks"),   caf::atom("ovn"),
    caf::atom("resources"), caf::atom("instances"), caf::atom("server"),     caf::atom("sinks"),
    caf::atom("certs"),     caf::atom("scheduler"), caf::atom("backups"),    caf::atom("idents"),
    caf::atom("members"),   caf::atom("news"),      caf::atom("follower"),   caf::atom("moves"),
    caf::atom("lease"),     caf::atom("cloud"),     caf::atom("usage"),      caf::atom("trash"),
    caf::atom("doors"),     caf::atom("apply"),     caf::atom("acme"),       caf::atom("rest_door"),
    caf::atom("bus_door"),
};
static_assert(std::size(names) == role_count);

} // namespace

caf::actor services::find(role who) const {
  return caf::actor_cast<caf::actor>(system.registry().get(names[static_cast<size_t>(who)]));
}

void services::enter(role who, const caf::actor& self) const {
  auto name = names[static_cast<size_t>(who)];
  system.registry().erase(name); // `put` keeps what is there, which is the dead one after a restart
  system.registry().put(name, caf::actor_cast<caf::strong_actor_ptr>(self));
  ready->note_change();
}

void services::forget_all() const {
  for (auto name : names) system.registry().erase(name);
  ready->note_change(); // the waiters hold handles too
}

std::shared_ptr<actor_directory> make_actor_directory() { return std::make_shared<actor_directory>(); }
std::shared_ptr<figures> make_figures() { return std::make_shared<figures>(); }
std::shared_ptr<pool_drivers> make_pool_drivers() { return std::make_shared<pool_drivers>(); }

} // namespace troupe
