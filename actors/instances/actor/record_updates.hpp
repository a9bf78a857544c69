#pragma once

#include "actors/records/instance_records.hpp"
#include "actors/records/records.hpp"

// What the actor itself writes into the record of its instance, and what follows from a change of that record.

namespace troupe {

class instance;
struct launched_guest;

/// For a fiber: commits the MAC addresses and names that NICs from the profiles still lack, and returns the record.
/// A copy that starts for the first time while its original runs also gets MAC addresses of its own.
outcome<spec_record> complete_record_for_start(instance& me);
/// For a fiber: gives a running guest what its record and profiles say now. After a failure, which raises a warning,
/// the guest keeps what it had.
void follow_record(instance& me);

/// Adds to the commit of a start what that start has changed: the templates are applied, a saved state is obsolete,
/// and the files may have been shifted.
void add_record_after_start(const instance& me, const launched_guest& guest, batch& commit);
/// A failover starts what was reported as running, so a start on shared storage succeeds only with its report.
void add_report_for_failover(const instance& me, batch& commit);
/// The saved state of the VM can no longer be loaded.
void forget_saved_state(const instance& me);

} // namespace troupe
