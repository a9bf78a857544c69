#include "backends/host/apparmor.hpp"

#include "backends/host/replace_file.hpp"
#include "backends/instance/lxc/proc_facts.hpp"
#include "backends/storage/run_program.hpp"
#include "messages/try.hpp"
#include "runtime/base/host_programs.hpp"
#include "runtime/base/io.hpp"

#include <cerrno>
#include <cstdlib>
#include <fcntl.h>
#include <linux/capability.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <unistd.h>

namespace troupe {
namespace {

using lxc::read_small;

const std::string kernel_place = "/sys/kernel/security/apparmor";

std::string space_place(const std::string& name) { return kernel_place + "/policy/namespaces/" + name; }

std::string_view look_up() {
  if (!read_small("/sys/module/apparmor/parameters/enabled").starts_with('Y'))
    return "AppArmor is not enabled on this host";
  if (::access((kernel_place + "/.replace").c_str(), F_OK) != 0) return "securityfs is not mounted";
  if (::prctl(PR_CAPBSET_READ, CAP_MAC_ADMIN) != 1) return "the daemon may not load AppArmor profiles";
  return !find_program("apparmor_parser").empty() ? "" : "apparmor_parser is not installed";
}

/// Braces of globs are in pairs, too; what is quoted or a comment is not looked at.
bool stays_within(std::string_view lines) {
  int depth = 0;
  bool quoted = false, comment = false;
  for (size_t i = 0; i < lines.size(); ++i) {
    char c = lines[i];
    if (c == '\n') {
      if (quoted) return false;
      comment = false;
    }
    if (comment) continue;
    if (c == '\\') {
      ++i;
      continue;
    }
    if (c == '"') quoted = !quoted;
    if (quoted) continue;
    if (c == '#') comment = true;
    if (c == '{') ++depth;
    if (c == '}' && --depth < 0) return false;
  }
  return depth == 0 && !quoted;
}

} // namespace

outcome<void> check_profile_lines(std::string_view lines) {
  if (!stays_within(lines)) return fail(fault::invalid, "AppArmor rules must have balanced braces and quotes");
  if (auto why = why_no_apparmor(); !why.empty())
    return fail(fault::unsupported, "AppArmor rules have no effect: " + std::string{why});
  return {};
}

std::string_view why_no_apparmor() {
  static const std::string_view why = look_up();
  return why;
}

bool has_policy_spaces() {
  return why_no_apparmor().empty() && read_small(kernel_place + "/features/domain/stack").starts_with("yes") &&
         read_small(kernel_place + "/.ns_stacked").starts_with("no");
}

unsigned profile_parser_version() {
  auto said = run_program({"apparmor_parser", "--version"}); // "AppArmor parser version 3.0.8"
  if (!said) return 0;
  constexpr std::string_view before = "version ";
  auto at = said->find(before);
  return at == std::string::npos ? 0
                                 : static_cast<unsigned>(std::strtoul(said->c_str() + at + before.size(), nullptr, 10));
}

outcome<void> load_profile(const std::string& folder, const std::string& text) {
  if (::mkdir(folder.c_str(), 0700) != 0 && errno != EEXIST) return fail_errno(errno, "Cannot create " + folder);
  auto file = folder + "/profile";
  if (read_small(file) != text) // the parser goes by the time of the file
    if (auto written = replace_file(file, text); !written) return written;
  auto loaded = run_program(
      {"apparmor_parser", "--quiet", "--replace", "--write-cache", "--cache-loc=" + folder + "/cache", file});
  return loaded ? outcome<void>{} : tl::unexpected{loaded.error()};
}

outcome<void> load_compiled_profile(const std::string& compiled) {
  auto file = TRY(open_path(kernel_place + "/.replace", O_WRONLY));
  return write_all(file.get(), compiled, "the AppArmor profile to the kernel");
}

void unload_profile(const std::string& name) {
  unique_fd file{::open((kernel_place + "/.remove").c_str(), O_WRONLY | O_CLOEXEC)};
  if (file && ::write(file.get(), name.data(), name.size()) < 0) return; // there was none
}

outcome<void> make_policy_space(const std::string& name) {
  if (::mkdir(space_place(name).c_str(), 0755) == 0 || errno == EEXIST) return {};
  return fail_errno(errno, "Cannot create the policy namespace " + name);
}

void remove_policy_space(const std::string& name) { ::rmdir(space_place(name).c_str()); }

} // namespace troupe
