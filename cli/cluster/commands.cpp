#include "cli/cluster/kinds.hpp"
#include "cli/cluster/runs.hpp"
#include "cli/resources/verbs.hpp"

namespace troupe {
namespace {

using enum argument::kind;

namespace arg {
constexpr argument remote{"REMOTE", positional, "remote server, with a colon: office:"};
constexpr argument member{"MEMBER", required_positional, "name, or REMOTE:NAME"};
constexpr argument future_member{"NAME", required_positional, "name of the server in the cluster, or REMOTE:NAME"};
constexpr argument group{"GROUP", required_positional, "name, or REMOTE:NAME"};
constexpr argument new_name{"NEW-NAME", required_positional, "new name"};
constexpr argument address{"--address", text, "IP or IP:PORT at which the other members reach this server"};
constexpr argument property{"-p,--property", flag,
                            "use a property (description or failure_domain) instead of a configuration key"};
constexpr argument yes{"--yes", flag, "do not ask for confirmation"};
constexpr argument dry_run{"--dry-run", flag, "only show what would be done"};
} // namespace arg

constexpr argument enable_arguments[] = {arg::future_member, arg::address};
constexpr argument token_arguments[] = {arg::future_member};
constexpr argument join_arguments[] = {
    {"TOKEN", positional, "token from `troupe cluster add`; - reads it from stdin"},
    arg::address,
    {"-s,--storage", texts, "member-specific key of a storage pool: POOL,KEY=VALUE"},
    {"-n,--network", texts, "member-specific key of a network: NETWORK,KEY=VALUE"},
    {"--wait", flag, "instead of using a token, wait until `troupe cluster form` selects this server"},
    {"--name", text, "with --wait: name in the cluster (default: the host name)"},
    {"--witness", flag, "join as a member that only votes, and gets no instances, pools, networks or images"},
};
constexpr argument form_arguments[] = {
    {"--name", text, "name of this server, if it creates the cluster (default: the host name)"},
    arg::address,
    {"--expect", number, "do not ask: accept this many servers that know the passphrase"},
};
constexpr argument list_arguments[] = {arg::remote, list_format, list_columns};
constexpr argument member_arguments[] = {arg::member};
constexpr argument get_arguments[] = {arg::member, {"KEY", required_positional, "name of the key"}, arg::property};
constexpr argument set_arguments[] = {
    arg::member, {"SETTINGS", words, "KEY=VALUE; KEY= removes the key"}, arg::property};
constexpr argument rename_arguments[] = {arg::member, arg::new_name};
constexpr argument remove_arguments[] = {
    arg::member, {"-f,--force", flag, "remove the member even if it is unreachable or has instances"}, arg::yes};
constexpr argument evacuate_arguments[] = {arg::member,
                                           {"--action", text,
                                            "action for all instances (default: each instance's cluster.evacuate)", "",
                                            "stop migrate live-migrate"},
                                           arg::dry_run,
                                           {"--force", flag, "no effect: `lxc` needs it to skip its question"}};
constexpr argument restore_arguments[] = {
    {"MEMBER", positional, "evacuated member: name, or REMOTE:NAME"},
    {"--file", text, "instead of a member, restore the cluster of this server from a backup"},
    {"--action", text, "skip: make the member available, and leave the instances as they are", "", "skip"},
    arg::dry_run,
    arg::yes,
    {"--force", flag, "no effect: `lxc` needs it to skip its question"}};
constexpr argument failover_arguments[] = {arg::member, arg::dry_run, arg::yes};
constexpr argument backup_arguments[] = {{"FILE", required_words, "[REMOTE:] FILE"}};
constexpr argument address_arguments[] = {{"ADDRESSES", required_words, "MEMBER=IP or MEMBER=IP:PORT"}};
constexpr argument certificate_arguments[] = {{"FILE", required_words, "[REMOTE:] CERTIFICATE KEY, both as PEM"}};
constexpr argument recover_arguments[] = {arg::yes};
constexpr argument roles_arguments[] = {arg::member, {"ROLES", required_positional, "roles (comma-separated)"}};
constexpr argument groups_arguments[] = {arg::member, {"GROUPS", required_positional, "groups (comma-separated)"}};
constexpr argument group_arguments[] = {arg::group};
constexpr argument group_create_arguments[] = {arg::group, {"-d,--description", text, "description"}};
constexpr argument group_key_arguments[] = {arg::group, {"KEY", required_positional, "name of the key"}, arg::property};
constexpr argument group_set_arguments[] = {
    arg::group, {"SETTINGS", words, "KEY=VALUE; KEY= removes the key"}, arg::property};
constexpr argument group_rename_arguments[] = {arg::group, arg::new_name};
constexpr argument what_if_arguments[] = {
    {"MEMBER", words, "members that fail; the first may be REMOTE:NAME or REMOTE:"},
    {"--failure-domain", text, "all members of this failure domain fail"},
    list_format,
    list_columns};
constexpr argument rebalance_arguments[] = {
    arg::remote,
    {"--run", flag, "make the moves, instead of only showing them"},
    {"--batch", number, "maximum number of moves (default: cluster.rebalance.batch)"},
    {"--threshold", number,
     "smallest difference of loads, in percentage points (default: cluster.rebalance.threshold)"},
    list_format,
    list_columns,
};
constexpr argument placement_arguments[] = {
    {"IMAGE", positional, "image that the instance would be created from"},
    arg::remote,
    {"--target", text, "cluster member, or @GROUP"},
    {"--vm", flag, "a VM instead of a container"},
    {"--config", texts, "configuration key of the instance: KEY=VALUE"},
    {"-p,--profile", texts, "profile of the instance (default: default)"},
    list_format,
    list_columns,
};

template <resource_verb Do>
constexpr auto of_member = with<named<member_kind>, Do>;
template <resource_verb Do>
constexpr auto of_group = with<named<member_group_kind>, Do>;

constexpr auto here = usual_server::this_host;

constexpr const char* about_tokens = "    m1$ troupe cluster enable m1\n"
                                     "    m1$ troupe cluster add m2            prints a token\n"
                                     "    m2$ troupe cluster join TOKEN\n";

constexpr const char* about_form =
    "    m1$ troupe cluster form              shows a passphrase, then the servers that know it\n"
    "    m2$ troupe cluster join --wait       asks for the passphrase\n";

constexpr command table[] = {
    {"cluster enable", "Turn a server into the first member of a cluster, keeping its data", enable_arguments,
     run_cluster_enable, about_tokens},
    {"cluster add", "Create a join token for a new member", token_arguments, run_cluster_add, about_tokens},
    {"cluster join", "Join this server to a cluster", join_arguments, run_cluster_join,
     "    troupe cluster join TOKEN\n"
     "    troupe cluster join TOKEN --address 10.0.0.2 --storage default,source=/dev/sdb\n"
     "    troupe cluster join --wait\n",
     here},
    {"cluster form", "Find servers on the local network and add them to the cluster", form_arguments, run_cluster_form,
     about_form, here},
    {"cluster list", "List cluster members", list_arguments, run_cluster_list},
    {"cluster show", "Show a cluster member", member_arguments, of_member<show_resource>},
    {"cluster info", "Show a member's load, memory and storage", member_arguments, of_member<show_member_state>},
    {"cluster edit", "Edit a member in an editor, or from YAML on stdin", member_arguments, of_member<edit_resource>},
    {"cluster get", "Print a configuration key of a member", get_arguments, of_member<get_key>},
    {"cluster set", "Set configuration keys of a member", set_arguments, of_member<set_keys>,
     "    troupe cluster set m2 scheduler.instance=manual\n"
     "    troupe cluster set m2 --property failure_domain=rack2\n"},
    {"cluster unset", "Unset a configuration key of a member", get_arguments, of_member<unset_key>},
    {"cluster rename", "Rename a member", rename_arguments, of_member<rename_member>},
    {"cluster remove", "Remove a member from the cluster", remove_arguments, of_member<remove_member>},
    {"cluster list-tokens", "List unused join tokens", list_arguments, run_cluster_list_tokens},
    {"cluster revoke-token", "Revoke a token", token_arguments, run_cluster_revoke_token},
    {"cluster evacuate", "Move or stop a member's instances, and place no new ones on it", evacuate_arguments,
     of_member<evacuate_member>},
    {"cluster restore", "Return the instances to an evacuated member, or restore the cluster from a backup",
     restore_arguments, run_cluster_restore,
     "    troupe cluster restore m2\n"
     "    troupe cluster restore --file cluster.backup\n"},
    {"cluster backup", "Save the cluster's database to a file", backup_arguments, run_cluster_backup,
     "The file contains the cluster's private key.\nIt does not contain the data of instances, volumes and images.\n"},
    {"cluster health", "Show the quorum, each member's lag and clock, and all problems", list_arguments,
     run_cluster_health, "The exit code is 1 if there is a problem.\n"},
    {"cluster what-if", "Show what would happen if members failed", what_if_arguments, run_cluster_what_if,
     "The exit code is 1 if a quorum would be lost, or a running instance could not fail over.\n"},
    {"cluster rebalance", "Show or make the moves that even out the members' loads", rebalance_arguments,
     run_cluster_rebalance,
     "    troupe cluster rebalance --batch 10\n"
     "    troupe cluster rebalance --batch 10 --run\n"},
    {"cluster failover", "Start the instances of a member that is switched off on other members", failover_arguments,
     of_member<fail_over_member>},
    {"cluster set-address", "Set the new addresses of members on this server", address_arguments,
     run_cluster_set_address,
     "Run it on each member whose address has changed.\n\n"
     "    m2$ troupe cluster set-address m2=10.1.0.2\n"
     "    m1$ troupe cluster set-address m1=10.1.0.1 m2=10.1.0.2 m3=10.1.0.3\n",
     here},
    {"cluster update-certificate", "Replace the certificate that all members present to clients", certificate_arguments,
     run_cluster_update_certificate},
    {"cluster recover", "Continue with the remaining members after quorum is lost", recover_arguments,
     run_cluster_recover, "", here},
    {"cluster role add", "Add roles to a member", roles_arguments, of_member<add_roles>},
    {"cluster role remove", "Remove roles from a member", roles_arguments, of_member<remove_roles>},
    {"cluster group list", "List cluster groups", list_arguments, list_resources<member_group_kind>},
    {"cluster group show", "Show a group", group_arguments, of_group<show_resource>},
    {"cluster group create", "Create a group", group_create_arguments, of_group<create_member_group>},
    {"cluster group edit", "Edit a group in an editor, or from YAML on stdin", group_arguments,
     of_group<edit_resource>},
    {"cluster group get", "Print a configuration key of a group", group_key_arguments, of_group<get_key>},
    {"cluster group set", "Set configuration keys of a group", group_set_arguments, of_group<set_keys>,
     "    troupe cluster group set default instances.vm.cpu.model=common\n"},
    {"cluster group unset", "Unset a configuration key of a group", group_key_arguments, of_group<unset_key>},
    {"cluster group rename", "Rename a group", group_rename_arguments, of_group<rename_resource>},
    {"cluster group delete", "Delete a group", group_arguments, of_group<delete_resource>},
    {"cluster group add", "Add a member to groups", groups_arguments, of_member<add_to_groups>},
    {"cluster group remove", "Remove a member from groups", groups_arguments, of_member<remove_from_groups>},
    {"cluster group assign", "Replace the groups of a member", groups_arguments, of_member<assign_groups>},
    {"placement explain", "Show which member would get a new instance, and why", placement_arguments,
     run_placement_explain,
     "    troupe placement explain\n"
     "    troupe placement explain debian/12 --vm --target @fast\n"
     "    troupe placement explain --config limits.memory=8GiB --config placement.group=apart\n"},
};

} // namespace

std::span<const command> cluster_commands() noexcept { return table; }

} // namespace troupe
