#pragma once

#include "messages/error.hpp"
#include "messages/unique_fd.hpp"

#include <string>
#include <sys/types.h>

namespace troupe::cloud {

struct file_owner {
  uid_t user = 0;
  gid_t group = 0;
};

/// Creates the directory if it is missing. An existing one keeps its mode and owner.
outcome<void> ensure_directory(const std::string& path, mode_t mode, file_owner owner = {});
/// Replaces the file atomically and durably, unless it has that content.
outcome<void> ensure_file(const std::string& path, const std::string& content, mode_t mode, file_owner owner = {});
bool path_exists(const std::string& path);
outcome<void> remove_path(const std::string& path);
/// Gives a finished directory or file its name, once all of it is on disk.
outcome<void> publish(const std::string& draft, const std::string& path);

/// DIRECTORY/control-N/NAME with the highest N that exists; empty if there is none.
std::string newest_control_data(const std::string& directory, uint32_t last_serial, const std::string& name);

/// Locks that file. A program that gets the descriptor keeps the lock if the daemon dies. unavailable: it is locked.
outcome<unique_fd> try_lock(const std::string& path);

/// An IPv6 address in brackets, to be followed by a port.
inline std::string bracketed(const std::string& ip) { return ip.find(':') == ip.npos ? ip : '[' + ip + ']'; }

} // namespace troupe::cloud
