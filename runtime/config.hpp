#pragma once

#include "messages/error.hpp"
#include "runtime/state_dir.hpp"

#include <string>

namespace troupe {

/// What the daemon is told on its command line; everything else is in its database.
struct daemon_config {
  std::string directory = "/var/lib/troupe"; // --dir, else $TROUPE_DIR; see prepare_state_dir
  std::string lxcfs = "/var/lib/lxcfs"; // --lxcfs, else $TROUPE_LXCFS: where it is mounted; empty ("none"): without it
  std::string group;                    // --group: who may use the sockets beside root; empty: nobody
  std::string user_group;               // --user-group: whose members get their own projects; empty: nobody's
  bool debug = false;                   // --debug
  bool clear_host = false; // --clear-host: do not serve, but stop all instances and leave nothing on the host
  std::string say;         // not empty (--help, --version): print it and end well
};

/// Whose members are administrators where there is no --group and the host has such a group.
inline constexpr const char* usual_group = "troupe";
/// The same for --user-group.
inline constexpr const char* usual_user_group = "troupe-users";

/// invalid: an option that is unknown or wants a value, with the sentence to show.
outcome<daemon_config> parse_command_line(int argc, const char* const* argv);

} // namespace troupe
