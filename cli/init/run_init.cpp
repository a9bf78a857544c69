#include "cli/cluster/membership.hpp"
#include "cli/http/server.hpp"
#include "cli/init/cluster_questions.hpp"
#include "cli/init/cluster_setup.hpp"
#include "cli/init/preseed.hpp"
#include "cli/init/questions.hpp"
#include "cli/init/runs.hpp"
#include "cli/init/storage_drivers.hpp"
#include "cli/list/output.hpp"
#include "messages/try.hpp"

#include <algorithm>
#include <iostream>
#include <iterator>
#include <nlohmann/json.hpp>
#include <unistd.h>

namespace troupe {

using nlohmann::json;

namespace {

constexpr const char* modes[] = {"--auto", "--minimal", "--preseed", "--dump"};

void say(const std::string& line) { std::cerr << line << '\n'; }

outcome<void> from_stdin(const server& daemon) {
  std::string yaml{std::istreambuf_iterator<char>{std::cin}, {}};
  auto setup = parse_preseed(yaml, say);
  if (!setup) return tl::unexpected{setup.error()};
  if (setup->empty()) say("The preseed on stdin is empty: there is nothing to do");
  return apply_setup(daemon, *setup, say);
}

/// Only a person is asked: scripts that pipe their answers count on the order of the other questions.
outcome<bool> wants_cluster(questions& ask, const server& daemon, const invocation& call) {
  if (call.flag("--cluster")) return true;
  if (!isatty(STDIN_FILENO) || !member_name(daemon).value_or("").empty()) return false;
  return ask.yes_no("Would you like to use clustering?", false);
}

outcome<json> ask_all(questions& ask, const server& daemon, const surroundings& found, const invocation& call) {
  auto clustered = wants_cluster(ask, daemon, call);
  if (!clustered) return tl::unexpected{clustered.error()};
  auto setup = json::object();
  if (*clustered) {
    auto cluster = ask_cluster(ask, daemon);
    if (!cluster) return cluster;
    setup["cluster"] = std::move(*cluster);
  }
  if (joins_cluster(setup)) return setup;
  return ask_setup(ask, daemon, found, call.dir, std::move(setup));
}

outcome<void> by_questions(const server& daemon, const invocation& call) {
  auto found = look_around(daemon);
  if (!found) return tl::unexpected{found.error()};
  questions ask{std::cin, std::cout};
  auto setup = ask_all(ask, daemon, *found, call);
  if (!setup) return tl::unexpected{setup.error()};
  auto print = ask.yes_no("Would you like a YAML \"init\" preseed to be printed?", false);
  if (!print) return tl::unexpected{print.error()};
  if (*print) std::cout << to_yaml(*setup);
  return apply_setup(daemon, *setup, say);
}

outcome<pool_wish> pool_of(const invocation& call) {
  pool_wish wish;
  wish.driver = call.text("--storage-backend");
  wish.source = call.text("--storage-create-device");
  auto size_gib = call.number("--storage-create-loop", 0);
  if (!size_gib || *size_gib < 0) return fail(fault::invalid, "--storage-create-loop must be a number of GiB");
  if (*size_gib > 0) wish.size = std::to_string(*size_gib) + "GiB";
  if (!wish.size.empty() && !wish.source.empty())
    return fail(fault::invalid, "Specify only one of --storage-create-loop and --storage-create-device");
  if (wish.driver == "dir" && !(wish.size + wish.source).empty())
    return fail(fault::invalid, "A dir pool takes no loop file or device");
  // As in `lxd init`, --storage-pool names existing storage unless a loop file or a device is given.
  const auto& pool = call.text("--storage-pool");
  auto* driver = describe_driver(wish.driver);
  bool is_source =
      wish.size.empty() && wish.source.empty() && driver && (driver->source_is_name || pool.starts_with('/'));
  if (!pool.empty()) (is_source ? wish.source : wish.name) = pool;
  return wish;
}

/// The server configuration that --network-address and --network-port ask for.
outcome<json> config_of_flags(const invocation& call) {
  const auto& address = call.text("--network-address");
  if (address.empty() && !call.text("--network-port").empty())
    return call.misuse("--network-port needs --network-address");
  if (address.empty()) return json::object();
  auto port = call.number("--network-port", 8443);
  if (!port || *port < 1 || *port > 65535) return fail(fault::invalid, "--network-port must be between 1 and 65535");
  return json{{"core.https_address", listen_address(address, std::to_string(*port))}};
}

/// A btrfs pool if the server and this host can make one; if nobody insisted on btrfs, else a dir pool.
outcome<void> make_pool(const server& daemon, const surroundings& found, pool_wish wish, bool minimal) {
  bool free_choice = wish.driver.empty() && wish.size.empty() && wish.source.empty();
  if (wish.driver.empty())
    wish.driver = (free_choice && (minimal || !found.drivers.contains("btrfs"))) ? "dir" : "btrfs";
  auto made = apply_setup(daemon, {{"storage_pools", {pool_entry(wish)}}}, say);
  if (made || !free_choice || wish.driver == "dir") return made;
  if (made.error().code == fault::already_exists) return made; // a pool that waits for its recovery
  say("Using a dir pool, because btrfs does not work here: " + made.error().message);
  wish.driver = "dir";
  return apply_setup(daemon, {{"storage_pools", {pool_entry(wish)}}}, say);
}

outcome<void> without_questions(const server& daemon, const invocation& call, const json& config) {
  auto found = look_around(daemon);
  if (!found) return tl::unexpected{found.error()};
  auto wish = pool_of(call);
  if (!wish) return tl::unexpected{wish.error()};
  if (!config.empty()) TRY(apply_setup(daemon, {{"config", config}}, say));
  if (!found->pool.empty() && !found->bridge.empty() && found->profile_has_root && found->profile_has_nic) {
    say("Already set up: storage pool " + found->pool + ", network " + found->bridge + " and the default profile");
    return {};
  }
  auto pool = found->pool.empty() ? wish->name : found->pool;
  if (found->pool.empty())
    if (auto done = make_pool(daemon, *found, *wish, call.flag("--minimal")); !done) return done;
  json setup = json::object();
  auto bridge = found->bridge.empty() ? found->free_bridge_name : found->bridge;
  if (found->bridge.empty()) setup["networks"] = json::array({network_entry({.name = bridge})});
  setup["profiles"] = json::array({profile_entry(*found, pool, bridge)});
  return apply_setup(daemon, setup, say);
}

} // namespace

outcome<void> run_init(const invocation& call) {
  auto chosen = std::count_if(std::begin(modes), std::end(modes), [&](const char* mode) { return call.flag(mode); });
  if (chosen > 1) return fail(fault::invalid, "Specify only one of --auto, --minimal, --preseed and --dump");
  if (chosen > 0 && call.flag("--cluster"))
    return call.misuse("--cluster is interactive; in scripts, use a preseed or `troupe cluster enable`");
  bool automatic = call.flag("--auto") || call.flag("--minimal");
  auto config = TRY(config_of_flags(call));
  if (!automatic && !config.empty()) return call.misuse("--network-address needs --auto or --minimal");
  server daemon{call.dir};
  if (call.flag("--preseed")) return from_stdin(daemon);
  if (automatic) return without_questions(daemon, call, config);
  if (!call.flag("--dump")) return by_questions(daemon, call);
  auto setup = dump_setup(daemon);
  if (!setup) return tl::unexpected{setup.error()};
  std::cout << to_yaml(*setup);
  return {};
}

} // namespace troupe
