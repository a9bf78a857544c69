#pragma once

#include "backends/instance/instance_driver.hpp"

namespace troupe {

const inline tl::unexpected<error> never = fail(fault::internal, "Not asked for by this test");

struct no_driver : instance_driver {
  std::string version() const override { return ""; }
  outcome<boot_result> start(const boot_plan&) override { return never; }
  outcome<std::optional<instance_found>> find(const std::string&) override { return never; }
  outcome<std::optional<instance_found>> await_reboot(const std::string&) override { return never; }
  outcome<void> request_stop(const std::string&, pid_t) override { return never; }
  outcome<void> kill(const std::string&, pid_t) override { return never; }
  outcome<void> end_by_force(const std::string&, const instance_found&) override { return {}; }
  outcome<void> freeze(const std::string&) override { return never; }
  outcome<void> unfreeze(const std::string&) override { return never; }
  outcome<std::unique_ptr<exec_session>> exec(const std::string&, pid_t, exec_plan) override { return never; }
  outcome<std::unique_ptr<exec_session>> console(const std::string&, uint16_t, uint16_t) override { return never; }
  outcome<std::string> console_log(const std::string&, bool) override { return never; }
  outcome<void> limit(const std::string&, const config_map&, const std::vector<disk_limit>&) override { return {}; }
  outcome<void> plug(const live_instance&, const mount_plan&) override { return {}; }
  outcome<void> unplug(const live_instance&, const mount_plan&) override { return {}; }
  outcome<void> plug(const live_instance&, const node_plan&) override { return {}; }
  outcome<void> unplug(const live_instance&, const node_plan&) override { return {}; }
  outcome<file_info> read_file(const file_root&, const std::string&) override { return never; }
  outcome<unique_fd> write_file(const file_root&, const std::string&, const file_write&) override { return never; }
  outcome<void> finish_write(const unique_fd&) override { return never; }
  outcome<unique_fd> serve_sftp(const file_root&) override { return never; }
  outcome<void> remove_file(const file_root&, const std::string&) override { return never; }
  usage measure(const std::string&, pid_t) override { return {}; }
  counters count(const std::string&, pid_t) override { return {}; }
  std::vector<pid_t> sweep(const std::string&) override { return {}; }
};

} // namespace troupe
