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
    {"--protocol", kind::text, "lxd, or simplestreams for an image server", "lxd", "lxd simplestreams"},
    {"--auth-type", kind::text, "authentication method", "tls", "tls"},
};
constexpr argument list_arguments[] = {list_format, list_columns};
constexpr argument remote_arguments[] = {remote_argument};
constexpr argument rename_arguments[] = {remote_argument, {"NAME", kind::required_positional, "new name"}};
constexpr argument url_arguments[] = {remote_argument, {"URL", kind::required_positional, "new address"}};

constexpr command table[] = {
    {"remote add", "Add a remote server", add_arguments, run_remote_add,
     "On the server, `troupe config trust add --name laptop` prints a token. On the client:\n\n"
     "    troupe remote add office TOKEN\n"
     "    troupe launch ubuntu:24.04 office:web\n"
     "    troupe remote add images2 https://images.example.org --protocol simplestreams\n"},
    {"remote list", "List remotes", list_arguments, run_remote_list},
    {"remote switch", "Set the default remote, which applies to names without a remote", remote_arguments,
     run_remote_switch},
    {"remote get-default", "Print the default remote", {}, run_remote_default},
    {"remote rename", "Rename a remote", rename_arguments, run_remote_rename},
    {"remote set-url", "Change a remote's address", url_arguments, run_remote_set_url},
    {"remote remove", "Remove a remote and its certificate", remote_arguments, run_remote_remove},
};

} // namespace

std::span<const command> remote_commands() noexcept { return table; }

} // namespace troupe
