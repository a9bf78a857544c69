#include "cli/base/fields.hpp"
#include "cli/base/interrupt.hpp"
#include "cli/doctor/damage.hpp"
#include "cli/doctor/doctor.hpp"
#include "cli/http/server.hpp"
#include "cli/list/findings.hpp"
#include "messages/release.hpp"
#include "messages/try.hpp"

#include <iostream>
#include <unistd.h>

namespace troupe {
namespace {

outcome<void> examine_daemon(diagnosis& found, const std::string& dir, const interrupt& stop) {
  auto environment = TRY(ask_daemon(dir, "/1.0", stop)).value("environment", nlohmann::json::object());
  found.add("ok", "drivers", text_of(environment, "driver") + ": " + text_of(environment, "driver_version"));
  if (text_of(environment, "vm_accelerator") == "tcg" && access("/dev/kvm", F_OK) == 0)
    found.add("warning", "KVM", "/dev/kvm exists, but the daemon emulates VMs",
              {"systemctl restart troupe", "dmesg | grep -i kvm"});
  auto pools = TRY(ask_daemon(dir, "/1.0/storage-pools?recursion=1", stop));
  if (pools.empty()) found.add("warning", "storage", "there is no storage pool", {"troupe init"});
  for (const auto& pool : pools)
    if (text_of(pool, "status") != "Created")
      found.add("error", "storage", "the pool " + text_of(pool, "name") + " is " + lower(text_of(pool, "status")),
                {"troupe warning list"});
  auto warnings = TRY(ask_daemon(dir, "/1.0/warnings?recursion=1&all-projects=true", stop));
  for (const auto& warning : warnings)
    if (text_of(warning, "status") == "new")
      found.add("warning", text_of(warning, "type"), text_of(warning, "last_message"),
                {"troupe warning show " + text_of(warning, "uuid")});
  return {};
}

} // namespace

outcome<nlohmann::json> ask_daemon(const std::string& dir, const std::string& url, const interrupt& stop) {
  server daemon{dir, &stop};
  auto envelope = TRY(daemon.request({.target = url, .timeout_ms = 30'000}));
  return envelope.contains("metadata") ? std::move(envelope["metadata"]) : nlohmann::json::object();
}

outcome<void> run_doctor(const invocation& call) {
  if (call.flag("FILE") && !call.flag("--report"))
    return call.misuse("The doctor checks only this host; FILE requires --report");
  if ((call.flag("--image") || call.flag("--vm-image")) && !call.flag("--self-test"))
    return call.misuse("An image requires --self-test");
  auto report = call.flag("FILE") ? call.text("FILE") : "troupe-report-" + std::to_string(time(nullptr)) + ".tar.gz";
  if (call.flag("--report") && access(report.c_str(), F_OK) == 0)
    return fail(fault::already_exists, report + " already exists");
  interrupt stop;
  diagnosis found;
  examine_kernel(found);
  examine_kernel_limits(found);
  examine_programs(found, stop);
  found.add("ok", "troupe", release_version());
  found.subject = "daemon";
  if (auto answered = examine_daemon(found, call.dir, stop); !answered) {
    found.add("error", "API", answered.error().message,
              {geteuid() == 0 ? "systemctl restart troupe" : "sudo troupe doctor"});
  } else {
    examine_damage(found, call.dir, stop);
    if (call.flag("--self-test")) run_self_test(found, call, stop);
  }
  report_findings(call, found.findings);
  TRY(stop.check());
  if (!call.flag("--report")) return {};
  TRY(write_bug_report(report, found, call.dir, stop));
  std::cerr << "Wrote " << report
            << ". It has the names and addresses of this server's resources: read it before you send it.\n";
  return {};
}

} // namespace troupe
