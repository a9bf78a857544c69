#pragma once

#include "backends/cloud/cloud_model.hpp"

// Pure functions that compare what is asked of servers with what they have.
namespace troupe::cloud {

/// What a plan tells the user. A request with problems is refused.
struct findings {
  names notes = {}, problems = {};
};

struct known_server {
  server_setup asked; // with its member address
  inventory has;
  bool is_member = false;
};

/// Fills in what a new cloud is made of, from `spec.setup` and its servers.
void design_cloud(cloud_spec& spec, const std::vector<known_server>& servers, findings& into);

/// The assignments of new servers, without ids. `reference`: the inventory of a server that the versions must match.
/// `is_new`: these are the first servers, and whether the cloud has Ceph and a local pool follows from their disks.
assignments plan_servers(cloud_spec& spec, const cloud_setup& asked, const std::vector<known_server>& servers,
                         const inventory& reference, bool is_new, findings& into);

/// Gives the spec the service and the settings of an "add-service".
void add_service(cloud_spec& spec, const change_request& asked);
/// The disks and interfaces of the members for that service. `spec` has it already.
assignments plan_service_on(cloud_spec& spec, const change_request& asked, std::vector<known_server> servers,
                            findings& into);

/// As MicroCloud does, chooses a free interface for the servers that name none although the uplink has a gateway.
void choose_uplinks(const network_setup& network, std::vector<known_server>& servers, findings& into);

/// A disk that the user has named, with a new UUID.
assigned_disk plan_disk(const inventory& has, const disk_choice& asked, const std::string& use, findings& into);

} // namespace troupe::cloud
