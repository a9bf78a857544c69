#include "cli/list/list.hpp"
#include "cli/remote/runs.hpp"

namespace troupe {
namespace {

using kind = argument::kind;

constexpr argument remote_argument{"REMOTE", kind::required_positional, "name of the remote"};

constexpr argument add_arguments[] = {
    {"REMOTE", kind::required_positional,
     "name of the remote; or only the address or token, to name the remote after its host"},
    {"ADDRESS", kind::positional, "host, URL, or a token from that server"},
    {"--accept-certificate", kind::flag, "accept the server's certificate without confirmation"},
    {"--password", kind::text, "trust password of the server, or a token"},
    {"--public", kind::flag, "use only the server's public images, without a client certificate"},
    {"--protocol", kind::text, "lxd, simplestreams for an image server, or oci for a registry", "lxd",
     "lxd simplestreams oci"},
    {"--auth-type", kind::text, "tls, or oidc to log in at the server's identity provider", "tls", "tls oidc"},
};
constexpr argument list_arguments[] = {list_format, list_columns};
constexpr argument remote_arguments[] = {remote_argument};
constexpr argument rename_arguments[] = {remote_argument, {"NAME", kind::required_positional, "new name"}};
constexpr argument url_arguments[] = {remote_argument, {"URL", kind::required_positional, "new address"}};

constexpr argument alias_argument{"ALIAS", kind::required_positional, "name of the alias"};
constexpr argument alias_arguments[] = {alias_argument};
constexpr argument alias_add_arguments[] = {
    alias_argument, {"TARGET", kind::required_positional, "command with its options, as one quoted word"}};
constexpr argument alias_rename_arguments[] = {alias_argument, {"NAME", kind::required_positional, "new name"}};

constexpr command table[] = {
    {"remote add", "Add a remote server", add_arguments, run_remote_add,
     "On the server, `troupe config trust add --name laptop` prints a token. On the client:\n\n"
     "    troupe remote add office TOKEN\n"
     "    troupe launch ubuntu:24.04 office:web\n"
     "    troupe remote add images2 https://images.example.org --protocol simplestreams\n"},
    {"remote login", "Log in to an OIDC remote again", remote_arguments, run_remote_login},
    {"remote list", "List remotes", list_arguments, run_remote_list},
    {"remote switch", "Set the default remote, which applies to names without a remote", remote_arguments,
     run_remote_switch},
    {"remote get-default", "Print the default remote", {}, run_remote_default},
    {"remote rename", "Rename a remote", rename_arguments, run_remote_rename},
    {"remote set-url", "Change a remote's address", url_arguments, run_remote_set_url},
    {"remote remove", "Remove a remote and its certificate", remote_arguments, run_remote_remove},
    {"alias list", "List command aliases", list_arguments, run_command_alias_list},
    {"alias add", "Add a command alias", alias_add_arguments, run_command_alias_add,
     "    troupe alias add running 'list status=running'\n"
     "    troupe alias add root 'exec @ARGS@ -- su -l'\n\n"
     "@ARG1@ stands for the first argument, @ARGS@ for all others; without it they are appended.\n"
     "An alias with the name of a command applies only if the output is a terminal.\n"},
    {"alias rename", "Rename a command alias", alias_rename_arguments, run_command_alias_rename},
    {"alias remove", "Remove a command alias", alias_arguments, run_command_alias_remove},
};

} // namespace

std::span<const command> remote_commands() noexcept { return table; }

} // namespace troupe
