#pragma once

#include <string>

namespace troupe::lxc {

/// Below lxcpath: the file whose bytes stand for keys while they are being started; see lock_key.
inline constexpr const char* start_locks = "/.starts";
/// Below lxcpath, root's only: the sockets of commands that outlive the daemon, named by their operations.
inline constexpr const char* exec_sockets = "/.execs";
/// Below lxcpath, root's only: the ways into running containers, named by their keys; see helper/entrance.hpp.
inline constexpr const char* entrances = "/.entrances";
/// Below a job's stage, in the mounts of a container's monitor: the files of lxcfs that the container boots with.
inline constexpr const char* staged_lxcfs = "/lxcfs-files";

/// Where liblxc, run by root, keeps its locks. It is in memory.
inline std::string lock_directory_of(const std::string& lxcpath) { return "/run/lxc/lock" + lxcpath; }
/// Has "WAIT_STATUS OOM_KILLS" once the container's init has ended; see helper/exit_note.hpp.
inline std::string exit_note_of(const std::string& lxcpath, const std::string& key) {
  return lock_directory_of(lxcpath) + "/exit." + key;
}

} // namespace troupe::lxc
