#include "cli/base/command.hpp"

#include "cli/list/list.hpp"
#include "cli/server/runs.hpp"
#include "cli/ui/runs.hpp"

namespace troupe {
namespace {

using enum argument::kind;

constexpr argument remote_argument{"REMOTE", positional, "another server, with a colon: office:"};
constexpr argument list_arguments[] = {remote_argument, list_format, list_columns};
constexpr argument version_arguments[] = {remote_argument, {"-f,--format", text, "text or json", "text", "text json"}};

constexpr argument waitready_arguments[] = {
    {"-t,--timeout", number, "give up after this many seconds (default: wait for ever)"},
};

constexpr argument init_arguments[] = {
    {"--auto", flag, "no questions: a pool (btrfs if it works, else dir), a bridge and the default profile"},
    {"--minimal", flag, "no questions: like --auto, but with a dir pool"},
    {"--preseed", flag, "read the wanted set-up as YAML from stdin"},
    {"--dump", flag, "print the present set-up as such YAML"},
    {"--cluster", flag, "begin with the questions for a member of a cluster"},
    {"--storage-backend", text, "with --auto: the pool's driver (btrfs or dir)"},
    {"--storage-pool", text, "with --auto: the pool's name", "default"},
    {"--storage-create-device", text, "with --auto: make the pool on this block device"},
    {"--storage-create-loop", number, "with --auto: size of the pool's loop file in GiB"},
};

constexpr argument recover_arguments[] = {
    {"--auto", flag, "no questions: all that is found comes back"},
    {"--dry-run", flag, "no questions: only show what would come back"},
    {"--pool", texts, "one more storage pool, which lies elsewhere: NAME,DRIVER,SOURCE[,KEY=VALUE...]"},
};

constexpr argument image_build_arguments[] = {
    {"RECIPE", required_positional,
     "busybox (a second), or debian/12 or debian/13 (some minutes, and 100 MB of packages)"},
    {"--alias", text, "name of the image (default: the recipe's name, with -vm after it for a virtual machine)"},
    {"--vm", flag, "for virtual machines"},
    {"--mirror", text, "debian: fetch packages from this URL"},
};

constexpr argument image_import_arguments[] = {
    {"DISK", required_positional, "a virtual machine's disk; or an image's file, as `image export` writes it"},
    {"MORE", words, "the image's second file, if it has two; REMOTE: for another server; KEY=VALUE for properties"},
    {"--format", text, "what it is: raw, qcow2, vmdk, vdi, vhdx or vpc (default: what its name ends with)"},
    {"--alias", text, "name of the image (default: the file's, without its end)"},
    {"--architecture", text, "of the virtual machine (default: this machine's)"},
    {"--public", flag, "for everybody who can reach the server"},
};

constexpr argument image_tree_arguments[] = {
    {"DIR", required_positional, "the folder; run again, the command brings it up to date"},
    {"IMAGE", words, "only these, also private ones: aliases or fingerprints (default: all public images)"},
};

constexpr argument image_serve_arguments[] = {
    {"DIR", required_positional, "a folder that `image tree` has made"},
    {"--listen", text, "IP:PORT, IP or :PORT (8443 is the daemon's)", ":8444"},
    {"--certificate", text, "the server's certificate (PEM file; default: DIR.crt, which is made if it is not there)"},
    {"--key", text, "with --certificate: its key (PEM file)"},
    {"--http", flag, "without TLS, for a web server in front; the stock client wants HTTPS"},
};

constexpr argument ui_arguments[] = {
    remote_argument,
    {"--listen", text, "127.0.0.1:PORT (default: a free port)"},
    {"--no-open", flag, "print the link, and start no browser"},
    {"--link", text, "only print a link for another device, which the server will know by this name"},
    {"--groups", text, "with --link: the groups whose rights it gets (comma-separated; default: all rights)"},
};
constexpr const char* ui_help = "Serves the web UI on this host's loopback, with your rights, until it is ended.\n"
                                "Its link works once, within ten minutes; Enter prints another.\n\n"
                                "    troupe ui office:\n"
                                "    troupe ui --link phone --groups viewers\n";

constexpr argument query_arguments[] = {
    {"PATH", required_positional, "e.g. /1.0/instances?recursion=1"},
    {"-X,--request", text, "the method", "GET"},
    {"-d,--data", text, "the body, as JSON"},
    {"--wait", flag, "follow the operation to its end and print it"},
    {"--raw", flag, "print the whole reply, not only its metadata"},
};

constexpr argument operation_list_arguments[] = {
    remote_argument,
    {"--all", flag, "also those that have ended and are still kept"},
    {"--entity", text, "only those of this thing: an instance's name, KIND/NAME or KIND/PROJECT/NAME"},
    list_format,
    list_columns,
};

constexpr argument operation_show_arguments[] = {
    {"ID", required_positional, "the operation's id, or how it begins or ends"},
    {"-f,--format", text, "how", "text", "text json yaml"},
};

constexpr argument operation_arguments[] = {
    {"ID", required_positional, "the operation's id, or how it begins or ends"}};
constexpr argument attach_arguments[] = {{"ID", required_positional, "the operation's id"}};

constexpr argument monitor_arguments[] = {
    remote_argument,
    {"--type", text, "only these: operation, lifecycle, logging, security (comma-separated)"},
    {"--filter", text, "only these subjects PROJECT.KIND.NAME.VERB, with * and > (comma-separated)"},
    {"--since", text, "first what came after this cursor, or \"beginning\""},
    {"--snapshot", flag, "first the things there are"},
    {"-f,--format", text, "json: an object a line", "json", "json pretty"},
};

constexpr argument history_arguments[] = {
    {"ENTITY", required_positional, "an instance's name, KIND/NAME or KIND/PROJECT/NAME"},
    {"--limit", number, "show this many of the newest events", "100"},
    list_format,
    list_columns,
};

constexpr argument subscription_arguments[] = {{"NAME", required_positional, "the subscription's name"}};

constexpr argument retained_instance{"INSTANCE", required_positional, "its name, or REMOTE:NAME"};
constexpr argument retention_show_arguments[] = {
    retained_instance,
    {"--keep-hourly", number, "as if snapshots.keep.hourly were this"},
    {"--keep-daily", number, "as if snapshots.keep.daily were this"},
    {"--keep-weekly", number, "as if snapshots.keep.weekly were this"},
    {"--keep-monthly", number, "as if snapshots.keep.monthly were this"},
    list_format,
    list_columns,
};
constexpr argument retention_apply_arguments[] = {retained_instance};

// Of commands on the bus: a daemon elsewhere.
constexpr argument bus_server{"--server", text, "HOST:PORT of a daemon's core.bus_address (default: the one here)"};
constexpr argument bus_server_cert{"--server-cert", text, "with --server: the certificate (PEM file) it must have"};
constexpr argument bus_cert{"--cert", text, "with --server: our certificate (PEM file), which it must trust"};
constexpr argument bus_key{"--key", text, "with --server: our certificate's key (PEM file)"};

constexpr argument bus_call_arguments[] = {
    {"METHOD", required_positional, "the way to a method: 'instances.get(c1).start'"},
    {"ARGUMENTS", positional, "its parameters, as JSON"},
    {"--wait", flag, "wait for the operation or command that it begins and print how it ended"},
    bus_server,
    bus_server_cert,
    bus_cert,
    bus_key,
};

constexpr argument bus_describe_arguments[] = {
    {"INTERFACE", positional, "only this one; or a structure or enum, like Power"},
    bus_server,
    bus_server_cert,
    bus_cert,
    bus_key};

constexpr argument sink_arguments[] = {{"NAME", required_positional, "the sink's name"}};

constexpr argument sink_create_arguments[] = {
    {"NAME", required_positional, "the sink's name"},
    {"TYPE", required_positional, "file, webhook or nats"},
    {"SETTINGS", words, "KEY=VALUE; KEY=@FILE reads the value from a file"},
    {"--filter", text, "only these subjects PROJECT.KIND.NAME.VERB, with * and > (comma-separated)"},
    {"--type", text, "only these: lifecycle, operation (comma-separated)"},
    {"--start", text, "now, beginning, or after this cursor", "now"},
    {"--description", text, "what it is for"},
};

constexpr argument sink_set_arguments[] = {
    {"NAME", required_positional, "the sink's name"},
    {"SETTINGS", words, "KEY=VALUE; KEY=@FILE reads the value from a file, KEY= removes the key"},
    {"--filter", text, "only these subjects (comma-separated; \">\": all)"},
    {"--type", text, "only these: lifecycle, operation (comma-separated)"},
    {"--description", text, "what it is for"},
};

constexpr argument dead_letters_arguments[] = {
    {"NAME", required_positional, "the sink's name"},
    {"--delete", flag, "delete them"},
};

constexpr argument certificate_arguments[] = {
    {"FINGERPRINT", required_positional, "the certificate's fingerprint, or how it begins"}};

constexpr argument trust_add_arguments[] = {
    {"FILE", positional, "a client's certificate (PEM); without one a token is made for --name"},
    {"--name", text, "what the client is called"},
    {"--type", text, "client or metrics", "client"},
    {"--restricted", flag, "only what belongs to --projects"},
    {"--projects", text, "projects of a restricted client (comma-separated)"},
};

constexpr argument audit_arguments[] = {
    {"--each", flag, "in a terminal, too, a line for each finding, not for each check"},
    {"-f,--format", text, "how; json and yaml have waived findings, too", "table", "table compact csv json yaml"},
    list_columns,
    {"--waivers", text, "file of what is accepted (default: audit.waivers in the state folder)"},
    {"--all", flag, "in the table, waived findings too"},
};

constexpr argument token_arguments[] = {{"NAME", required_positional, "the client's name"}};

constexpr argument group{"GROUP", required_positional, "the group's name"};
constexpr argument identity{"IDENTITY", required_positional, "METHOD/NAME, like tls/laptop or oidc/alice@example.org"};
constexpr argument provider_group{"PROVIDER-GROUP", required_positional, "what the identity provider calls the group"};

constexpr argument group_arguments[] = {group};
constexpr argument group_create_arguments[] = {group, {"--description", text, "what it is for"}};
constexpr argument group_rename_arguments[] = {group, {"NAME", required_positional, "its new name"}};
constexpr argument permission_arguments[] = {
    group,
    {"TYPE", required_positional, "of the thing: server, project, instance, ..."},
    {"URL", required_positional, "of the thing: /1.0, /1.0/projects/p, '/1.0/instances/c1?project=p', ..."},
    {"ENTITLEMENT", required_positional, "what may be done; see `auth permission list`"},
};
constexpr argument permission_list_arguments[] = {
    {"--type", text, "on things of this type only", "server"},
    list_format,
    list_columns,
};
constexpr argument identity_arguments[] = {identity};
constexpr argument identity_create_arguments[] = {
    identity,
    {"FILE", positional, "its certificate (PEM); without one a token is made that a client joins with"},
    {"--groups", text, "the groups it is in (comma-separated)"},
};
constexpr argument identity_group_arguments[] = {identity, group};
constexpr argument mapping_arguments[] = {provider_group};
constexpr argument mapping_group_arguments[] = {provider_group, group};

constexpr auto here = usual_server::this_host;

constexpr command table[] = {
    {"waitready", "Wait until the daemon answers", waitready_arguments, run_waitready, "", here},
    {"init", "Set up storage, network and the default profile", init_arguments, run_init, "", here},
    {"recover", "Bring back instances and volumes whose records were lost", recover_arguments, run_recover, "", here},
    {"image build", "Build an image on this machine and import it", image_build_arguments, run_image_build, "", here},
    {"image import", "Make an image of a disk from elsewhere, or bring in an image's files", image_import_arguments,
     run_image_import, "", here},
    {"image tree", "Write images into a folder that any web server can offer to LXD, Incus and Troupe",
     image_tree_arguments, run_image_tree, "", here},
    {"image serve", "Offer such a folder by HTTPS, until it is ended", image_serve_arguments, run_image_serve, "",
     here},
    {"ui", "Open the web UI in a browser", ui_arguments, run_ui, ui_help},
    {"version", "Show the client's and the server's version", version_arguments, run_version, "", here},
    {"query", "Send one request to the API", query_arguments, run_query, "", here},
    {"operation list", "List operations", operation_list_arguments, run_operation_list, "", here},
    {"operation show", "Show an operation and its steps", operation_show_arguments, run_operation_show, "", here},
    {"operation cancel", "Cancel an operation, and say what that will do", operation_arguments, run_operation_cancel,
     "", here},
    {"operation follow", "Show an operation's progress until it ends", operation_arguments, run_operation_follow, "",
     here},
    {"operation attach", "Sit down at a running command, instead of whoever sits there", attach_arguments,
     run_operation_attach, "", here},
    {"operation wait", "Wait for the end of an operation", operation_arguments, run_operation_wait, "", here},
    {"monitor", "Print events as they happen", monitor_arguments, run_monitor, "", here},
    {"history", "Show what happened to one thing", history_arguments, run_history, "", here},
    {"retention show", "Which scheduled snapshots the tiers keep, and which go", retention_show_arguments,
     run_retention_show, "", here},
    {"retention apply", "Delete the scheduled snapshots that no tier keeps", retention_apply_arguments,
     run_retention_apply, "", here},
    {"subscription list", "List the durable subscriptions of the event log", list_arguments, run_subscription_list, "",
     here},
    {"subscription show", "Show a durable subscription", subscription_arguments, run_subscription_show, "", here},
    {"subscription delete", "Delete a durable subscription; its reader is ended", subscription_arguments,
     run_subscription_delete, "", here},
    {"bus call", "Call any method of the message bus", bus_call_arguments, run_bus_call, "", here},
    {"bus describe", "Show the interfaces, structures and enums of the message bus", bus_describe_arguments,
     run_bus_describe, "", here},
    {"config trust list", "List the clients that the server trusts", list_arguments, run_trust_list, "", here},
    {"config trust add", "Trust a client: by its certificate, or by a token that it brings", trust_add_arguments,
     run_trust_add, "", here},
    {"config trust show", "Show a trusted certificate", certificate_arguments, run_trust_show, "", here},
    {"config trust edit", "Change a trusted certificate in an editor, or by YAML on stdin", certificate_arguments,
     run_trust_edit, "", here},
    {"config trust remove", "Trust a client no more; its connections are cut", certificate_arguments, run_trust_remove,
     "", here},
    {"config trust list-tokens", "List the tokens that nobody has used yet", list_arguments, run_trust_list_tokens, "",
     here},
    {"config trust revoke-token", "Make a token useless", token_arguments, run_trust_revoke_token, "", here},
    {"auth group list", "List the groups that give rights", list_arguments, run_group_list, "", here},
    {"auth group show", "Show a group, what it gives and who is in it", group_arguments, run_group_show, "", here},
    {"auth group create", "Make a group", group_create_arguments, run_group_create, "", here},
    {"auth group rename", "Give a group another name", group_rename_arguments, run_group_rename, "", here},
    {"auth group delete", "Delete a group; who was in it loses what it gave", group_arguments, run_group_delete, "",
     here},
    {"auth group permission add", "Have a group give a right", permission_arguments, run_group_permission_add, "",
     here},
    {"auth group permission remove", "Have a group give a right no more", permission_arguments,
     run_group_permission_remove, "", here},
    {"auth permission list", "List the rights that there are, and which groups give them", permission_list_arguments,
     run_permission_list, "", here},
    {"auth identity list", "List who is known", list_arguments, run_identity_list, "", here},
    {"auth identity show", "Show an identity", identity_arguments, run_identity_show, "", here},
    {"auth identity create", "Make an identity: of a certificate, or of a token that a client brings",
     identity_create_arguments, run_identity_create, "", here},
    {"auth identity delete", "Delete an identity; its connections are cut", identity_arguments, run_identity_delete, "",
     here},
    {"auth identity group add", "Put an identity into a group", identity_group_arguments, run_identity_group_add, "",
     here},
    {"auth identity group remove", "Take an identity out of a group", identity_group_arguments,
     run_identity_group_remove, "", here},
    {"auth identity-provider-group list", "List how an identity provider's groups are mapped", list_arguments,
     run_mapping_list, "", here},
    {"auth identity-provider-group create", "Begin to map a group of the identity provider", mapping_arguments,
     run_mapping_create, "", here},
    {"auth identity-provider-group delete", "End the mapping", mapping_arguments, run_mapping_delete, "", here},
    {"auth identity-provider-group group add", "Map it to one more group", mapping_group_arguments,
     run_mapping_group_add, "", here},
    {"auth identity-provider-group group remove", "Map it to a group no more", mapping_group_arguments,
     run_mapping_group_remove, "", here},
    {"audit", "Look for what makes this server less safe than it can be", audit_arguments, run_audit, "", here},
    {"sink list", "List where the server sends its events, how far it is behind, and what went wrong last",
     list_arguments, run_sink_list, "", here},
    {"sink show", "Show a sink and its state", sink_arguments, run_sink_show, "", here},
    {"sink create", "Send events to a file, a webhook or NATS from now on", sink_create_arguments, run_sink_create, "",
     here},
    {"sink set", "Change a sink; what is not named stays", sink_set_arguments, run_sink_set, "", here},
    {"sink delete", "Delete a sink", sink_arguments, run_sink_delete, "", here},
    {"sink dead-letters", "Show the events that a receiver refused, one JSON object per line", dead_letters_arguments,
     run_sink_dead_letters, "", here},
};

} // namespace

std::span<const command> server_commands() noexcept { return table; }

} // namespace troupe
