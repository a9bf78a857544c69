#pragma once

#include "net/ovsdb/server_address.hpp"
#include "persist/store.hpp"

namespace troupe {

/// From the server's keys network.ovn.*. For ssl:, it reads the files in /etc/ovn that replace unset keys.
outcome<ovsdb_endpoint> northbound_endpoint(const snapshot& records);
/// `remote`: external_ids:ovn-remote of this host's Open vSwitch.
outcome<ovsdb_endpoint> southbound_endpoint(const snapshot& records, const std::string& remote);

} // namespace troupe
