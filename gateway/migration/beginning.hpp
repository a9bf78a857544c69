#pragma once

#include "actors/operations/operations.hpp"
#include "gateway/migration/transfers.hpp"
#include "gateway/trust/door_context.hpp"
#include "messages/cluster.capnp.h"
#include "messages/instance.capnp.h"

namespace troupe {

// How migrations begin, whichever door they are asked for at. Their streams are websockets between the two servers.

/// An instance or a custom volume that is wanted by another server.
struct sending {
  std::string project, name;
  std::string snapshot = {}; // empty: the instance itself
  bool live = false, with_snapshots = false, may_change = false;
  std::optional<transfer_link::remote> to = {}; // none: the other server connects to us
  bool may_pause = false;                       // a running instance, if the target reports a move
  std::string pool = {};                        // of a custom volume; `project` is then the one that holds it
  bool stop_late = false;                       // a running container is stopped during the transfer
  principal who = {};                           // must be able to read the custom volumes of a running VM
  std::string view = {};                        // the name of a source_view
};
outcome<sending> sending_of(const header& head, const std::string& name, schema::RenameInstance::Reader post);
outcome<sending> sending_of(const header& head, const std::string& name, const std::string& snapshot,
                            schema::SnapshotPost::Reader post);
outcome<sending> sending_of(const services& with, const header& head, const std::string& pool, const std::string& name,
                            const std::string& snapshot, schema::VolumePost::Reader post);

/// What is sent, and the operation that stands for it; not_found, unsupported.
outcome<outgoing> gather(const services& with, const sending& what);
begin_live operation_of(const services& with, std::shared_ptr<const header> head, const sending& what);

/// An instance or a custom volume that comes here, and whom to connect to for it; none: the other server connects to
/// us.
struct coming {
  bool live = false; // it runs on the way
  std::optional<transfer_link::remote> from = {};
  bool is_upload = false; // of a conversion
};
outcome<coming> sender_of(schema::CreateInstance::Reader post);
outcome<coming> sender_of(schema::VolumesPost::Reader post);

/// An instance that another member of the cluster moves here; with a pool, a custom volume.
struct member_arrival {
  role whom;
  letter request;               // begins the operation
  std::optional<coming> sender; // none: the data is on a shared pool
};
member_arrival arrival_of(const std::shared_ptr<const header>& head, const std::string& pool,
                          schema::InstanceArrival::Reader arrival);

/// The streams' secrets for who connects to us; none if we connect. Only who asked may have them.
using migration_secrets = std::map<std::string, std::string>;
migration_secrets send(door_context& context, const principal& who, const operation_record& operation,
                       const sending& what, const outgoing& out);
/// None either if the operation has its streams already: a repeated request.
migration_secrets receive(door_context& context, const principal& who, const operation_record& operation,
                          const coming& what);

} // namespace troupe
