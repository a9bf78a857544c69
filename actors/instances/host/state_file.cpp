#include "actors/instances/host/state_file.hpp"

#include "actors/storage/pools.hpp"
#include "backends/host/replace_file.hpp"
#include "backends/instance/qemu/machine_arguments.hpp"
#include "backends/storage/storage_driver.hpp"
#include "messages/try.hpp"
#include "runtime/base/uuid.hpp"

#include <fcntl.h>
#include <sys/stat.h>

namespace troupe {
namespace {

constexpr const char* state_file_name = "/state";
constexpr const char* partial_state_file_name = "/state.part";
constexpr size_t entropy_bytes = 64;

outcome<void> reserve_space_for_state(const instance_ref& vm, const config_map& live_config) {
  const auto pool = TRY(await_driver(vm.services, vm.pool()));
  qemu::machine_host host;
  host.memory = static_cast<uint64_t>(sysconf(_SC_PHYS_PAGES)) * static_cast<uint64_t>(sysconf(_SC_PAGESIZE));
  const auto size_bytes = TRY(qemu::machine_memory(live_config, host));
  return pool->reserve_files(volume_named(vm.volume()), size_bytes);
}

} // namespace

outcome<void> save_vm_state(const instance_ref& vm, const root_mount& root, const config_map& live_config) {
  auto* states = machine_states::of(vm.driver());
  if (states == nullptr) return fail(fault::unsupported, "The state of containers cannot be saved");
  TRY(reserve_space_for_state(vm, live_config));

  const auto partial = root.path + partial_state_file_name, complete = root.path + state_file_name;
  ::unlink(partial.c_str());
  const unique_fd file{::open(partial.c_str(), O_RDWR | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC, 0600)};
  if (!file) return fail_errno(errno, "Cannot create the file for the virtual machine's state");
  TRY(states->save(vm.key(), file));
  if (::fsync(file.get()) != 0 || ::rename(partial.c_str(), complete.c_str()) != 0)
    return fail_errno(errno, "Cannot write the virtual machine's state");
  return sync_folder(root.path);
}

outcome<unique_fd> open_vm_state(const root_mount& root) {
  const auto path = root.path + state_file_name;
  if (struct stat facts{}; ::lstat(path.c_str(), &facts) == 0 && !S_ISREG(facts.st_mode)) // sent by another server
    return fail(fault::not_found, "The saved state of the instance is not a regular file; start it again to boot");
  unique_fd file{::open(path.c_str(), O_RDONLY | O_NOFOLLOW | O_CLOEXEC)};
  if (file) return file;
  if (errno == ENOENT)
    return fail(fault::not_found, "The saved state of the instance is missing; start it again to boot");
  return fail_errno(errno, "Cannot open the saved state of the instance");
}

void remove_vm_state(const root_mount& root) {
  for (const auto* name : {partial_state_file_name, state_file_name}) ::unlink((root.path + name).c_str());
}

outcome<void> assume_own_identity(machine_states& states, const boot_plan& plan, const unique_fd& state) {
  if (TRY(states.owner_of(state)) == plan.uuid) return {};
  remove_vm_state(plan.root);
  machine_identity identity{plan.name, plan.uuid, random_hex(entropy_bytes), {}};
  for (const auto& nic : plan.nics) identity.cards.push_back(nic.device);
  const auto resumed = states.wake_as(plan.key, identity);
  if (resumed) return {};
  return fail(fault::not_found,
              "Cannot resume from the saved state of another VM; start it again to boot: " + resumed.error().message);
}

} // namespace troupe
