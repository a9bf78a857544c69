#pragma once

#include "actors/messaging/services.hpp"
#include "net/network_setup.hpp"

namespace troupe {

// What REST and the bus show of ACLs and load balancers beyond their records. All functions block.

/// Which rules decide the packet on this member. Rules of ACLs that `who` may not view are left empty.
outcome<message<schema::NetworkAclDecision>> explain_packet(const services& with, const principal& who,
                                                            const network_id& network,
                                                            schema::NetworkPacket::Reader first);

/// The newest hits of the ACL's logged rules on all members, oldest first. A client that only inherits the ACL gets
/// those of the networks on which it may view every instance.
outcome<std::vector<message<schema::NetworkAclLogEntry>>> acl_log(const services& with, const principal& who,
                                                                  const std::string& project, const std::string& acl);

outcome<message<schema::NetworkLoadBalancerState>> load_balancer_state(const services& with, const network_id& network,
                                                                       const std::string& address);

} // namespace troupe
