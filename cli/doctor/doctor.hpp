#pragma once

#include "cli/base/command.hpp"

#include <nlohmann/json.hpp>

namespace troupe {

class interrupt;

/// What the checks have found, in the form of `report_findings`.
struct diagnosis {
  nlohmann::json findings = nlohmann::json::array();
  std::string subject; // of the findings that follow

  /// `status`: ok, note (an optional feature is unavailable), warning or error. `fix` has commands.
  void add(std::string_view status, std::string_view check, const std::string& message,
           const std::vector<std::string>& fix = {}) {
    findings.push_back(
        {{"subject", subject}, {"check", check}, {"status", status}, {"message", message}, {"fix", fix}});
  }
};

/// A GET that gives up on a daemon that hangs.
outcome<nlohmann::json> ask_daemon(const std::string& dir, const std::string& url, const interrupt& stop);
/// A fix that sets a parameter of the kernel now and at each boot.
std::string sysctl_command(const std::string& key, uint64_t value);

/// The kernel, its limits and the clock.
void examine_kernel(diagnosis& found);
void examine_kernel_limits(diagnosis& found);
/// Outside programs and firmware.
void examine_programs(diagnosis& found, const interrupt& stop);
/// Removes its project again, also after a failure or a signal.
void run_self_test(diagnosis& found, const invocation& call, const interrupt& stop);
/// Works without the daemon too. `path` must not exist.
outcome<void> write_bug_report(const std::string& path, const diagnosis& found, const std::string& dir,
                               const interrupt& stop);

outcome<void> run_doctor(const invocation& call);

} // namespace troupe
