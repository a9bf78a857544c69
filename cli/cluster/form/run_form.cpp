#include "cli/base/interrupt.hpp"
#include "cli/cluster/form/candidate.hpp"
#include "cli/cluster/form/mdns.hpp"
#include "cli/cluster/form/passphrase.hpp"
#include "cli/cluster/member_address.hpp"
#include "cli/cluster/membership.hpp"
#include "cli/cluster/runs.hpp"
#include "cli/list/text.hpp"
#include "messages/try.hpp"

#include <algorithm>
#include <iostream>
#include <nlohmann/json.hpp>
#include <unistd.h>

namespace troupe {
namespace {

using candidates = std::vector<candidate>;

/// The list of servers, which grows on the screen.
class search {
public:
  search(mdns network, const std::string& passphrase, const interrupt& stop)
      : network_{std::move(network)}, passphrase_{passphrase}, stop_{stop} {}

  outcome<candidates> first(size_t count) {
    while (listed_.size() < count) {
      auto places = network_.wait(-1);
      if (!places) return tl::unexpected{places.error()};
      for (auto& place : *places)
        if (listed_.size() < count) look_at(place);
    }
    return pick_candidates(listed_, "all");
  }

  outcome<candidates> picked_by_user() {
    std::cout << "Servers appear below. Type the numbers or names of those that should join, or \"all\".\n"
              << std::endl;
    for (;;) {
      auto line = next_line();
      if (!line) return tl::unexpected{line.error()};
      auto picked = pick_candidates(listed_, *line);
      if (picked) return picked;
      std::cout << printable(picked.error().message) << std::endl;
    }
  }

private:
  /// Reads byte by byte: poll would not tell of what waits in a stream's buffer.
  outcome<std::string> next_line() {
    for (std::string line;;) {
      auto places = network_.wait(STDIN_FILENO);
      if (!places) return tl::unexpected{places.error()};
      for (auto& place : *places) look_at(place);
      if (!places->empty()) continue;
      char next = 0;
      if (::read(STDIN_FILENO, &next, 1) != 1)
        return fail(fault::invalid, "The input ended before servers were selected: use --expect in scripts");
      if (next == '\n') return line;
      line += next;
    }
  }

  void look_at(const host_and_port& place) {
    auto found = greet_candidate(place, passphrase_, stop_);
    if (!found) {
      std::cerr << "Skipped " << place.host << ": " << found.error().message << '\n';
      return;
    }
    // A server is found once for each of its addresses.
    if (std::any_of(listed_.begin(), listed_.end(), [&](auto& one) { return one.id == found->id; })) return;
    // One that was started again keeps its number.
    auto at = std::find_if(listed_.begin(), listed_.end(),
                           [&](auto& one) { return one.place.host == place.host && one.name == found->name; });
    if (at == listed_.end()) at = listed_.emplace(at);
    *at = *found;
    std::cout << "  " << at - listed_.begin() + 1 << "  " << printable(at->name) << "  " << place.host << std::endl;
  }

  mdns network_;
  const std::string& passphrase_;
  const interrupt& stop_;
  candidates listed_;
};

/// `expected` is 0 if the user picks.
outcome<candidates> find_candidates(size_t expected, const std::string& passphrase, const interrupt& stop) {
  auto network = mdns::open(stop);
  if (!network) return tl::unexpected{network.error()};
  if (auto begun = network->browse(); !begun) return tl::unexpected{begun.error()};
  std::cout << "Run `troupe cluster join --wait` on the new servers.\n\nPassphrase: " << passphrase << '\n'
            << std::endl;
  search list{std::move(*network), passphrase, stop};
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
