#pragma once

#include "actors/operations/saga.hpp"
#include "backends/cancel_token.hpp"
#include "backends/image/image_store.hpp"

namespace troupe {

/// The ARCHIVES actor: packs backups of instances and of custom volumes, and unpacks them into volumes that belong to
/// the saga alone. Each step works on a blocking thread, tells how far it is, and can be cut short.
caf::behavior archives(caf::event_based_actor* self, services& with);

// What its steps do; all block. Inputs: started_import, started_volume_import.

/// Packs a copy of an instance or of a volume, with its snapshots as they are now, into the backup's file; adds its
/// record.
outcome<step_done> pack_backup(const services& with, const step_act& act, const progress_sink& progress,
                               const cancel_token& stop);
outcome<step_done> pack_volume(const services& with, const step_act& act, const progress_sink& progress,
                               const cancel_token& stop);
/// Fills the volumes of an import, and checks that what lies beside them says what was judged.
outcome<step_done> unpack_import(const services& with, const step_act& act, const progress_sink& progress,
                                 const cancel_token& stop);
outcome<step_done> unpack_volume(const services& with, const step_act& act, const progress_sink& progress,
                                 const cancel_token& stop);

} // namespace troupe
