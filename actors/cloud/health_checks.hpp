#pragma once

#include "actors/messaging/warnings.hpp"
#include "backends/cloud/disk_smart.hpp"

namespace troupe::cloud {

struct cloud_host;

/// The URL of each of these warnings ends in the code of Ceph's check, "northd", an OSD, or the name of a member.
struct health_check_kind {
  const char* label; // in the metric
  warning_kind warning;
};
inline constexpr health_check_kind ceph_error{"ceph_error", {"Ceph health error", schema::Warning::Severity::HIGH}},
    ceph_warning{"ceph_warning", {"Ceph health warning", schema::Warning::Severity::MODERATE}},
    ovn_stalled{"ovn", {"OVN does not apply changes", schema::Warning::Severity::HIGH}},
    failing_disk{"smart", {"Ceph disk is failing", schema::Warning::Severity::HIGH}},
    no_redundancy{"redundancy", {"Cloud would not survive the loss of a member", schema::Warning::Severity::MODERATE}};
inline constexpr const health_check_kind* health_check_kinds[] = {&ceph_error, &ceph_warning, &ovn_stalled,
                                                                  &failing_disk, &no_redundancy};

/// Turns the health of Ceph and OVN into warnings on the coordinating member. Each member checks its own loss.
class health_checks {
public:
  static constexpr std::chrono::seconds period{30};
  /// One round. Blocks.
  void run(cloud_host& host);

private:
  /// The messages, by their URLs.
  config_map probe_ovn(const cloud_host& host);
  config_map read_smart(cloud_host& host);

  uint64_t rounds_ = 0;
  std::map<std::string, smart_state> smart_;
  int64_t last_probe_ = 0; // the chassis have had a period to apply it
  std::map<std::pair<const health_check_kind*, std::string>, std::string> raised_;
};

} // namespace troupe::cloud
