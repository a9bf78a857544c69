#include "gateway/cluster/entering.hpp"

#include "actors/cluster/follower.hpp"
#include "actors/cluster/member_change.hpp"
#include "actors/cluster/members.hpp"
#include "actors/cluster/membership.hpp"
#include "actors/config/server_keys.hpp"
#include "actors/daemon/server.hpp"
#include "actors/images/instance_image.hpp"
#include "actors/operations/helper_steps.hpp"
#include "gateway/cluster/cluster_door.hpp"
#include "gateway/trust/door.hpp"
#include "gateway/trust/join_secret.hpp"
#include "gateway/trust/server_certificate.hpp"
#include "gateway/trust/tls_listeners.hpp"
#include "messages/json.hpp"
#include "messages/json_read.hpp"
#include "messages/release.hpp"

#include <nlohmann/json.hpp>

namespace troupe {
namespace {

constexpr std::chrono::minutes join_patience{2};

// `lxd init` puts the token where the password was.
outcome<void> read_join_token(cluster_entry& into, schema::ClusterPut::Reader put) {
  auto given = text(put.getClusterToken().size() > 0 ? put.getClusterToken() : put.getClusterPassword());
  if (given.empty()) return {};
  auto token = message_from<schema::ClusterJoinToken>(token_fields(given));
  bool is_token =
      token && token->read([](auto t) { return t.getServerName().size() > 0 && t.getAddresses().size() > 0; });
  if (!is_token && put.getClusterToken().size() == 0 && !into.members.empty()) {
    into.secret = given; // the trust password
    return {};
  }
  if (!is_token)
    return fail(fault::invalid, "Invalid join token; create one with \"troupe cluster add NAME\" on a member");
  token->read([&](schema::ClusterJoinToken::Reader t) {
    if (into.name.empty()) into.name = text(t.getServerName());
    for (auto address : t.getAddresses()) into.members.push_back(text(address));
    into.fingerprint = text(t.getFingerprint());
    into.secret = text(t.getSecret());
  });
  return {};
}

outcome<void> listen_as_member(const services& with, const std::shared_ptr<const header>& head,
                               const std::string& address) {
  config_map config{{"cluster.https_address", address}};
  if (server_text(with.db.read(), "core.https_address").empty()) config.emplace("core.https_address", address);
  return run_operation_and_wait(with, role::server, change_server_config{head, std::move(config), true});
}

pair_record record_of(const key_pair& pair) {
  return pair_record::make([&](schema::KeyPair::Builder p) {
    p.setCertificate(pair.certificate);
    p.setKey(pair.key);
  });
}

message<schema::JoinRequest> introduction_of(const cluster_entry& entry, const key_pair& own) {
  return message<schema::JoinRequest>::make([&](schema::JoinRequest::Builder r) {
    r.setSecret(entry.secret);
    r.setName(entry.name);
    r.setAddress(entry.address);
    r.setFingerprint(parse_certificate(own.certificate)->fingerprint);
    r.setArchitecture(host_architecture());
    r.setVersion(release_version());
    r.setFormat(own_format());
    entry.request.read([&](auto put) { r.setMemberConfig(put.getMemberConfig()); });
  });
}

outcome<message<schema::JoinAnswer>> ask_to_join(const services& with, const cluster_entry& entry,
                                                 const key_pair& server, const message<schema::JoinRequest>& request) {
  auto as = tls_identity::make_client(server.certificate, server.key);
  outcome<std::string> got;
  for (auto& address : entry.members) {
    auto result = std::make_shared<std::promise<outcome<std::string>>>();
    cluster_door::of(with)->call_by_rest(member_way{{}, address, entry.fingerprint, as},
                                         {"POST", "/internal/cluster/join", to_json(request)},
                                         [result](outcome<std::string> json) { result->set_value(std::move(json)); });
    got = result->get_future().get();
    if (got || got.error().code != fault::unavailable) break;
  }
  return got.and_then(parse_json_text).and_then(message_from<schema::JoinAnswer>);
}

outcome<void> await_catching_up(const services& with, const cluster_entry& entry) try {
  auto result = std::make_shared<std::promise<outcome<void>>>();
  auto coming = result->get_future();
  ask_through<void>(
      role::rest_door, with, role::follower,
      [result = std::move(result)](const outcome<void>& done) { result->set_value(done); }, catch_up{});
  if (coming.wait_for(join_patience) != std::future_status::ready)
    return fail(fault::unavailable,
                "The cluster has not reached this server at " + entry.address +
                    ". It joins as soon as that works; to cancel, run \"troupe cluster remove --force " + entry.name +
                    "\" on a member");
  return coming.get().map_error([](const error& why) {
    return error{why.code, "The server has joined, but lacks " + why.message};
  });
} catch (const std::future_error&) {
  return fail(fault::cancelled, "The server is stopping");
}

} // namespace

outcome<cluster_entry> read_entry(const services& with, const message<schema::ClusterPut>& request) {
  auto records = with.db.read();
  if (is_clustered(records)) return fail(fault::wrong_state, "This server is already part of a cluster");
  return request.read([&](schema::ClusterPut::Reader put) -> outcome<cluster_entry> {
    cluster_entry out{request, text(put.getServerName()), text(put.getServerAddress())};
    if (put.getClusterAddress().size() > 0) out.members.push_back(text(put.getClusterAddress()));
    if (auto shown = parse_certificate(view(put.getClusterCertificate()))) out.fingerprint = shown->fingerprint;
    for (auto key : {"cluster.https_address", "core.https_address"})
      if (out.address.empty()) out.address = server_text(records, key);
    auto address = read_join_token(out, put).and_then([&] { return check_member_name(out.name); }).and_then([&] {
      return member_address(out.address);
    });
    if (!address) return tl::unexpected{address.error()};
    out.address = std::move(*address);
    if (out.members.empty() && put.getWitness())
      return fail(fault::invalid, "The first member of a cluster cannot be a witness");
    if (out.members.empty()) return out;
    if (out.fingerprint.empty())
      return fail(fault::invalid, "Joining a cluster needs a join token, or its certificate and trust password");
    return check_may_join(records, put.getWitness()).map([&] { return out; });
  });
}

outcome<void> enter_cluster(services& with, tls_listeners& listeners, const std::shared_ptr<const header>& head,
                            const cluster_entry& entry) {
  static std::mutex one_at_a_time;
  std::unique_lock entering{one_at_a_time, std::try_to_lock};
  if (!entering || is_clustered(with.db.read())) return fail(fault::busy, "This server is already joining a cluster");
  auto server = listen_as_member(with, head, entry.address).and_then([&] {
    return load_or_make_server_certificate(with.dir.path, with.server_name);
  });
  auto own = server ? make_member_certificate() : server;
  if (!own) return tl::unexpected{own.error()};
  auto request = introduction_of(entry, *own);
  change_plan plan = [=](const snapshot& records) {
    return request.read([&](auto r) { return founding_batch(records, *head, r, record_of(*own), record_of(*server)); });
  };
  if (!entry.members.empty()) {
    auto welcome = ask_to_join(with, entry, *server, request);
    if (!welcome) return tl::unexpected{welcome.error()};
    plan = [=](const snapshot& records) {
      bool as_witness = entry.request.read([](auto put) { return put.getWitness(); });
      return welcome->read([&](auto w) { return joining_batch(records, w, record_of(*own), as_witness); });
    };
  }
  if (auto done = read_answer<void>(ask_and_wait(with.system, with.find(role::members), change_members{plan})); !done)
    return done;
  listeners.apply();
  auto done = await_catching_up(with, entry);
  listeners.apply(); // with the cluster's certificate
  return done;
}

outcome<void> found_cluster(services& with, tls_listeners& listeners, const std::shared_ptr<const header>& head,
                            const std::string& name, const std::string& address) {
  auto request = message<schema::ClusterPut>::make([&](schema::ClusterPut::Builder put) {
    put.setServerName(name);
    put.setServerAddress(address);
  });
  return read_entry(with, request).and_then([&](auto&& entry) { return enter_cluster(with, listeners, head, entry); });
}

} // namespace troupe
