#pragma once

#include "actors/messaging/services.hpp"

namespace troupe {

/// Follows ovn-controller's log in $OVN_LOGDIR or /var/log/ovn while it exists, and turns the packets that our ACLs
/// have logged into events "network-acl-hit". OVN limits their rate per network.
class ovn_acl_log {
public:
  explicit ovn_acl_log(services& with);
  ~ovn_acl_log();
  ovn_acl_log(const ovn_acl_log&) = delete;
  ovn_acl_log& operator=(const ovn_acl_log&) = delete;

  static std::string path();

private:
  struct reader;
  std::shared_ptr<reader> reader_;
};

} // namespace troupe
