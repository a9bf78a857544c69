#include "cli/base/interrupt.hpp"
#include "cli/cluster/form/passphrase.hpp"
#include "cli/cluster/form/search.hpp"
#include "cli/cluster/member_address.hpp"
#include "cli/cluster/membership.hpp"
#include "cli/cluster/runs.hpp"
#include "cli/list/text.hpp"
#include "messages/try.hpp"

#include <algorithm>
#include <iostream>
#include <nlohmann/json.hpp>

namespace troupe {
namespace {

/// `expected` is 0 if the user picks.
outcome<candidates> find_candidates(size_t expected, const std::string& passphrase, const interrupt& stop) {
  auto list = TRY(candidate_search::open(passphrase, stop));
  std::cout << "Run `troupe cluster join --wait` on the new servers.\n\nPassphrase: " << passphrase << '\n'
            << std::endl;
  return expected > 0 ? list.first(expected) : list.picked_by_user();
}

/// Gives a new cluster a fan, unless the server has a managed network or the default profile has a NIC.
outcome<void> create_default_fan(const server& daemon) {
  const std::string name = "troupefan0", profile = "/1.0/profiles/default";
  auto networks = TRY(daemon.get("/1.0/networks?recursion=1"));
  auto devices = TRY(daemon.get(profile)).value("devices", nlohmann::json::object());
  if (std::any_of(networks.begin(), networks.end(), [](auto& one) { return one.value("managed", false); }) ||
      std::any_of(devices.begin(), devices.end(), [](auto& one) { return one.value("type", "") == "nic"; }))
    return {};
  TRY(daemon.change("POST", "/1.0/networks", {{"name", name}, {"config", {{"bridge.mode", "fan"}}}}));
  TRY(daemon.change("PATCH", profile,
                    {{"devices", {{"eth0", {{"type", "nic"}, {"name", "eth0"}, {"network", name}}}}}}));
  std::cerr << "Created network " << name << ", which connects the instances of all members\n";
  return {};
}

outcome<void> found_cluster(const server& daemon, const invocation& call, const candidate& peer) {
  auto address = member_address(daemon, call.text("--address"), {peer.place.text()});
  if (!address) return tl::unexpected{address.error()};
  auto name = call.flag("--name") ? call.text("--name") : usual_member_name();
  auto said = TRY(become_member(daemon, {{"server_name", name}, {"server_address", *address}}));
  std::cout << said << std::endl;
  return create_default_fan(daemon);
}

/// One that fails does not keep the others out.
outcome<void> admit_all(const server& daemon, const candidates& picked, const std::string& passphrase,
                        const interrupt& stop) {
  std::string failed;
  for (auto& one : picked) {
    auto joined = admit_candidate(daemon, one, passphrase, stop);
    if (auto going = stop.check(); !going) return going;
    if (joined) {
      std::cout << printable(one.name) << " has joined the cluster" << std::endl;
    } else {
      std::cerr << printable(one.name + ": " + joined.error().message) << '\n';
      failed += (failed.empty() ? "" : ", ") + one.name;
    }
  }
  return failed.empty() ? outcome<void>{} : fail(fault::backend_failed, "Joining failed for " + failed);
}

} // namespace

outcome<void> run_cluster_form(const invocation& call) {
  auto expected = call.number("--expect", 0);
  if (!expected || (call.flag("--expect") && *expected < 1)) return call.misuse("--expect must be at least 1");
  if (auto problem = check_member_address(call.text("--address")); call.flag("--address") && !problem.empty())
    return call.misuse(problem);
  server daemon{call.dir};
  auto own_name = member_name(daemon);
  if (!own_name) return tl::unexpected{own_name.error()};
  auto passphrase = make_passphrase();
  if (!passphrase) return tl::unexpected{passphrase.error()};
  interrupt stop;
  auto picked = find_candidates(static_cast<size_t>(*expected), *passphrase, stop);
  if (!picked) return tl::unexpected{picked.error()};
  if (own_name->empty())
    if (auto done = found_cluster(daemon.until(stop), call, picked->front()); !done) return done;
  return admit_all(daemon, *picked, *passphrase, stop);
}

} // namespace troupe
