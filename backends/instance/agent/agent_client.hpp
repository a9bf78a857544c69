#pragma once

#include "backends/instance/agent/basic_agent.hpp"

#include <memory>
#include <string>

namespace troupe {

/// Our side of the conversation with the agent inside a virtual machine, over the machine's virtio-serial port, which
/// QEMU shows as a unix socket. What the agent says is a stranger's: bounded, and never waited for without end.
/// Thread-safe; every call may block, for `patience` at most where nobody inside answers. `wrong_state`: no agent is
/// there (not yet, or not any more).
class agent_client : public basic_agent {
public:
  /// True from the agent's hello to its end.
  virtual bool connected() const = 0;
  /// Until somebody inside is there. `timed_out`: nobody came.
  virtual outcome<void> await(std::chrono::seconds most) = 0;
  virtual outcome<std::unique_ptr<exec_session>> exec(exec_plan plan) = 0;
  virtual outcome<file_info> read_file(const std::string& path) = 0;
  virtual outcome<unique_fd> write_file(const std::string& path, const file_write& how) = 0;
  virtual outcome<void> finish_write(const unique_fd& file) = 0;
  virtual outcome<void> remove_file(const std::string& path) = 0;
  /// A socket that speaks SFTP (version 3) until it is closed.
  virtual outcome<unique_fd> serve_sftp() = 0;
  /// As those of instance_driver.
  virtual outcome<std::string> probe(const network_probe& what) = 0;
  virtual void await_change(const std::function<void(outcome<void>)>& then) = 0;

  /// For a guest API that has started to listen after the agent connected. Does not wait for the agent.
  virtual void offer_guest_api() = 0;
  /// Shows a folder of the host, which the machine has as a virtio-fs device with that tag. May be repeated.
  virtual outcome<void> mount(const std::string& tag, const std::string& path, bool readonly) = 0;
  /// `in_use`: somebody inside is there.
  virtual outcome<void> unmount(const std::string& tag, const std::string& path) = 0;
};

/// Below the folder of a machine's sockets: a link to its own folder of the guest API, and the socket in there.
inline constexpr const char* guest_api_link = "guest";
inline constexpr const char* guest_api_path = "/guest/sock";

/// All agents of this daemon share one event loop on a thread of its own.
class agent_clients {
public:
  virtual ~agent_clients() = default;
  /// Connects to `socket`, and again whenever the agent goes away, until the client is dropped. The agent is shown the
  /// guest API if the same folder has `guest_api_link`. `heard` is told when an agent comes (true) and goes (false);
  /// it is called on the loop's thread and must not block.
  virtual std::shared_ptr<agent_client> open(const std::string& socket, std::function<void(bool)> heard) = 0;
};
std::unique_ptr<agent_clients> make_agent_clients();

} // namespace troupe
