#include "actors/cloud/cloud_records.hpp"
#include "actors/cloud/member_share.hpp"
#include "backends/cloud/components.hpp"
#include "backends/cloud/service_files.hpp"
#include "messages/try.hpp"
#include "runtime/awaited.hpp"
#include "runtime/base/io.hpp"

namespace troupe::cloud {
namespace {

// On a fiber: the upgrade restarts the daemon, which therefore must not wait for it when it stops.
outcome<child_exit> run_detached(cloud_host& host, const names& command, int lock, int output) {
  awaited<child_exit> ended;
  child_spec spec{command,
                  {"PATH=/usr/sbin:/usr/bin:/sbin:/bin", "DEBIAN_FRONTEND=noninteractive"},
                  {{lock, 0}, {output, 1}, {output, 2}}};
  auto running = TRY(spawn(host.with.io, spec, ended));
  return ended.get();
}

/// Empty if all commands have succeeded.
outcome<std::string> run_upgrade(cloud_host& host) {
  auto log_file = host.with.dir.logs + "/cloud-upgrade.log";
  auto lock = TRY(try_lock(log_file));
  auto output = TRY(open_path(log_file, O_WRONLY | O_CREAT | O_APPEND));
  for (auto& command : upgrade_commands())
    if (auto how = TRY(run_detached(host, command, lock.get(), output.get())); how.code != 0 || how.signal != 0)
      return "apt-get " + command[1] + " has failed; see " + log_file;
  return "";
}

} // namespace

// A daemon that the upgrade has restarted runs the commands again, which then change nothing.
outcome<void> install_upgrades(cloud_host& host) {
  auto own = find_assignment(host.with.db.read(), own_member(host.with.db.read()));
  if (host.is_stopping || !own || own->installs == status_of(host.with.db.read(), own->id).installs) return {};
  auto problem = TRY(run_upgrade(host));
  return commit_planned_and_wait(host.with, [&](const snapshot& records) -> outcome<batch> {
    auto status = status_of(records, own->id);
    status.installs = own->installs;
    status.install_problem = problem;
    return batch{{unchanged(records, table::cloud, status_key(own->id))}, {put_status(own->id, status)}};
  });
}

} // namespace troupe::cloud
