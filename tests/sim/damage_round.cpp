#include "tests/sim/damage_round.hpp"

#include "actors/cloud/cloud_records.hpp"
#include "backends/cloud/components.hpp"
#include "backends/cloud/host_disks.hpp"
#include "messages/release.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"
#include "tests/sim/ceph.hpp"
#include "tests/sim/client.hpp"
#include "tests/sim/daemon.hpp"
#include "tests/sim/setup.hpp"

#include <fstream>

namespace troupe::sim {
namespace {

constexpr const char* day_two_commands[] = {"add",
                                            "remove m2",
                                            "disk add m1 DISK",
                                            "disk remove m1 FIRST",
                                            "disk replace m1 FIRST DISK",
                                            "maintenance enter m2",
                                            "maintenance exit m2",
                                            "upgrade",
                                            "reboot",
                                            "shutdown",
                                            "start",
                                            "recover",
                                            "pool",
                                            "service add cephfs"};

host& operators_host() { return *hosts().front(); }

host& host_named(std::string_view name) {
  return name == "MEMBER" ? operators_host() : **std::ranges::find(hosts(), name, &host::name);
}

std::string disk_meant_by(std::string_view word, const host& on) {
  if (word != "DISK") return word == "FIRST" ? disks_of(on).front() : std::string{word};
  return insert_disk(on);
}

/// What the client sends for `troupe cloud COMMAND`.
rest_call cloud_request(std::string_view command) {
  auto words = split(command, ' ');
  bool force = std::erase(words, "--force") > 0;
  json body{{"action", words[0]}, {"force", force}};
  if (words[0] == "pool") body = {{"action", "set-pool"}, {"pool", "more"}};
  if (words[0] == "service") body = {{"action", "add-service"}, {"service", words[2]}};
  if (words[0] == "maintenance") body = {{"action", std::string{words[1]} + "-maintenance"}, {"member", words[2]}};
  if (words[0] == "remove") {
    body["member"] = words[1];
    allow_erasure(host_named(words[1]), {}, force);
  }
  if (words[0] == "disk") {
    const auto& on = host_named(words[2]);
    body.update(
        {{"action", std::string{words[1]} + (words[1] == "replace" ? "-disk" : "-disks")}, {"member", on.name}});
    for (auto word : std::span{words}.subspan(3, words[1] == "replace" ? 2 : 1))
      body["disks"].push_back({{"path", disk_meant_by(word, on)}});
    if (words[1] != "add") allow_erasure(on, body["disks"][0]["path"], force);
  }
  return {"POST", "/1.0/cloud", body};
}

outcome<json> add_new_host() {
  auto& added = *hosts().emplace_back(new host{static_cast<uint32_t>(hosts().size() + 1)});
  auto disk = disks_of(added).front(), address = address_of_host(added);
  cloud::inventory has{.name = added.name,
                       .version = release_version(),
                       .components = cloud::list_components(false),
                       .disks = {{.path = disk, .identity = disk}},
                       .interfaces = {{.addresses = {address.substr(0, address.find(':')) + "/8"}}}};
  cloud::change_request request{"add", {{{.name = added.name, .address = address, .ceph_disks = {{disk}}}}}, {has}};
  auto begun = call(operators_host(), {"POST", "/1.0/cloud", cloud::json_of(request)});
  if (!begun.is_success()) {
    hosts().pop_back();
    return fail(fault::invalid, begun.error);
  }
  start_daemon(added);
  must_call(added, join_request(operators_host(), added).value());
  auto ended = await_end(operators_host(), begun.metadata.at("id"));
  return ended.at("status_code") == 200 ? outcome<json>{ended} : fail(fault::invalid, ended.at("err"));
}

outcome<json> run_typed(std::string_view command) {
  note("troupe " + std::string{command});
  if (command.starts_with("cloud add")) return add_new_host();
  if (command.starts_with("cloud ")) return call_to_end(operators_host(), cloud_request(command.substr(6)));
  require(command == "cluster recover", "There is no model of troupe " + std::string{command});
  rest_call recovery{"POST", "/internal/cluster/recover", json::object()};
  auto lost = must_call(operators_host(), recovery)["lost"];
  recovery.body = {{"confirm", true}, {"lost", lost}};
  must_call(operators_host(), recovery);
  return run_typed("cloud recover");
}

/// Runs the commands that an error names until one succeeds. Those that an earlier error has named come last.
void follow_advice(const std::string& message, std::multiset<std::string, std::less<>>& followed) {
  auto parts = split(message, '"');
  std::ranges::stable_sort(parts, {}, [&](auto part) { return followed.count(part); });
  for (auto part : parts) {
    if (!part.starts_with("troupe ")) continue;
    followed.emplace(part);
    auto done = run_typed(part.substr(7));
    if (done) return wait_for(10s); // Ceph copies the data
    note("refused: " + done.error().message);
  }
  require(false, "A dead end: " + message);
}

void kill_disk() {
  auto& on = *hosts()[random_below(3)];
  auto disk = disks_of(on).front();
  on.cut_power();
  lose_copy(read_whole_file(disk).value(), true);
  std::ofstream emptied{disk, std::ios::trunc};
  start_daemon(on);
}

void kill_member() { hosts()[2]->cut_power(); }

void kill_majority() {
  for (auto* one : std::span{hosts()}.subspan(1)) one->cut_power();
}

void interrupt_command() {
  auto command = any_of<std::string>(
      {"disk replace m3 FIRST DISK", "maintenance enter m3", "upgrade", "shutdown", "reboot", "service add cephfs"});
  auto begun = call(operators_host(), cloud_request(command));
  if (!begun.is_success()) return; // the cloud is shut down, or in maintenance
  wait_for(random_time(one_in(2) ? 1s : 8s));
  call(operators_host(), {"DELETE", "/1.0/operations/" + begun.metadata.value("id", "")});
  await_end(operators_host(), begun.metadata.at("id"));
  wait_for(30s); // for a host that reboots
}

constexpr std::pair<const char*, void (*)()> cloud_damages[] = {{"dead-disk", kill_disk},
                                                                {"dead-member", kill_member},
                                                                {"full-ceph", fill_ceph},
                                                                {"lost-quorum", kill_majority},
                                                                {"interrupted", interrupt_command}};

} // namespace

std::string run_damage_round(uint64_t seed) {
  constexpr int repairs_max = 8;
  auto [damage, inflict] = cloud_damages[seed % std::size(cloud_damages)];
  std::string command = day_two_commands[seed / std::size(cloud_damages) % std::size(day_two_commands)];
  chosen_scenario() = {one_in(2) ? scenario::fourth_host::none : scenario::fourth_host::leaves, true};
  form_cluster();
  if (command == "start" || command == "maintenance exit m2")
    must_call(operators_host(), cloud_request(command == "start" ? "shutdown" : "maintenance enter m2"));
  inflict();
  wait_for(25s);
  std::multiset<std::string, std::less<>> followed;
  for (int repairs = 0;; ++repairs) {
    auto done = run_typed("cloud " + command);
    // A repair or the interrupted command may have done its work.
    if (done || (repairs > 0 && done.error().code == fault::not_found) || done.error().code == fault::already_exists)
      break;
    note("refused: " + done.error().message);
    require(repairs < repairs_max, "The repairs do not help: " + done.error().message);
    follow_advice(done.error().message, followed);
  }
  require(has_data(), "Lost data: Ceph has no copy left");
  return std::string{" "} + damage + (followed.empty() ? ":at-once" : ":after-repairs");
}

} // namespace troupe::sim
