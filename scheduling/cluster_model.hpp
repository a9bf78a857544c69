#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

namespace troupe {

/// What the limits of instances claim of a member, whether the instances run or not.
struct reservation {
  int64_t memory = 0;         // bytes
  int64_t memory_percent = 0; // of the host's
  int64_t cpus = 0;
  std::map<std::string, int64_t, std::less<>> disks = {}; // sizes of root disks, by pool

  /// `times` is 1 or -1.
  void add(const reservation& other, int times = 1);
  int64_t memory_on(int64_t host_memory) const { return memory + host_memory / 100 * memory_percent; }
  int64_t disk_on(std::string_view pool) const;
  bool operator==(const reservation&) const = default;
};

struct measured_amount {
  int64_t total = 0, used = 0; // a total of 0: unknown
};

/// What a member has measured of its host.
struct host_load {
  measured_amount memory;                                         // bytes
  measured_amount cpu;                                            // thousandths of a CPU
  std::map<std::string, measured_amount, std::less<>> pools = {}; // bytes; only pools that are not shared
  std::string cpu_features = {};                                  // sorted, and separated by spaces
  std::vector<std::string> devices = {};                          // "kvm", "gpu 10de:20b0"

  bool is_known() const { return memory.total > 0 && cpu.total > 0; }
};

struct member_model {
  uint32_t id = 0;
  std::string name;
  std::vector<std::string> groups = {};
  bool is_available = true; // it is online, and is not evacuated, joining, leaving or a witness
  bool is_restoring = false;
  size_t instances = 0;
  reservation reserved = {};
  host_load load = {};
  std::string domain = {};    // its failure domain; empty: it has none
  int64_t service_memory = 0; // for the OSDs of a cloud

  /// A small host keeps half of its memory for instances.
  int64_t instance_memory() const { return load.memory.total - std::min(service_memory, load.memory.total / 2); }
};

/// A placement group.
struct group_model {
  std::string name;
  bool is_spread = true; // false: compact
  bool is_strict = true;
  std::map<uint32_t, uint32_t> instances = {}; // how many each member has; no entry is 0
  bool by_domain = false;                      // the members of a failure domain count as one

  /// `change` is 1 or -1.
  void count(uint32_t member, int change);
};

struct instance_model {
  uint32_t member = 0; // 0: it is new. Otherwise that member and its group count it
  reservation needs = {};
  std::string pool = {};                 // of its root disk
  std::string group = {};                // a key of cluster_model::groups, or empty
  std::vector<std::string> members = {}; // the entries of placement.members: NAME or @GROUP, after "!" to exclude
  bool has_strict_members = true;
  std::vector<std::string> devices = {}; // as in host_load; "?" matches any character
  bool moves_live = false;
  int64_t memory_used = 0, cpu_used = 0; // as in host_load; 0: not measured
};

/// The cluster's settings. A ratio of 0 sets no limit.
struct placement_policy {
  double memory_ratio = 0, cpu_ratio = 0, disk_ratio = 0;
  bool has_failover_reserve = false;
};

struct cluster_model {
  placement_policy policy;
  std::vector<member_model> members; // ordered by id
  std::map<std::string, group_model, std::less<>> groups;

  /// nullptr if there is none.
  const member_model* member(uint32_t id) const;
  member_model* member(uint32_t id);
  const group_model* group_of(const instance_model& instance) const;

  /// Notes that the instance will be on that member. Its old member keeps the resources, because the move may not
  /// have ended when the next one starts.
  void expect(const instance_model& instance, uint32_t on);
};

} // namespace troupe
