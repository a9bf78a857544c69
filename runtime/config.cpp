#include "runtime/config.hpp"
#include "messages/release.hpp"

#include <CLI/CLI.hpp>
#include <filesystem>
#include <grp.h>

namespace troupe {

outcome<daemon_config> parse_command_line(int argc, const char* const* argv) {
  daemon_config made;
  CLI::App app{"The Troupe daemon, which runs system containers and virtual machines", "trouped"};
  app.add_option("--dir", made.directory, "State directory of the daemon")
      ->envname("TROUPE_DIR")
      ->type_name("DIR")
      ->capture_default_str();
  app.add_option("--group", made.group,
                 "Group whose members may use the daemon's sockets, which is equivalent to root access (default: \"" +
                     std::string{usual_group} + "\", if it exists)")
      ->type_name("GROUP");
  app.add_option("--user-group", made.user_group,
                 "Group whose members each get their own restricted project (default: \"" +
                     std::string{usual_user_group} + "\", if it exists)")
      ->type_name("GROUP");
  app.add_flag("--clear-host", made.clear_host,
               "Stop all instances, remove networks and mounts from the host, and exit. Stored data is kept");
  app.add_option("--lxcfs", made.lxcfs, "Mount point of lxcfs, which shows containers their own limits; or none")
      ->envname("TROUPE_LXCFS")
      ->type_name("DIR")
      ->capture_default_str();
  app.add_flag("--debug", made.debug, "Enable debug logging");
  app.set_version_flag("--version", release_version());
  try {
    app.parse(argc, argv);
  } catch (const CLI::CallForHelp&) {
    made.say = app.help();
  } catch (const CLI::CallForVersion&) {
    made.say = std::string{"trouped "} + release_version() + "\n";
  } catch (const CLI::ParseError& e) {
    return fail(fault::invalid, e.what());
  }
  if (made.lxcfs == "none") made.lxcfs.clear();
  if (!made.lxcfs.empty()) made.lxcfs = std::filesystem::absolute(made.lxcfs).string();
  if (made.directory.empty()) return fail(fault::invalid, "The path of the state directory is empty");
  if (made.group.empty() && ::getgrnam(usual_group)) made.group = usual_group;
  if (made.user_group.empty() && ::getgrnam(usual_user_group) != nullptr) made.user_group = usual_user_group;
  return made;
}

} // namespace troupe
