#pragma once

#include "actors/cluster/placement.hpp"
#include "actors/messaging/commit.hpp"
#include "actors/operations/operations.hpp"

namespace troupe {

class tls_listeners;

/// Changes of a cluster that take more than one letter, for REST and the bus alike. `then` runs once, on any thread.
struct cluster_management {
  using done = std::function<void(const outcome<void>&)>;

  role door;
  services& with;
  std::shared_ptr<const header> head;
  std::string target = {}; // the member that the client names

  /// Founds a cluster, or joins one.
  void enter(tls_listeners& listeners, const message<schema::ClusterPut>& request,
             const std::function<void(const outcome<operation_record>&)>& then) const;
  /// Has the MEMBERS actor commit it.
  void change(change_plan plan, const done& then) const;
  void remove_member(const std::string& name, bool force, const done& then) const;
  void update_certificate(schema::ClusterCertificatePut::Reader request, const done& then) const;
  /// Tells this member where the members are now, itself included. It needs no quorum.
  void set_addresses(const config_map& addresses, const done& then) const;
  /// `backup`: the bytes of the file. It is validated first. Blocks for that.
  void restore(std::string_view backup, bool dry_run,
               const std::function<void(const outcome<operation_record>&)>& then) const;
  /// Invites the server with that certificate if `secret` is the trust password. Does nothing for a token's secret.
  void accept_password(const std::string& secret, const std::string& name, const std::string& fingerprint,
                       const done& then) const;

  /// As the leader sees it, which alone hears from all members. If that does not answer, as this member does.
  void health(const std::function<void(const outcome<message<schema::ClusterHealth>>&)>& then) const;

  /// The lists that the online members answer a GET with, as one, in JSON.
  void list_all(const std::string& path, const std::function<void(const outcome<std::string>&)>& then) const;
  /// Waits until they have done what the records say of that URL; or says why one has not.
  void await_followers(const std::string& url, const done& then) const;

  /// Notes the target's own keys for a pool or a network (actors/records/member_parts.hpp), which is pending from then
  /// on.
  void prepare(const record_key& thing, const std::string& type, const config_map& config, const done& then) const;
  /// A PUT or PATCH of the target's keys of one that is pending, or that the target has failed to create. False, and
  /// `then` does not run: the request is for no such pool or network.
  bool correct(const record_key& thing, config_map config, bool patch, const done& then) const;
  /// Forgets them for all members.
  void abandon(const record_key& thing, const done& then) const;

  /// Where an instance would go, and why.
  outcome<message<schema::Placement>> explain_placement(const std::string& project,
                                                        schema::CreateInstance::Reader post) const;
};

} // namespace troupe
