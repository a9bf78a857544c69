#pragma once

#include "backends/instance/lxc/helper/command_line.hpp"
#include "backends/instance/lxc/helper/entrance.hpp"

#include <array>
#include <cstdint>
#include <linux/filter.h>
#include <optional>

namespace troupe::lxc {

/// A process on its way into a running container. The job has looked up and opened all it needs, so the process itself
/// only makes system calls. Therefore it can share the job's memory until it becomes the command, which saves copying
/// the page tables: most of what a fork costs. Nobody inside can look at that memory.
/// Whom those inside can see, they can also stop where he stands. So another goes ahead, whom they cannot see, and
/// makes the process where they are.
class newcomer {
public:
  /// `leader`: the container's init. nullopt: only liblxc knows the way.
  static std::optional<newcomer> prepare(const job_context& job, const entrance& way, pid_t leader);

  struct person {
    uint32_t uid = 0, gid = 0;
    std::array<int, 3> streams{-1, -1, -1};
    bool has_terminal = false; // the three are one
  };
  /// The process. What it cannot do, it tells as the command line does.
  outcome<pid_t> start(command_line& line, const person& who);
  /// Whether the job can become what it was before: there is no way back from a time of the instance's own.
  bool is_revocable() const { return !has_own_time_; }
  /// Makes it so. Not while the process lives: it may still have our memory.
  static bool revoke();

private:
  newcomer() = default;
  bool look_at(pid_t leader, const std::string& key);
  static int lead(void* self); // who goes ahead
  bool share_core() const;
  bool take_label() const;
  bool take_streams() const;
  bool enter_spaces() const;
  pid_t clone();
  static int walk(void* self); // the process
  bool enter_groups() const;
  bool become_root() const;
  bool take_terminal() const;
  bool drop_capabilities() const;
  bool take_policy() const;

  std::vector<unique_fd> groups_; // files that take a process
  unique_fd unified_;             // the group that a process can be made in
  std::vector<int> needed_;       // the only descriptors that the process inherits beside its streams
  process_settings settings_;
  std::string label_; // AppArmor's; empty: the job's own
  std::string policy_;
  unique_fd leader_;
  pid_t leader_number_ = 0;
  bool is_mapped_ = false, shares_memory_ = false, has_own_time_ = false, is_in_unified_ = false;
  uint64_t capabilities_ = 0; // that may ever be had inside
  uint32_t personality_ = 0;
  bool no_new_privileges_ = false;
  command_line* line_ = nullptr;
  person who_;
  pid_t made_ = 0; // the process
  int problem_ = 0;
};

} // namespace troupe::lxc
