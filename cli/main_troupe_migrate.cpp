#include "cli/list/text.hpp"
#include "cli/migrate/run_migrate.hpp"
#include "messages/release.hpp"

#include <CLI/CLI.hpp>
#include <csignal>

namespace {

using kind = troupe::argument::kind;

constexpr troupe::argument arguments[] = {
    {"SOURCE", kind::required_positional,
     "/ for this host, a directory, lxc:NAME, a disk, a disk image, or an OVA, OVF or VMX file"},
    {"INSTANCE", kind::required_positional, "name of the new instance, or REMOTE:NAME"},
    {"--token", kind::text, "trust token of the server, instead of a remote"},
    {"--vm", kind::flag, "turn this host into a VM instead of a container"},
    {"--project", kind::text, "project of the instance"},
    {"--target", kind::text, "cluster member of the instance"},
    {"-s,--storage", kind::text, "storage pool (default: that of the profiles)"},
    {"--size", kind::text, "size of the root disk (default for a VM: that of the source)"},
    {"-p,--profile", kind::texts, "profile (default: default); may be repeated"},
    {"-c,--config", kind::texts, "config key, as KEY=VALUE; may be repeated"},
    {"-n,--network", kind::texts, "network of the next NIC (default: those of the profiles); may be repeated"},
    {"--new-macs", kind::flag, "do not keep the MAC addresses of the source"},
    {"--disk", kind::texts, "another disk or disk image of a VM; may be repeated"},
    {"--exclude", kind::texts, "path in a container's tree that is left out; may be repeated"},
    {"--rootfs", kind::text, "where the root of an LXC container is mounted, if it is not a directory"},
    {"--before-final", kind::text, "shell command that stops the source's services before the final pass"},
    {"--until", kind::text, "stop when the instance is \"created\", or \"copied\" but for the final pass"},
    {"--dry-run", kind::flag, "check the source and the new instance's settings, and create nothing"},
    {"--no-compare", kind::flag, "do not compare the instance's content with the source's at the end"},
    {"--retry", kind::text, "seconds to wait for a lost server (default: 600)"},
    {"-y,--yes", kind::flag, "ask no questions, as without a terminal"},
};

int migrate(int argc, char** argv) {
  CLI::App app{"Copy a host, a disk, an OVA or an LXC container into an instance of a Troupe server.\n"
               "Run the same command again to resume."};
  app.set_version_flag("--version", troupe::release_version());
  const char* directory = std::getenv("TROUPE_DIR");
  troupe::invocation call{directory ? directory : "/var/lib/troupe", directory != nullptr};
  for (auto& each : arguments) {
    std::string names = each.name, name = names.substr(names.rfind(',') + 1);
    if (each.what == kind::flag)
      app.add_flag_callback(
          names, [&call, name] { call.values[name] = "true"; }, each.help);
    else if (each.what == kind::texts)
      app.add_option(names, call.lists[name], each.help)->allow_extra_args(false);
    else
      app.add_option(names, call.values[name], each.help)->required(each.what == kind::required_positional);
  }
  app.get_option("--until")->check(CLI::IsMember({"created", "copied"}));
  try {
    app.parse(argc, argv);
  } catch (const CLI::ParseError& problem) {
    return app.exit(problem) == 0 ? 0 : 2;
  }
  auto done = troupe::run_migrate(call);
  if (done) return 0;
  std::cerr << "Error: " << troupe::printable(done.error().message) << '\n';
  return std::max(call.exit_code, 1);
}

} // namespace

int main(int argc, char** argv) try {
  std::signal(SIGPIPE, SIG_IGN);
  return migrate(argc, argv);
} catch (const std::exception& problem) {
  std::cerr << "Error: " << troupe::printable(problem.what()) << '\n';
  return 1;
}
