#pragma once

#include "backends/cloud/cloud_model.hpp"

#include <optional>

// Pure functions that decide where the cloud's services run. A control member runs a Ceph monitor, manager and metadata
// server, both OVN databases, and ovn-northd.
namespace troupe::cloud {

inline constexpr size_t control_members_wanted = 3;

enum class presence : uint8_t {
  available,
  away,    // offline for a short time, or in maintenance: it keeps its role, and gets none
  lost,    // offline for longer than cloud.replace_after
  leaving, // it still runs
  gone,    // it is no member any more
};

struct control_facts {
  uint32_t id = 0;
  std::string domain;
  control_role role = control_role::none;
  presence is = presence::available;
};

struct control_change {
  uint32_t id = 0;
  control_role role = control_role::none; // joining or retiring
  bool operator==(const control_change&) const = default;
};

/// The first control members of a new cloud.
std::vector<uint32_t> choose_founders(std::vector<control_facts> members);
/// The next change towards three control members in as many failure domains as possible. None while another change is
/// under way. A member that runs is replaced by adding first, and a dead one by removing first.
std::optional<control_change> next_control_change(const std::vector<control_facts>& members);

struct storage_host {
  std::string domain;
  size_t disks = 0;
};
struct ceph_layout {
  std::string type; // of the CRUSH buckets that the copies are spread over: rack, host or osd
  uint32_t replicas = 0;
  bool operator==(const ceph_layout&) const = default;
};
/// The best layout for these hosts. With `now`, the loss of hosts does not weaken it.
ceph_layout layout_for(const std::vector<storage_host>& hosts, const std::optional<ceph_layout>& now);
/// Whether these hosts have a place for every copy.
bool holds_all_copies(const std::vector<storage_host>& hosts, const ceph_layout& layout);

} // namespace troupe::cloud
