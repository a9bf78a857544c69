#include "cli/cluster/kinds.hpp"
#include "cli/cluster/runs.hpp"
#include "cli/resources/verbs.hpp"

namespace troupe {
namespace {

using enum argument::kind;

namespace arg {
constexpr argument remote{"REMOTE", positional, "another server, with a colon: office:"};
constexpr argument member{"MEMBER", required_positional, "its name, or REMOTE:NAME"};
constexpr argument future_member{"NAME", required_positional, "the server's name in the cluster, or REMOTE:NAME"};
constexpr argument group{"GROUP", required_positional, "its name, or REMOTE:NAME"};
constexpr argument new_name{"NEW-NAME", required_positional, "its new name"};
constexpr argument address{"--address", text, "IP or IP:PORT at which the other members reach this server"};
constexpr argument property{"-p,--property", flag, "description or failure_domain, not a key of the configuration"};
constexpr argument yes{"--yes", flag, "do not ask"};
} // namespace arg

constexpr argument enable_arguments[] = {arg::future_member, arg::address};
constexpr argument token_arguments[] = {arg::future_member};
constexpr argument join_arguments[] = {
    {"TOKEN", positional, "what `troupe cluster add` has printed; - reads it from stdin"},
    arg::address,
    {"-s,--storage", texts, "this member's own key of a storage pool: POOL,KEY=VALUE"},
    {"-n,--network", texts, "this member's own key of a network: NETWORK,KEY=VALUE"},
    {"--wait", flag, "without a token: wait until `troupe cluster form` picks this server"},
    {"--name", text, "with --wait: its name in the cluster (default: the host's)"},
};
constexpr argument form_arguments[] = {
    {"--name", text, "of this server, if it founds the cluster (default: the host's)"},
    arg::address,
    {"--expect", number, "do not ask: take the first so many servers that know the passphrase"},
};
constexpr argument list_arguments[] = {arg::remote, list_format, list_columns};
constexpr argument member_arguments[] = {arg::member};
constexpr argument get_arguments[] = {arg::member, {"KEY", required_positional, "the key"}, arg::property};
constexpr argument set_arguments[] = {
    arg::member, {"SETTINGS", words, "KEY=VALUE; KEY= removes the key"}, arg::property};
constexpr argument rename_arguments[] = {arg::member, arg::new_name};
constexpr argument remove_arguments[] = {
    arg::member, {"-f,--force", flag, "also if it cannot be reached or has instances"}, arg::yes};
constexpr argument evacuate_arguments[] = {arg::member,
                                           {"--action", text,
                                            "for all instances (default: what cluster.evacuate of each says)", "",
                                            "stop migrate live-migrate"}};
constexpr argument certificate_arguments[] = {{"FILE", required_words, "[REMOTE:] CERTIFICATE KEY, both as PEM"}};
constexpr argument recover_arguments[] = {arg::yes};
constexpr argument roles_arguments[] = {arg::member, {"ROLES", required_positional, "the roles (comma-separated)"}};
constexpr argument groups_arguments[] = {arg::member, {"GROUPS", required_positional, "the groups (comma-separated)"}};
constexpr argument group_arguments[] = {arg::group};
constexpr argument group_create_arguments[] = {arg::group, {"-d,--description", text, "what it is for"}};
constexpr argument group_rename_arguments[] = {arg::group, arg::new_name};
constexpr argument placement_arguments[] = {
    {"IMAGE", positional, "the image that the instance would be made of"},
    arg::remote,
    {"--target", text, "a member, or @GROUP"},
    {"--vm", flag, "a virtual machine instead of a container"},
    list_format,
    list_columns,
};

template <thing_verb Do>
constexpr auto of_member = with<named<member_kind>, Do>;
template <thing_verb Do>
constexpr auto of_group = with<named<member_group_kind>, Do>;

constexpr auto here = usual_server::this_host;

constexpr const char* about_tokens = "    m1$ troupe cluster enable m1\n"
                                     "    m1$ troupe cluster add m2            prints a token\n"
                                     "    m2$ troupe cluster join TOKEN\n";

constexpr const char* about_form =
    "    m1$ troupe cluster form              shows a passphrase, then the servers that know it\n"
    "    m2$ troupe cluster join --wait       asks for the passphrase\n";

constexpr command table[] = {
    {"cluster enable", "Make a server the first member of a cluster; it keeps all it has", enable_arguments,
     run_cluster_enable, about_tokens},
    {"cluster add", "Print a token with which one more server can join", token_arguments, run_cluster_add,
     about_tokens},
    {"cluster join", "Make this server a member of a cluster", join_arguments, run_cluster_join,
     "    troupe cluster join TOKEN\n"
     "    troupe cluster join TOKEN --address 10.0.0.2 --storage default,source=/dev/sdb\n"
     "    troupe cluster join --wait\n",
     here},
    {"cluster form", "Find servers on the local network, and make members of them", form_arguments, run_cluster_form,
     about_form, here},
    {"cluster list", "List the members", list_arguments, run_cluster_list},
    {"cluster show", "Show a member", member_arguments, of_member<show_thing>},
    {"cluster info", "Show a member's load, memory and storage", member_arguments, of_member<show_member_state>},
    {"cluster edit", "Change a member in an editor, or by YAML on stdin", member_arguments, of_member<edit_thing>},
    {"cluster get", "Print a key of a member", get_arguments, of_member<get_key>},
    {"cluster set", "Set keys of a member", set_arguments, of_member<set_keys>,
     "    troupe cluster set m2 scheduler.instance=manual\n"
     "    troupe cluster set m2 --property failure_domain=rack2\n"},
    {"cluster unset", "Remove a key of a member", get_arguments, of_member<unset_key>},
    {"cluster rename", "Give a member another name", rename_arguments, of_member<rename_member>},
    {"cluster remove", "Take a member out of the cluster", remove_arguments, of_member<remove_member>},
    {"cluster list-tokens", "List the tokens that no server has used yet", list_arguments, run_cluster_list_tokens},
    {"cluster revoke-token", "Make a token useless", token_arguments, run_cluster_revoke_token},
    {"cluster evacuate", "Move or stop a member's instances, and give it no new ones", evacuate_arguments,
     of_member<evacuate_member>},
    {"cluster restore", "Bring the instances of an evacuated member back", member_arguments, of_member<restore_member>},
    {"cluster update-certificate", "Replace the certificate that all members show to clients", certificate_arguments,
     run_cluster_update_certificate},
    {"cluster recover", "Go on with the remaining members after the majority is lost", recover_arguments,
     run_cluster_recover, "", here},
    {"cluster role add", "Give a member roles", roles_arguments, of_member<add_roles>},
    {"cluster role remove", "Take roles away from a member", roles_arguments, of_member<remove_roles>},
    {"cluster group list", "List the groups", list_arguments, list_things<member_group_kind>},
    {"cluster group show", "Show a group", group_arguments, of_group<show_thing>},
    {"cluster group create", "Make a group", group_create_arguments, of_group<create_member_group>},
    {"cluster group edit", "Change a group in an editor, or by YAML on stdin", group_arguments, of_group<edit_thing>},
    {"cluster group rename", "Give a group another name", group_rename_arguments, of_group<rename_thing>},
    {"cluster group delete", "Delete a group", group_arguments, of_group<delete_thing>},
    {"cluster group add", "Put a member into groups", groups_arguments, of_member<add_to_groups>},
    {"cluster group remove", "Take a member out of groups", groups_arguments, of_member<remove_from_groups>},
    {"cluster group assign", "Say which groups a member is in", groups_arguments, of_member<assign_groups>},
    {"placement explain", "Show which member would get a new instance, and why", placement_arguments,
     run_placement_explain,
     "    troupe placement explain\n"
     "    troupe placement explain debian/12 --vm --target @fast\n"},
};

} // namespace

std::span<const command> cluster_commands() noexcept { return table; }

} // namespace troupe
