#include "tests/sim/setup.hpp"

#include "actors/cluster/follower.hpp"
#include "actors/cluster/invitations.hpp"
#include "actors/cluster/members.hpp"
#include "actors/cluster/membership.hpp"
#include "actors/cluster/news_messages.hpp"
#include "actors/daemon/server.hpp"
#include "actors/images/instance_image.hpp"
#include "actors/operations/helper_steps.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/records/leases.hpp"
#include "actors/records/member_parts.hpp"
#include "actors/records/records.hpp"
#include "messages/release.hpp"
#include "persist/origins.hpp"
#include "tests/sim/client.hpp"

#include <filesystem>

namespace troupe::sim {
namespace {

void must_succeed(host& at, role whom, const letter& request) {
  auto reply = ask_at(at, whom, request).value();
  auto* begun = reply.what.get<operation_record>();
  auto done = begun ? outcome_of(await_end(at, id_of(*begun))) : read_answer<void>(reply);
  require(done.has_value(), "The setup fails: " + (done ? "" : done.error().message));
}

void must_commit(host& at, const change_plan& plan) { must_succeed(at, role::members, change_members{plan}); }

// Requests for transfers carry it. A new certificate would differ in each run.
pair_record cluster_pair() {
  return pair_record::make([](auto pair) {
    pair.setCertificate(R"(-----BEGIN CERTIFICATE-----
MIIBvzCCAUSgAwIBAgIUGREHLRq7zl/rOajUC/cFXgBopXcwCgYIKoZIzj0EAwIw
FTETMBEGA1UEAwwKc2ltdWxhdGlvbjAgFw0yNzAxMDExNjEwMzFaGA8yMTI2MTIw
ODE2MTAzMVowFTETMBEGA1UEAwwKc2ltdWxhdGlvbjB2MBAGByqGSM49AgEGBSuB
BAAiA2IABBPaM4tanDBK54IZAA9XB/1Fc0w8LWsRjitvRnlM38FZNSUie1pQFcM2
F1W1AUfQpJqxr2UMJEQmPqKa9gq5LSWZibUwEIj9goiguk/pc1J0pKLA4+CmLhFG
5jmTTiSuOaNTMFEwHQYDVR0OBBYEFKQEbf4F0fcEnxfCH1IuTSXO75AIMB8GA1Ud
IwQYMBaAFKQEbf4F0fcEnxfCH1IuTSXO75AIMA8GA1UdEwEB/wQFMAMBAf8wCgYI
KoZIzj0EAwIDaQAwZgIxAInK0xGd0sNd6LNwL73XHIRi+QC/3vy2IxhdvDIOD0EY
T1mipd6424MAHgd0DjwW3QIxAOYW7cmr/axjUBYVFxjpcFr1rvZ1JoTiAX+NDf/0
lIi173YEpuoP3I6zUaJsmf7XbA==
-----END CERTIFICATE-----
)");
  });
}

// As gateway/cluster/entering.cpp.
void enter_cluster(host& newcomer) {
  auto& first = *hosts().front();
  auto request = command<schema::JoinRequest>{[&](schema::JoinRequest::Builder server) {
    server.setName(newcomer.name);
    server.setAddress("127.0.0." + std::to_string(newcomer.id) + ":8443");
    server.setFingerprint(newcomer.name);
    server.setArchitecture(host_architecture());
    server.setVersion(release_version());
    server.setFormat(own_format());
  }};
  if (&newcomer == &first)
    return must_commit(first, [&](auto& records) { return founding_batch(records, {}, *request, {}, cluster_pair()); });
  must_commit(first, [&](auto& records) { return plan_password_invitation(records, newcomer.name, newcomer.name); });
  must_commit(first, [&](auto& records) { return plan_admission(records, {}, *request, newcomer.name); });
  auto welcome = command<schema::JoinAnswer>{[&](schema::JoinAnswer::Builder to) {
    auto events = counted_events(records_of(first));
    to.setId(newcomer.id);
    known_peers(*first.running->with).read([&](auto peers) { to.setPeers(peers); });
    fill(to.initEvents(count(events)), events);
  }};
  must_commit(newcomer, [&](auto& records) { return joining_batch(records, *welcome, {}, false); });
  must_succeed(newcomer, role::follower, catch_up{});
}

void create_pool(const std::string& name, const config_map& of_members, const config_map& common) {
  for (auto* each : hosts())
    must_commit(*each, [&](auto& records) { return plan_part(records, {table::pools, name}, "dir", of_members); });
  auto post = message<schema::PoolsPost>::make([&](schema::PoolsPost::Builder pool) {
    pool.setName(name);
    pool.setDriver("dir");
    fill(pool.initConfig(count(common)), common);
  });
  must_succeed(*hosts().back(), role::pools, envelope<schema::PoolsPost>{post, internal_header()});
}

} // namespace

void form_cluster(uint32_t size) {
  for (uint32_t id = 1; id <= size; ++id) {
    auto& added = *hosts().emplace_back(new host{id});
    start_daemon(added);
    enter_cluster(added);
  }
  std::filesystem::create_directory(root_directory + "/shared");
  create_pool(local_pool, {}, {});
  create_pool(shared_pool, {{"source", root_directory + "/shared"}}, {{"dir.shared", "true"}});
  config_map config{{"cluster.offline_threshold", "10"}, {"cluster.healing_threshold", "10"}};
  must_succeed(*hosts().front(), role::server, change_server_config{internal_header(), config, true});
  auto have_leases = [&] { return keys_of(records_of(*hosts().front()), table::leases).size() == size; };
  require(wait_until(have_leases, 30s), "The setup fails: the members get no leases");
}

} // namespace troupe::sim
