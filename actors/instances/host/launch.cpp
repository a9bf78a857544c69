#include "actors/instances/host/launch.hpp"

#include "actors/instances/host/application_boot.hpp"
#include "actors/instances/host/instance_fence.hpp"
#include "actors/instances/host/state_file.hpp"
#include "actors/instances/live_config.hpp"
#include "actors/messaging/pool_drivers.hpp"
#include "backends/instance/id_maps.hpp"
#include "backends/storage/storage_driver.hpp"
#include "messages/try.hpp"

#include <poll.h>

namespace troupe {
namespace {

constexpr int discarded_exit_patience_ms = 30'000, killed_exit_patience_ms = 10'000;

bool wait_for_exit(const unique_fd& pidfd, int patience_ms) {
  pollfd exit{pidfd.get(), POLLIN, 0};
  return ::poll(&exit, 1, patience_ms) == 1;
}

// On shared storage, a guest runs only as long as this member has its lease.
outcome<void> enter_fence_if_shared(const instance_ref& instance, const spec_record& spec) {
  auto around = fence_of(instance.services.dir);
  const auto pool = instance.services.pools->find(text(spec.view()->getPool()));
  if (pool && pool->shared() != nullptr) return around.admit(instance.key());
  around.release(instance.key());
  return {};
}

host_change change_for_boot(const instance_ref& instance, const launch_options& request, const planned_boot& boot) {
  host_change change{.type = instance.type, .to = live_part(boot.effective), .table = instance.firewall_table()};
  change.forwarder_ended = request.helper_ended;
  if (const auto idmap = get(boot.plan.config, "raw.idmap"); !idmap.empty())
    change.to.config.emplace("raw.idmap", idmap);
  return change;
}

/// Empty: the guest boots. A state that is not wanted is obsolete after this start.
outcome<unique_fd> take_saved_state(const instance_ref& instance, const launch_options& request) {
  if (!instance.is_vm()) return unique_fd{};
  if (request.from_state) return open_vm_state(request.root);
  remove_vm_state(request.root);
  return unique_fd{};
}

outcome<boot_result> start_process(const instance_ref& instance, const launch_options& request,
                                   const host_change& change, boot_plan& plan, const unique_fd& saved_state) {
  TRY(prepare_host(change.to, change.table));
  // The source of a live migration still answers for the addresses.
  TRY(prepare_routed_nics(plan, change, !request.is_arriving));
  TRY(make_taps(plan, change));
  TRY(take_hardware(instance.services, change, plan));

  auto& driver = instance.driver();
  if (request.is_arriving) return machine_states::of(driver)->start_arriving(plan);
  if (saved_state) return machine_states::of(driver)->start_from(plan, saved_state);
  return driver.start(plan);
}

outcome<launched_guest> launch_within_fence(const instance_ref& instance, const launch_options& request) {
  auto boot = TRY(make_boot_plan(instance.services, request.spec, request.root));
  auto& plan = boot.plan;
  plan.guest_dir = request.guest_api_directory;
  auto application = TRY(prepare_application(instance.services, boot));
  auto change = change_for_boot(instance, request, boot);
  const auto saved_state = TRY(take_saved_state(instance, request));

  auto process = start_process(instance, request, change, plan, saved_state);
  for (auto& nic : plan.nics) nic.queues.clear(); // QEMU has its own descriptors of the taps
  if (!process) {
    clear_host_of(change.to, change.table);
    return tl::unexpected{process.error()};
  }

  change.who = {plan.key, process->leader, with_mapped_root(plan.ids, get(plan.config, "raw.idmap"))};
  launched_guest guest{.process = std::move(*process),
                       .config = std::move(boot.effective.config),
                       .image_defaults = application ? application->found_defaults : config_map{},
                       .live = change.to,
                       .ids = plan.ids,
                       .volumes = std::move(boot.volumes)};
  guest.setup = [&]() -> outcome<void> {
    guest.helpers = TRY(complete_host(instance.services, change));
    if (application) return application->socket.launch(application->request, guest.process);
    if (saved_state) return assume_own_identity(*machine_states::of(instance.driver()), plan, saved_state);
    return {};
  }();
  return guest;
}

} // namespace

outcome<launched_guest> launch_guest(const instance_ref& instance, const launch_options& request) {
  auto guest =
      enter_fence_if_shared(instance, request.spec).and_then([&] { return launch_within_fence(instance, request); });
  const bool was_running = !guest && guest.error().code == fault::wrong_state;
  if (!guest && !was_running) fence_of(instance.services.dir).release(instance.key());
  return guest;
}

void discard_guest(const instance_ref& instance, const launched_guest& guest) {
  if (!wait_for_exit(guest.process.monitor_pidfd, 0)) {
    static_cast<void>(instance.driver().kill(instance.key(), guest.process.leader)); // the sweep below tries again
    wait_for_exit(guest.process.monitor_pidfd, discarded_exit_patience_ms);
  }
  clear_host_after_exit(instance, guest.live, host_links_of(instance, nics_of(guest.live)));
}

std::vector<pid_t> clear_host_after_exit(const instance_ref& instance, const expansion& live,
                                         const std::vector<nic_link>& links) {
  remove_links(links);
  end_tpms(instance.services, instance.key(), live.devices);
  clear_host_of(live, instance.firewall_table());
  auto hanging = instance.driver().sweep(instance.key());
  fence_of(instance.services.dir).release(instance.key());
  check_ceph_disks(instance.services); // a container keeps a device open that was removed from it after its boot
  return hanging;
}

outcome<left_running> kill_unrecorded_guest(const instance_ref& instance, const status_record& recorded) {
  auto& driver = instance.driver();
  const auto key = instance.key();
  if (const auto found = TRY(driver.find(key))) {
    const auto status = recorded.view();
    if (status->getMonitor() == found->monitor && status->getMonitorStart() == found->monitor_start)
      return left_running::recorded_guest;
    const auto monitor = open_pidfd(found->monitor);
    TRY(driver.kill(key, found->leader));
    if (monitor && !wait_for_exit(monitor, killed_exit_patience_ms)) TRY(driver.end_by_force(key, *found));
  }
  driver.sweep(key);
  return left_running::nothing;
}

outcome<void> unfreeze_if_present(const instance_ref& instance) {
  const auto found = TRY(instance.driver().find(instance.key()));
  return found ? instance.driver().unfreeze(instance.key()) : outcome<void>{};
}

std::vector<nic_link> host_links_of(const instance_ref& instance, const std::vector<nic_facts>& nics) {
  std::vector<nic_link> links;
  for (const auto& nic : nics) {
    auto link = link_of(nic, instance.firewall_table());
    const auto is_same = [&](const nic_link& other) {
      return other.host_name == link.host_name && other.mark == link.mark;
    };
    if (std::ranges::none_of(links, is_same)) links.push_back(std::move(link));
  }
  return links;
}

} // namespace troupe
