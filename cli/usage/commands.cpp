#include "cli/usage/runs.hpp"

namespace troupe {
namespace {

using kind = argument::kind;

constexpr argument help_arguments[] = {{"COMMAND", kind::words, "e.g. image build (default: all commands)"}};
constexpr argument completion_arguments[] = {
    {"SHELL", kind::required_positional, "bash, zsh or fish", "", "bash zsh fish"}};
constexpr argument complete_arguments[] = {{"WORDS", kind::command_line, "the command line so far", "none"}};
constexpr argument manual_arguments[] = {
    {"DIR", kind::required_positional, "output directory, e.g. /usr/share/man/man1"}};

constexpr command table[] = {
    {"help", "Show the help of a command", help_arguments, run_help},
    {"completion", "Print a script that completes commands, options and names", completion_arguments, run_completion,
     "    troupe completion bash >/etc/bash_completion.d/troupe\n"
     "    troupe completion zsh >\"${fpath[1]}/_troupe\"\n"
     "    troupe completion fish >~/.config/fish/completions/troupe.fish\n"},
    {"manual", "Write the man pages of all commands to a directory", manual_arguments, run_manual},
    {"_complete", "Print the completions of a command line, for the scripts of `completion`", complete_arguments,
     run_complete},
};

} // namespace

std::span<const command> usage_commands() noexcept { return table; }

} // namespace troupe
