#include "backends/instance/qemu/machine_folder.hpp"

#include "backends/helper/worker_threads.hpp"
#include "backends/instance/agent/seed_drive.hpp"
#include "backends/instance/qemu/helper/start_order.hpp"
#include "backends/instance/qemu/launch.hpp"
#include "backends/instance/qemu/vfio_nodes.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"

#include <cerrno>
#include <unistd.h>

namespace troupe::qemu {
namespace {

outcome<void> make_link(const std::string& to, const std::string& path) {
  return ::symlink(to.c_str(), path.c_str()) == 0 ? outcome<void>{}
                                                  : fail_errno(errno, "Cannot create the link " + path);
}

outcome<void> write_vfio_list(const boot_plan& plan, const std::string& directory) {
  std::string lines, path = directory + '/' + vfio_list;
  for (auto& device : plan.pci)
    for (auto& function : device.functions) lines += function.name + ' ' + std::to_string(function.group) + '\n';
  if (lines.empty()) return {};
  return write_all(TRY(open_path(path, O_WRONLY | O_CREAT | O_TRUNC)).get(), lines, path);
}

outcome<void> write_other_media(const boot_plan& plan, hardware_layout hardware, const std::string& directory,
                                const std::string& agent) {
  auto agent_cd = directory + "/" + agent_seed_name;
  if (hardware == hardware_layout::legacy) return make_link(seed_name, agent_cd);
  TRY(write_agent_media(agent_cd, directory + "/" + agent_share, plan.seed, agent));
  return make_link(agent_seed_name, directory + "/" + lxd_agent_seed_name);
}

} // namespace

outcome<machine_ends> fill_folder(const boot_plan& plan, hardware_layout hardware, const std::string& directory,
                                  const parts& with, const std::string& agent) {
  TRY(write_vfio_list(plan, directory));
  machine_ends ends;
  auto qmp = listen_in(directory, "qmp");
  if (!qmp) return tl::unexpected{qmp.error()};
  auto port = listen_in(directory, "agent");
  if (!port) return tl::unexpected{port.error()};
  auto other = listen_in(directory, qemu_agent_name);
  if (!other) return tl::unexpected{other.error()};
  ends.qmp = std::move(*qmp);
  ends.agent = std::move(*port);
  ends.qemu_agent = std::move(*other);
  if (!plan.guest_dir.empty())
    if (auto done = make_link(plan.guest_dir, directory + "/" + guest_api_link); !done)
      return tl::unexpected{done.error()};
  if (!with.write_seed) return ends;
  ends.seed = directory + "/" + seed_name;
  worker_threads beside; // the media hold the agent four times, which is half of the daemon's work in a start
  TRY(beside.start(1, 1));
  auto seeded = beside.submit([&] { return with.write_seed(ends.seed, plan.seed, agent); });
  auto written = write_other_media(plan, hardware, directory, agent);
  TRY(seeded.get());
  TRY(std::move(written));
  return ends;
}

} // namespace troupe::qemu
