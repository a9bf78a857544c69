#include "cli/base/confirm.hpp"
#include "cli/base/fields.hpp"
#include "cli/base/interrupt.hpp"
#include "cli/cluster/kinds.hpp"
#include "cli/cluster/runs.hpp"
#include "cli/list/text.hpp"
#include "cli/tasks/task.hpp"
#include "messages/try.hpp"

#include <iostream>

namespace troupe {
namespace {

constexpr const char* recovery_path = "/internal/cluster/recover";

constexpr const char* about_recovery =
    "If enough of the lost members can be started or reconnected, do that instead: the cluster then\n"
    "recovers by itself. Otherwise the reachable members can continue alone. This cannot be undone:\n"
    "  - The lost members are excluded permanently, and must be removed with --force afterwards.\n"
    "  - Changes that only they had are lost.\n"
    "  - They must be switched off. If they still run and reach each other, there will be two clusters.\n"
    "  - A cloud's Ceph may keep a single copy of new data (min_size 1) until it has more servers.\n";

// The daemon begins it by itself, and the same request returns that operation.
outcome<void> await_cloud_recovery(const server& daemon) {
  auto has = TRY(daemon.get("/1.0"))["api_extensions"];
  if (std::count(has.begin(), has.end(), "troupe_cloud_repair") == 0) return {};
  interrupt stop;
  auto job = task::begin({daemon, "default"}, stop, "Cloud", "POST", "/1.0/cloud", {{"action", "recover"}});
  if (!job) return job.error().code == fault::not_found ? outcome<void>{} : tl::unexpected{job.error()};
  TRY(job->finish());
  std::cout << "The cloud's services work without the lost members" << std::endl;
  return {};
}

} // namespace

outcome<void> run_cluster_recover(const invocation& call) {
  server daemon{call.dir};
  auto plan = TRY(daemon.change("POST", recovery_path, {{"confirm", false}}));
  std::cout << "The cluster has no leader.\n  Reachable: " << printable(listed(plan, "reachable", ", "))
            << "\n  Lost:      " << printable(listed(plan, "lost", ", ")) << "\n\n"
            << about_recovery << std::endl;
  TRY(confirm(call, "Continue without the lost members?"));
  // The names go along, so that the daemon shuts out nobody whom the user has not seen.
  auto& lost = plan["lost"];
  TRY(daemon.change("POST", recovery_path, {{"confirm", true}, {"lost", lost}}));
  std::cout << "The cluster continues without the lost members. Remove them now:\n";
  for (auto& name : lost) std::cout << "  troupe cluster remove --force " << printable(name.get<std::string>()) << '\n';
  auto done = await_cloud_recovery(daemon);
  return done ? done : fail(done.error().code, "\"troupe cloud recover\" is still needed: " + done.error().message);
}

} // namespace troupe
