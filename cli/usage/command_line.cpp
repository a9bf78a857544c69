#include "cli/usage/command_line.hpp"

#include "cli/base/quiet.hpp"
#include "cli/list/terminal.hpp"
#include "cli/list/text.hpp"
#include "cli/remote/aliases.hpp"
#include "cli/remote/configuration.hpp"
#include "cli/usage/help_text.hpp"
#include "cli/usage/hints.hpp"
#include "cli/usage/parser.hpp"
#include "messages/json_text.hpp"
#include "messages/release.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

#include <cerrno>
#include <csignal>
#include <iostream>
#include <nlohmann/json.hpp>
#include <unistd.h>

namespace troupe {
namespace {

constexpr int exit_failed = 1, exit_usage = 2;
constexpr int exit_broken_pipe = 141; // as if the signal had ended us

/// --dir, or what the environment names; LXD's own variable counts as well, because its other clients read it. It never
/// did for the oldest commands.
void find_dir(invocation& call) {
  call.dir = call.text("--dir");
  for (auto* name : {"TROUPE_DIR", call.means_this_host(call.text("INSTANCE")) ? "TROUPE_DIR" : "LXD_DIR"})
    if (const char* set = std::getenv(name); call.dir.empty() && set) call.dir = set;
  call.dir_is_named = !call.dir.empty();
  if (!call.dir_is_named) call.dir = "/var/lib/troupe";
}

bool is_utf8(const std::string& text) {
  try {
    static_cast<void>(dump_json(nlohmann::json(text)));
    return true;
  } catch (const nlohmann::json::exception&) {
    return false;
  }
}

/// What was typed in another encoding cannot be sent.
std::string not_utf8(const invocation& call) {
  for (auto& [name, value] : call.values)
    if (!is_utf8(value)) return name + " is not valid UTF-8";
  for (auto& [name, values] : call.lists)
    for (auto& value : values)
      if (!is_utf8(value)) return name + " is not valid UTF-8";
  for (size_t i = 0; i < call.words.size(); ++i)
    if (!is_utf8(call.words[i])) return "Argument " + std::to_string(i + 1) + " is not valid UTF-8";
  return "The input is not valid UTF-8: save the file in that encoding";
}

outcome<void> run(const command& what, invocation& call) {
  constexpr int error_not_utf8 = 316;
  try {
    return what.run(call);
  } catch (const nlohmann::json::exception& why) {
    return fail(fault::invalid, why.id == error_not_utf8 ? not_utf8(call) : why.what());
  } catch (const std::exception& why) { // no input may end in an abort
    return fail(fault::internal, why.what());
  }
}

void print_error(const std::string& why, const std::string& hint) {
  std::cerr << "Error: " << printable(why) << '\n';
  if (!hint.empty()) std::cerr << "Hint: " << printable(hint) << '\n';
}

int misused(const std::string& why, const std::string& path, const std::string& hint = "") {
  print_error(why, hint);
  std::cerr << "Help: troupe help" << (path.empty() ? "" : " " + path) << '\n';
  return exit_usage;
}

/// The aliases are shared with `lxc`. One that hides a command must not change what scripts get.
outcome<parsed_line> parse_with_aliases(const std::vector<std::string>& words) {
  auto line = parse_line(words);
  if (line.unknown_command.empty() && !is_terminal()) return line;
  auto known = client_configuration::load(); // a command that needs it reports why it cannot be read
  if (!known) return line;
  auto expanded = TRY(expand_alias(known->aliases(), words));
  if (!expanded || expanded->empty()) return line;
  if (!expanded->front().starts_with('/')) return parse_line(*expanded);
  ::execv(expanded->front().c_str(), c_strings(*expanded).data());
  return fail_errno(errno, "Cannot run " + expanded->front());
}

} // namespace

int run_command_line(int argc, char** argv) {
  auto parsed = parse_with_aliases({argv + std::min(argc, 1), argv + argc});
  if (!parsed) return misused(parsed.error().message, "alias add");
  auto& line = *parsed;
  std::signal(SIGPIPE, SIG_IGN); // a daemon that hangs up is an error to report, not a reason to die
  if (!line.problem.empty())
    return misused(line.problem, line.at.path, hint_for_misuse(line.at.path, line.unknown_command));
  if (line.wants_version) {
    std::cout << release_version() + "\n";
    return 0;
  }
  if (line.wants_help) {
    std::cout << help_text(line.at);
    return 0;
  }
  if (!line.at.row) {
    std::cerr << help_text(line.at);
    return exit_usage;
  }
  find_dir(line.call);
  quiet_mode = line.call.flag("--quiet");
  auto done = run(*line.at.row, line.call);
  if (!std::cout.flush() && done) {
    if (errno == EPIPE) return exit_broken_pipe;
    done = fail_errno(errno, "Cannot write the output");
  }
  if (done) return line.call.exit_code;
  if (line.call.exit_code == exit_usage) return misused(done.error().message, line.at.path);
  print_error(done.error().message,
              hint_for_error(line.at.path, done.error().message) + hint_for_name(line.call, done.error().message));
  return exit_failed;
}

} // namespace troupe
