#pragma once

#include "backends/instance/machine_states.hpp"
#include "backends/instance/qemu/arriving_disks.hpp"
#include "backends/instance/qemu/machine.hpp"
#include "backends/instance/qemu/machine_layout.hpp"

namespace troupe::qemu {

// Conversations with QEMU about a machine's state (its memory and devices) in a file: a layout first, then what QEMU
// writes. They last for as long as the data takes, and end before that only when nothing moves any more.

/// What a machine does once QEMU has made it, in QEMU's word.
outcome<std::string> first_status(machine& it);
/// Why a machine of that status stands still; empty: somebody wanted that. nullopt: it does not.
std::optional<std::string_view> why_still(std::string_view status);
/// Its CPUs run, unless raw.qemu says otherwise.
outcome<void> await_running(machine& it);

/// Until `go_on`.
outcome<void> stand_still(machine& it);
/// The machine stands still from then on, whatever comes of it.
outcome<void> save_state(machine& it, const unique_fd& to);
/// Leaves the file where QEMU's part begins. `corrupt`: it is no such file.
outcome<machine_layout> read_header(const unique_fd& from);
/// For a machine that was started for it; then it stands still.
outcome<void> load_state(machine& it, const unique_fd& from);

// Moves of machines that run: the disks are mirrored to the other QEMU, as network block devices; then the
// memory follows, and for its last part the machine stops here.
using machine_arrival = machine_states::arrival;
outcome<void> send_machine(machine& it, const unique_fd& disk, const unique_fd& memory,
                           const machine_states::moved_bytes& moved, const send_options& more);
/// For a machine that was started for it, in its `directory`.
outcome<void> receive_machine(machine& it, const std::string& directory, const machine_arrival& from,
                              const arriving_disks& disks);

/// The state that a VM resumes from instead of booting.
struct origin {
  machine_layout layout;
  std::function<outcome<void>(machine&)> load;
  std::set<std::string> shared_disks = {}; // that the VM's source still has open

  outcome<void> operator()(machine& it) const {
    return first_status(it)
        .and_then([&](const std::string&) { return it.have_processors(layout.cpus_now); })
        .and_then([&] { return load(it); });
  }
};

/// Lets a machine go on that stands still, also one whose state is being saved, or was.
outcome<void> go_on(machine& it);

// What both kinds of conversation are made of.
inline constexpr const char* memory_stream = "state"; // the descriptor's name in QEMU
enum class migration_end : uint8_t {
  plain,
  live_source,    // QEMU waits after it has paused the VM, and slows down a guest that changes memory too fast
  sharing_target, // QEMU locks the disks only when the VM resumes, so that until then the source can resume instead
};
/// Has QEMU report migrations, and gives it the descriptor.
outcome<void> prepare_migration(machine& it, const unique_fd& stream, migration_end end);
/// Until it has come to one of the ends, of which "completed" is the good one, or to the state `before`. `timed_out`:
/// nothing has moved for some time. An error of `progress` is returned, and the migration goes on until `go_on`.
outcome<void> await_migration(machine& it, std::string_view before = {}, const machine_states::moved_bytes& moved = {},
                              const std::function<outcome<void>(const memory_progress&, bool is_last)>& progress = {});
outcome<void> only_success(outcome<json> answer);

/// Waits for the first answer of a new QEMU for as long as its memory grows, which is reported twice a minute.
outcome<void> await_allocation(machine& it, const std::function<void(uint64_t bytes)>& progress);

} // namespace troupe::qemu
