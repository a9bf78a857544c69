#pragma once

#include "actors/networks/host_watch.hpp"
#include "actors/networks/networks.hpp"
#include "actors/networks/repair_loop.hpp"
#include "actors/ovn/ovn.hpp"
#include "actors/ovn/ovsdb_session.hpp"
#include "actors/records/ovn_records.hpp"
#include "net/ovn/vswitch_rows.hpp"

#include <list>

namespace troupe {

// The state of the `ovn` actor, for the files that implement it.

/// Before a comparison that nobody waits for. Our own changes come back as updates, and a burst of them shares one.
inline constexpr std::chrono::milliseconds comparison_pause{200};

using ovn_reply = std::function<void(const outcome<void>&)>;
using when_repaired = std::function<void(const repair_loop::result&)>;

/// A request that waits for OVN. Without anything to wait for, it waits for the connections.
struct ovn_waiter {
  ovn_reply then;
  std::map<network_id, uint64_t> revisions = {}; // that the northbound database must have; 0: no rows at all
  std::string host_name = {}, port = {};         // an interface that this host's Open vSwitch must have
  std::optional<int64_t> nb_cfg = {};            // that ovn-northd must reach, once the revisions are there
  std::chrono::steady_clock::time_point since = std::chrono::steady_clock::now();
};

struct port_request {
  network_id network;
  std::string nic;
  std::optional<ovn_port> wanted = {}; // nullopt: detach
  std::string host_name = {};
  ovn_reply then = {}; // null: nobody waits, and it is repeated until it is committed
};

/// A NIC that exists on this host, or is about to.
struct local_port {
  std::string host_name;
  uint64_t order = 0; // of two with one host name, the newer one counts
};

struct watched_interface {
  host_watch::subscription watch;
  unsigned index = 0;
};

class ovn_acl_log;

struct ovn_data {
  services& with;
  caf::event_based_actor* self;
  attached_ports& attached;
  std::shared_ptr<ovsdb_session> northbound = {}, southbound = {}, vswitch = {};
  std::shared_ptr<repair_loop> writer = {}, upkeep = {}, chassis = {};
  std::shared_ptr<ovn_acl_log> acl_log = {};

  std::string owner = {};
  bool writes = false;      // this member writes the northbound database
  bool has_adopted = false; // the ports of the last daemon's instances
  std::list<ovn_waiter> waiters = {};
  std::chrono::steady_clock::time_point wanted_until = {}; // the connections, by a network that is being created
  bool has_alarm = false;

  std::map<network_id, std::string> gateways = {}; // their host names, as the writer has last seen them

  // port_requests.cpp
  std::vector<port_request> requests = {};
  bool commits = false;
  // northbound_writer.cpp
  std::set<network_id> stale = {};
  std::set<std::string> touched = {}; // the prefixes of rows that have changed in the database
  bool all_stale = true;
  std::map<std::string, std::pair<network_id, size_t>> written = {}; // by prefix, with the digest of the rows
  std::map<network_id, std::string> refused = {};                    // with the reason
  std::set<std::string> suspects = {};                               // for plan_port_upkeep
  // chassis_keeper.cpp
  std::map<std::string, local_port> local_ports = {}; // by the key of the record
  uint64_t local_order = 0;
  std::optional<std::vector<host_uplink>> uplinks = {}; // as they were prepared; nullopt: that is to be done again
  uint64_t uplink_changes = 0;
  vswitch_plan planned = {};
  std::map<std::string, watched_interface> interfaces = {}; // that Open vSwitch should have
  std::set<std::string> replaced = {};                      // of those, since the last plan
  host_watch::interest watched = {};
  host_watch::subscription watch = {};

  std::string chassis_name() const;
};
using ovn_ptr = std::shared_ptr<ovn_data>;

// ovn_actor.cpp

/// Opens and closes the connections, as the records and this member's role demand.
void follow_connections(const ovn_ptr& me);

// ovn_waiters.cpp

void await_ovn(const ovn_ptr& me, ovn_waiter waiter);
/// Answers those that have what they wait for, or have waited too long.
void answer_waiters(const ovn_ptr& me);

// port_requests.cpp

void request_port(const ovn_ptr& me, port_request request);
/// Attaches the NICs of this host's running instances, and detaches all others that the records have here.
void adopt_ports(const ovn_ptr& me);
/// Commits a new revision of the networks, and waits until OVN has it.
void sync_networks(const ovn_ptr& me, const std::vector<network_id>& networks, const ovn_reply& then);

// northbound_writer.cpp

void write_northbound(const ovn_ptr& me, const when_repaired& then);

// chassis_keeper.cpp

/// Updates `local_ports` from that record.
void follow_port(const ovn_ptr& me, const snapshot& records, const std::string& key);
void recheck_uplinks(const ovn_ptr& me);
void keep_chassis(const ovn_ptr& me, const when_repaired& then);

} // namespace troupe
