#pragma once

#include "actors/messaging/services.hpp"
#include "messages/envelope.hpp"

namespace troupe {

/// The SCHEDULER actor: takes and removes the snapshots that are due (`snapshots.schedule`, `expires_at`), removes
/// images that nobody uses and looks for newer ones (image_upkeep.hpp). It knows one moment of each instance, volume
/// and image, from the records at its start and from the event log since, and sleeps until the first. What was due
/// while no daemon ran is not made up for, but for snapshots that have expired.
caf::behavior scheduler(caf::event_based_actor* self, services& with);

/// Of what it asks for by itself, in that project.
std::shared_ptr<const header> head_in(std::string_view project);

} // namespace troupe
