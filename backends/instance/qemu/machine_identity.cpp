#include "backends/instance/qemu/machine_identity.hpp"

#include "backends/instance/qemu/machine_devices.hpp"
#include "backends/instance/qemu/machine_state.hpp"

#include <cerrno>
#include <fcntl.h>
#include <poll.h>
#include <sstream>
#include <sys/mman.h>
#include <unistd.h>

namespace troupe::qemu {
namespace {

constexpr std::chrono::seconds agent_patience{10}; // it was there when the state was saved
constexpr int adoption_patience = 60'000;          // ms; services are started anew

/// A cable that is pulled: the guest's first packets would be the other machine's.
outcome<void> connect_cards(machine& it, const machine_identity& who, bool up) {
  for (const auto& card : who.cards) {
    auto set = it.qmp->call("set_link", {{"name", device_id(card)}, {"up", up}});
    if (!set) return tl::unexpected{set.error()};
  }
  return {};
}

/// As the agent reads it: guest/identity.hpp.
outcome<unique_fd> identity_file(const machine_identity& who) {
  std::ostringstream lines;
  lines << "entropy " << who.entropy << "\nname " << who.name << "\nuuid " << who.uuid << '\n';
  auto text = lines.str();
  unique_fd file{::memfd_create("identity", MFD_CLOEXEC)};
  if (!file || ::pwrite(file.get(), text.data(), text.size(), 0) != static_cast<ssize_t>(text.size()))
    return fail_errno(errno, "Cannot write the virtual machine's identity");
  return file;
}

outcome<void> adopt(agent_client& agent, const machine_identity& who) {
  auto text = identity_file(who);
  if (!text) return tl::unexpected{text.error()};
  exec_plan plan;
  plan.command = {"/proc/self/exe", "--adopt"}; // the agent itself, wherever it lies
  plan.cwd = "/";
  plan.stdio[0] = std::move(*text);
  for (int fd : {1, 2}) plan.stdio[fd].reset(::open("/dev/null", O_WRONLY | O_CLOEXEC));
  auto running = agent.exec(std::move(plan));
  if (!running) return tl::unexpected{running.error()};
  pollfd end{(*running)->done_fd(), POLLIN, 0};
  if (::poll(&end, 1, adoption_patience) != 1)
    return fail(fault::timed_out, "The virtual machine's agent did not apply the new identity in time");
  auto status = (*running)->result();
  if (!status) return tl::unexpected{status.error()};
  if (*status == 0) return {};
  return fail(fault::backend_failed, "The virtual machine's agent could not apply the new identity");
}

} // namespace

outcome<void> go_on_as(machine& it, const machine_identity& who) {
  if (!it.agent) return fail(fault::unsupported, "The virtual machine has no agent that could apply a new identity");
  return connect_cards(it, who, false)
      .and_then([&] { return go_on(it); })
      .and_then([&] {
        it.agent->set_clock(); // before anything else
        return it.agent->await(agent_patience);
      })
      .and_then([&] { return adopt(*it.agent, who); })
      .and_then([&] { return connect_cards(it, who, true); });
}

} // namespace troupe::qemu
