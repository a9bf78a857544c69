#include "backends/instance/qemu/helper/start_order.hpp"
#include "backends/instance/qemu/machine.hpp"
#include "backends/instance/qemu/machine_state.hpp"
#include "backends/instance/qemu/qmp_values.hpp"
#include "backends/instance/qemu/vfio_nodes.hpp"
#include "messages/try.hpp"

#include <fcntl.h>
#include <sys/stat.h>

namespace troupe::qemu {
namespace {

// No link is followed, and only root can have created what is opened.
outcome<unique_fd> open_vfio_directory(pid_t qemu) {
  unique_fd at{::open(("/proc/" + std::to_string(qemu) + "/root").c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC)};
  struct stat facts {};
  for (const char* name : {"dev", "vfio"})
    if (at) at = unique_fd{::openat(at.get(), name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)};
  if (at && ::fstat(at.get(), &facts) == 0 && facts.st_uid == 0) return at;
  return fail(fault::unsupported, "The VM was started by an older release, without passthrough; restart it");
}

} // namespace

outcome<void> machine::add(const pci_plan& plan) {
  if (TRY(has(device_id(plan.device)))) return {};
  auto directory = TRY(open_vfio_directory(process.pid));
  auto devices = TRY(pci_devices(plan, guest.arch(), TRY(free_port(plan.is_nic ? port_use::nic : port_use::other))));
  TRY(allow_locked_memory(process.pid));
  for (auto& function : plan.functions)
    TRY(expose_vfio_device(directory.get(), function.name, function.group, identity_of(process.pid)));
  constexpr std::chrono::minutes pinning_patience{5}; // the kernel allocates all of the VM's memory
  // The guest sees the slot when function 0 arrives.
  for (auto at = devices.rbegin(); at != devices.rend(); ++at)
    TRY(only_success(qmp->call("device_add", *at, -1, pinning_patience)));
  return {};
}

// Function 0 takes the others with it. Without it they are left by a hot-plug that was interrupted.
outcome<void> machine::remove(const pci_plan& plan) {
  std::vector<std::string> ids;
  for (size_t function = 0; function < functions_max; ++function) {
    auto id = function_id(plan.device, function);
    auto path = qmp->call("qom-get", {{"path", std::string{peripherals} + "/" + id}, {"property", "sysfsdev"}});
    if (path && path->is_string()) ids.push_back(id);
  }
  while (!ids.empty()) {
    bool takes_all = ids.front() == device_id(plan.device);
    TRY(remove_device(ids.front(), takes_all ? ids : std::vector<std::string>{}));
    ids.erase(ids.begin(), takes_all ? ids.end() : ids.begin() + 1);
  }
  if (auto directory = open_vfio_directory(process.pid))
    for (auto& function : plan.functions) hide_vfio_device(directory->get(), function.name);
  return {};
}

outcome<void> machine::add(const node_plan& usb) {
  if (TRY(has(usb_host_id(usb)))) return {};
  auto place = TRY(free_place_on("usb", guest, TRY(taken_places())));
  auto node = TRY(open_usb_node(usb));
  auto set = number_of(TRY(qmp->call("add-fd", json::object(), node.get())), "fdset-id", -1);
  auto added = qmp->call("device_add", usb_host_device(usb, place, "/dev/fdset/" + std::to_string(set)));
  qmp->post("remove-fd", {{"fdset-id", set}}); // the device has its own descriptor
  return only_success(std::move(added));
}

// A device that the VM has booted with is still open in a set of descriptors.
outcome<void> machine::remove(const node_plan& usb) {
  auto id = usb_host_id(usb);
  auto path = qmp->call("qom-get", {{"path", std::string{peripherals} + "/" + id}, {"property", "hostdevice"}});
  TRY(remove_device(id));
  auto text = path && path->is_string() ? path->get<std::string>() : std::string{};
  if (!text.empty())
    static_cast<void>(qmp->call("remove-fd", {{"fdset-id", std::atoi(text.c_str() + text.rfind('/') + 1)}}));
  return {};
}

} // namespace troupe::qemu
