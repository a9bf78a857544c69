#include "cli/base/confirm.hpp"
#include "cli/base/fields.hpp"
#include "cli/base/interrupt.hpp"
#include "cli/cloud/change.hpp"
#include "cli/cloud/cloud_preseed.hpp"
#include "cli/cloud/cloud_questions.hpp"
#include "cli/cloud/gathering.hpp"
#include "cli/cloud/runs.hpp"
#include "cli/cluster/form/passphrase.hpp"
#include "cli/cluster/form/wait.hpp"
#include "cli/cluster/member_address.hpp"
#include "cli/cluster/membership.hpp"
#include "cli/list/text.hpp"
#include "cli/tasks/task.hpp"
#include "cli/text/subnet.hpp"
#include "messages/config_key.hpp"
#include "messages/try.hpp"

#include <iostream>

namespace troupe {

using nlohmann::json;

namespace {

constexpr const char* cloud_selector = "troupe cloud init` or `add";

/// One run of `cloud init` or `cloud add`.
struct setup_run {
  const invocation& call;
  std::string action;
  server daemon;
  json cloud;
  bool is_member = false;
  std::string own_name = {}, own_address = {};
  std::string replaced = {}; // the lost member that is removed before the new servers join

  bool is_init() const { return action == "init"; }
};

outcome<setup_run> begin_setup(const invocation& call, const char* action) {
  server daemon{call.dir};
  auto cloud = TRY(daemon.get("/1.0/cloud"));
  auto name = TRY(member_name(daemon));
  return setup_run{call, action, daemon, cloud, !name.empty(), name};
}

// The first server of the request is the one that creates the cluster.
outcome<void> put_self_first(const setup_run& run, json& servers) {
  auto self =
      std::find_if(servers.begin(), servers.end(), [&](auto& one) { return text_of(one, "name") == run.own_name; });
  if (self == servers.end())
    return fail(fault::invalid, "This server is not among the systems; `troupe cloud add` extends a cloud");
  std::rotate(servers.begin(), self, self + 1);
  std::vector<std::string> peers;
  if (servers.size() > 1 && !text_of(servers[1], "address").empty()) peers.push_back(text_of(servers[1], "address"));
  servers[0]["address"] = TRY(member_address(run.daemon, run.own_address, peers));
  return {};
}

outcome<void> find_replaced(setup_run& run) {
  auto lost = run.is_init() ? "" : run.call.text("--replace");
  auto members = run.cloud.value("members", json::array());
  auto found = std::find_if(members.begin(), members.end(), [&](auto& one) { return text_of(one, "name") == lost; });
  if (!lost.empty() && found == members.end())
    std::cout << "Note: The cloud has no member " << printable(lost) << " to remove\n";
  if (found == members.end()) return {};
  if (!has_word("Offline Removed", text_of(*found, "status")))
    return fail(fault::wrong_state,
                "The member " + lost + " is not offline; add the new server first, and then use `troupe cloud remove`");
  run.replaced = lost;
  return {};
}

outcome<void> run_planned(const setup_run& run, const server_gathering& servers, const json& request,
                          const json& plan) {
  interrupt stop;
  auto job =
      TRY(task::begin({run.daemon, "default"}, stop, "Cloud", "POST", "/1.0/cloud", request, text_of(plan, "digest")));
  for (auto& join : plan["joins"]) {
    auto name = text_of(join, "name");
    if (auto joined = servers.admit(join, stop); !joined)
      return fail(joined.error().code,
                  printable(name + ": " + joined.error().message) + ". The operation waits for it: repeat the command");
    std::cout << printable(name) << " has joined the cluster" << std::endl;
  }
  TRY(job.finish());
  std::cout << "The cloud is ready" << std::endl;
  return {};
}

// Both halves are validated before the first one starts.
outcome<void> replace_member(const setup_run& run, const server_gathering& servers, const json& request, bool asks) {
  json removal{{"action", "remove"}, {"member", run.replaced}, {"force", true}}, trial = request;
  trial["replaces"] = run.replaced;
  trial["keep_disks"] = removal["keep_disks"] = run.call.flag("--keep-disks");
  auto plan = TRY(show_cloud_plan(run.daemon, removal));
  TRY(show_cloud_plan(run.daemon, trial));
  if (run.call.flag("--dry-run")) return {};
  if (asks) TRY(confirm(run.call, "Remove " + run.replaced + " from the cloud, and add the new servers?"));
  {
    interrupt stop;
    TRY(do_task({run.daemon, "default"}, stop, "Cloud", "POST", "/1.0/cloud", removal, text_of(plan, "digest")));
  }
  std::cout << printable(run.replaced) << " is removed" << std::endl;
  return run_planned(run, servers, request, TRY(run.daemon.change("POST", "/1.0/cloud/plan", request)));
}

outcome<void> carry_out(const setup_run& run, server_gathering& servers, json setup, bool asks) {
  if (run.call.flag("--skip-gateway-test")) setup["skip_gateway_test"] = true;
  json request{{"action", run.action}, {"setup", std::move(setup)}};
  TRY(servers.complete(request));
  if (run.is_init() && !run.is_member) TRY(put_self_first(run, request["setup"]["servers"]));
  if (!run.replaced.empty()) return replace_member(run, servers, request, asks);
  auto plan = TRY(show_cloud_plan(run.daemon, request));
  if (run.call.flag("--dry-run") || plan["steps"].empty()) return {};
  if (asks) TRY(confirm(run.call, "Go ahead?"));
  return run_planned(run, servers, request, plan);
}

// ---- with a preseed

bool is_own_address(const std::string& address) {
  auto wanted = subnet::parse(split_address(address, "").host);
  return wanted && std::ranges::any_of(host_addresses(), [&](auto& own) { return wanted->contains(own.ip); });
}

/// Empty: the preseed does not say.
outcome<std::string> address_in_preseed(const cloud_preseed& preseed, const json& system) {
  if (auto given = text_of(system, "address"); !given.empty() || preseed.lookup_subnet.empty()) return given;
  for (auto& own : host_addresses())
    if (subnet::parse(preseed.lookup_subnet)->contains(own.ip)) return own.ip;
  return fail(fault::invalid, "This server has no address in the lookup_subnet " + preseed.lookup_subnet);
}

outcome<void> wait_for_initiator(const setup_run& run, const wait_options& options) {
  auto said = run.is_member
                  ? run.own_name + " is in a cluster already"
                  : TRY(join_when_picked(
                        run.daemon, {{"server_name", run.own_name}, {"server_address", run.own_address}}, options));
  std::cout << printable(said) << std::endl;
  return {};
}

outcome<void> set_up_by_preseed(setup_run run) {
  const char* given = std::getenv("TROUPE_PASSPHRASE");
  auto preseed = TRY(parse_cloud_preseed({std::istreambuf_iterator<char>{std::cin}, {}}, given ? given : ""));
  auto& systems = preseed.setup["servers"];
  if (!run.is_member)
    run.own_name = run.is_init() && run.call.flag("--name") ? run.call.text("--name") : usual_member_name();
  auto own =
      std::find_if(systems.begin(), systems.end(), [&](auto& one) { return is_own_address(text_of(one, "address")); });
  if (own == systems.end())
    own = std::find_if(systems.begin(), systems.end(), [&](auto& one) { return text_of(one, "name") == run.own_name; });
  if (own != systems.end() && !run.is_member) {
    run.own_name = text_of(*own, "name");
    run.own_address = TRY(address_in_preseed(preseed, *own));
  }
  auto key = TRY(key_of_passphrase(preseed.passphrase));
  auto until = std::chrono::steady_clock::now() + preseed.timeout;
  if (preseed.initiator != run.own_name && !is_own_address(preseed.initiator_address)) {
    if (own == systems.end())
      return fail(fault::invalid, "This server, " + run.own_name + ", is neither the initiator nor one of the systems");
    return run.call.flag("--dry-run") ? run.call.misuse("Only the initiator takes --dry-run")
                                      : wait_for_initiator(run, {cloud_selector, cloud_join_port, key, until});
  }
  TRY(find_replaced(run));
  server_gathering servers{run.daemon, run.own_name, key, run.replaced};
  TRY(servers.find(systems, until));
  return carry_out(run, servers, preseed.setup, false);
}

// ---- with questions

outcome<cloud_shape> shape_of(const setup_run& run) {
  cloud_shape out{false, !text_of(run.cloud, "ceph_health").empty()};
  for (auto& pool : TRY(run.daemon.get("/1.0/storage-pools?recursion=1")))
    out.has_local_disks |= text_of(pool, "name") == "local" && has_word("zfs btrfs", text_of(pool, "driver"));
  for (const auto* key : {"ipv4_gateway", "ipv6_gateway"})
    out.has_interfaces |= !run.cloud.value("/setup/network"_json_pointer / key, "").empty();
  for (auto& server : run.cloud.value("/setup/servers"_json_pointer, json::array()))
    out.has_interfaces |= !text_of(server, "uplink").empty();
  return out;
}

outcome<json> ask_setup_of(const setup_run& run, server_gathering& servers) {
  questions ask{std::cin, std::cout};
  auto source = std::bind_front(&server_gathering::inventory, &servers);
  if (!run.is_init()) {
    auto shape = TRY(shape_of(run));
    shape.has_local_disks &= run.call.words.empty(); // a member has created its pools when it joined
    auto names = run.call.words.empty() ? TRY(servers.choose(run.call, false)) : run.call.words;
    return ask_further_servers(ask, std::cout, names, source, shape);
  }
  auto names = run.is_member ? TRY(servers.members()) : std::vector{run.own_name};
  std::ranges::copy(TRY(servers.choose(run.call, true)), std::back_inserter(names));
  return ask_new_cloud(ask, std::cout, names, source);
}

outcome<void> set_up_by_questions(setup_run run) {
  auto state = text_of(run.cloud, "state");
  if (run.is_init() && !run.is_member) {
    run.own_name = run.call.flag("--name") ? run.call.text("--name") : usual_member_name();
    run.own_address = run.call.text("--address");
  }
  if (run.is_init() && state == "ready")
    return fail(fault::already_exists, "There is a cloud already; `troupe cloud add` extends it");
  if (!run.is_init() && !has_word("ready stopped", state))
    return fail(fault::wrong_state, "There is no cloud that is ready; see `troupe cloud status`");
  TRY(find_replaced(run));
  auto passphrase = TRY(make_passphrase());
  if (state == "none" || !run.is_init()) {
    server_gathering servers{run.daemon, run.own_name, passphrase, run.replaced};
    return carry_out(run, servers, TRY(ask_setup_of(run, servers)), true);
  }
  auto setup = run.cloud["setup"];
  if (!run.is_member) {
    run.own_name = setup.value("/servers/0/name"_json_pointer, "");
    run.own_address = setup.value("/servers/0/address"_json_pointer, "");
  }
  std::cout << "Completing the cloud that was started. Run `troupe cloud join` on the servers that have not "
               "joined.\n\nPassphrase: "
            << passphrase << '\n'
            << std::endl;
  server_gathering servers{run.daemon, run.own_name, passphrase};
  TRY(servers.find(setup["servers"], {}));
  return carry_out(run, servers, setup, false);
}

outcome<void> set_up(const invocation& call, const char* action) {
  if (auto expected = call.number("--expect", 0); !expected || *expected < 0)
    return call.misuse("--expect must be 0 or more");
  auto run = TRY(begin_setup(call, action));
  return call.flag("--preseed") ? set_up_by_preseed(run) : set_up_by_questions(run);
}

} // namespace

outcome<void> run_cloud_init(const invocation& call) {
  if (auto problem = check_member_address(call.text("--address")); call.flag("--address") && !problem.empty())
    return call.misuse(problem);
  return call.flag("--undo") ? run_cloud_undo(call) : set_up(call, "init");
}

outcome<void> run_cloud_add(const invocation& call) { return set_up(call, "add"); }

outcome<void> run_cloud_join(const invocation& call) {
  json wish{{"server_name", call.flag("--name") ? call.text("--name") : usual_member_name()},
            {"server_address", call.text("--address")}};
  std::cout << TRY(join_when_picked(server{call.dir}, wish, {cloud_selector, cloud_join_port})) << '\n';
  return {};
}

} // namespace troupe
