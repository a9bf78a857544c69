#pragma once

#include "messages/error.hpp"

#include <map>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace troupe {

struct resource_kind;

/// One option or positional of a command, as data.
struct argument {
  enum class kind {
    flag,
    text,
    required_text,
    positional,
    required_positional,
    words,          // all that follow
    required_words, // at least one
    texts,          // an option that may be given more than once, see invocation::all
    text_list,      // an option with comma-separated values. If it is repeated, the values add up
    number,         // an option that takes a whole number
    command_line    // another program's command line: all that follows, options too
  };

  const char* name; // "--timeout", "-X,--request"; a positional: "PATH". Looked up by its last part
  kind what;
  const char* help;
  const char* fallback = "";
  const char* choices = ""; // "table json": it takes nothing else; a flag may have one of them after "="
};

/// Where a command works if no remote is typed.
enum class usual_server {
  default_remote,
  this_host,          // of commands that are older than remotes: scripts rely on it
  this_host_if_alone, // the same if no name is typed
};

/// What the user typed, after parsing: every argument of the command has a value ("true" or "" for a flag).
struct invocation {
  std::string dir;           // the state folder of the daemon here
  bool dir_is_named = false; // by --dir, TROUPE_DIR or LXD_DIR: it goes before the default remote
  std::map<std::string, std::string, std::less<>> values;
  std::vector<std::string> words; // of the argument of that kind
  std::map<std::string, std::vector<std::string>, std::less<>> lists = {};
  usual_server usual = usual_server::default_remote; // the command's
  const resource_kind* kind = nullptr;               // the command's
  mutable int exit_code = 0;                         // for a command that ends as what it has watched did

  const std::string& text(std::string_view name) const;
  const std::vector<std::string>& all(std::string_view name) const;
  /// Whether `typed` means the daemon in `dir`, and project "default", whatever the clients' configuration says.
  bool means_this_host(std::string_view typed) const noexcept {
    return usual == usual_server::this_host || (usual == usual_server::this_host_if_alone && typed.empty());
  }
  bool flag(std::string_view name) const { return !text(name).empty(); }
  /// The value as a whole number; `fallback` when it is empty.
  outcome<long> number(std::string_view name, long fallback) const;
  /// The error of a command line that makes no sense: the exit code is 2.
  tl::unexpected<error> misuse(std::string why) const;
};

/// One row of the command table; see commands.cpp.
struct command {
  const char* name; // "image build", "config trust add": groups and a verb
  const char* summary;
  std::span<const argument> arguments;
  outcome<void> (*run)(const invocation& call);
  const char* more = ""; // paragraphs for its help: what the summary leaves out, examples
  usual_server usual = usual_server::default_remote;
  const resource_kind* kind = nullptr; // of a standard command; see resources/standard_commands.hpp
};

/// All commands, in the order of `troupe help`.
std::span<const command> commands();
std::span<const command> instance_commands() noexcept; // instances/commands.cpp
std::span<const command> resource_commands() noexcept; // resources/commands.cpp
std::vector<command> network_commands();               // networks/commands.cpp
std::span<const command> server_commands() noexcept;   // usage/server_commands.cpp

} // namespace troupe
