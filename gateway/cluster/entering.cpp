#include "gateway/cluster/entering.hpp"

#include "actors/cluster/job_requests.hpp"
#include "actors/cluster/member_change.hpp"
#include "actors/cluster/members.hpp"
#include "actors/cluster/membership.hpp"
#include "actors/config/server_keys.hpp"
#include "actors/daemon/server.hpp"
#include "actors/images/instance_image.hpp"
#include "gateway/cluster/cluster_door.hpp"
#include "gateway/trust/join_secret.hpp"
#include "gateway/trust/server_certificate.hpp"
#include "gateway/trust/tls_listeners.hpp"
#include "messages/json.hpp"
#include "messages/json_read.hpp"
#include "messages/release.hpp"
#include "messages/try.hpp"

#include <nlohmann/json.hpp>

namespace troupe {
namespace {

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

config_map listen_keys_for(const snapshot& records, const std::string& address) {
  config_map out{{"cluster.https_address", address}};
  if (server_text(records, "core.https_address").empty()) out.emplace("core.https_address", address);
  return out;
}

outcome<void> set_listen_keys(job_context& job, config_map keys) {
  return job.run(role::server, change_server_config{job.head, std::move(keys), true}, on_cancel::finish);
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
    awaited<outcome<std::string>> result;
    cluster_door::of(with)->call_by_rest(member_way{{}, address, entry.fingerprint, as},
                                         {"POST", "/internal/cluster/join", to_json(request)}, result);
    got = result.get();
    if (got || got.error().code != fault::unavailable) break;
  }
  return got.and_then(parse_json_text).and_then(message_from<schema::JoinAnswer>);
}

/// A server that the cluster does not admit gets `former_listen_keys` back.
outcome<void> become_member(job_context& job, const cluster_entry& entry, const config_map& former_listen_keys) {
  auto server =
      TRY(job.blocking([&] { return load_or_make_server_certificate(job.with.dir.path, job.with.server_name); }));
  auto own = TRY(job.blocking(make_member_certificate));
  auto request = introduction_of(entry, own);
  change_plan plan = [=, head = job.head](const snapshot& records) {
    return request.read([&](auto r) { return founding_batch(records, *head, r, record_of(own), record_of(server)); });
  };
  if (!entry.members.empty()) {
    auto welcome = TRY(ask_to_join(job.with, entry, server, request).map_error([&](error why) {
      if (auto restored = set_listen_keys(job, former_listen_keys); !restored)
        why.message += "; the server still listens on " + entry.address + ": " + restored.error().message;
      return why;
    }));
    plan = [=](const snapshot& records) {
      bool as_witness = entry.request.read([](auto put) { return put.getWitness(); });
      return welcome.read([&](auto w) { return joining_batch(records, w, record_of(own), as_witness); });
    };
  }
  auto done = job.ask<void>(role::members, letter{change_members{plan}});
  if (done || entry.members.empty()) return done;
  return fail(done.error().code, done.error().message +
                                     ". The cluster has admitted this server; before you try again, " +
                                     "run \"troupe cluster remove " + entry.name + "\" on a member");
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

outcome<void> enter_cluster(job_context& job, tls_listeners& listeners, const cluster_entry& entry) {
  auto door = cluster_door::of(job.with);
  if (is_clustered(job.records()) || door->is_entering.exchange(true))
    return fail(fault::busy, "This server is already joining a cluster");
  std::shared_ptr<void> entering{nullptr, [door](void*) { door->is_entering = false; }};
  auto use_certificates = [&] { return job.blocking([&] { return listeners.apply(), outcome<void>{}; }); };
  job.plan({listen_step, enter_step, catch_up_step});
  auto keys = listen_keys_for(job.records(), entry.address), former = keys;
  for (auto& [key, value] : former) value = server_text(job.records(), key);
  TRY(job.step(listen_step, [&] { return set_listen_keys(job, keys); }));
  TRY(job.step(enter_step, [&] { return become_member(job, entry, former).and_then(use_certificates); }));
  auto done = catch_up_with_cluster(job);
  TRY(use_certificates()); // now also the cluster's
  return done;
}

outcome<void> found_cluster(tls_listeners& listeners, job_context& job, const std::string& name,
                            const std::string& address) {
  auto request = message<schema::ClusterPut>::make([&](schema::ClusterPut::Builder put) {
    put.setServerName(name);
    put.setServerAddress(address);
  });
  return enter_cluster(job, listeners, TRY(read_entry(job.with, request)));
}

} // namespace troupe
