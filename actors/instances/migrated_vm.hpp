#pragma once

#include "actors/instances/instance.hpp"

namespace troupe {

// After a live migration, the target resumes the VM only when the source can no longer run it. QEMU's exit would prove
// that, but takes longer the more memory the VM has. The source therefore commits a mark, and kills QEMU without
// waiting. A VM with that mark is not restarted after a crash of QEMU, the daemon or the host.

/// The action "abandon" of the step "instance.halt". It ends when the mark is on disk and the signal is sent.
void abandon_migrated(const instance_ptr& me, const step_promise& promise);

/// For a VM that has the mark and whose QEMU may still exist.
void kill_migrated(const instance_ptr& me, std::function<void(const outcome<void>&)> then);

} // namespace troupe
