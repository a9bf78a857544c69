#include "cli/base/command.hpp"

#include "cli/audit/runs.hpp"
#include "cli/auth/runs.hpp"
#include "cli/bus/runs.hpp"
#include "cli/doctor/doctor.hpp"
#include "cli/events/runs.hpp"
#include "cli/init/runs.hpp"
#include "cli/instances/runs.hpp"
#include "cli/list/list.hpp"
#include "cli/operations/runs.hpp"
#include "cli/resources/arguments.hpp"
#include "cli/resources/kinds.hpp"
#include "cli/resources/runs.hpp"
#include "cli/resources/verbs.hpp"
#include "cli/server/runs.hpp"
#include "cli/takeover/runs.hpp"
#include "cli/tree/runs.hpp"
#include "cli/ui/runs.hpp"

namespace troupe {
namespace {

using enum argument::kind;

constexpr argument list_arguments[] = {arg::remote, list_format, list_columns};
constexpr argument version_arguments[] = {arg::remote, {"-f,--format", text, "text or json", "text", "text json"}};

constexpr argument waitready_arguments[] = {
    {"-t,--timeout", number, "timeout in seconds (default: none)"},
};

constexpr argument init_arguments[] = {
    {"--auto", flag,
     "without questions, create a pool (btrfs if available, otherwise dir), a bridge and the default profile"},
    {"--minimal", flag, "like --auto, but with a dir pool"},
    {"--preseed", flag, "read the configuration as YAML from stdin"},
    {"--dump", flag, "print the current configuration as a preseed"},
    {"--cluster", flag, "start with the questions about clustering"},
    {"--storage-backend", text, "with --auto: storage driver (btrfs, ceph, dir, lvm or zfs)"},
    {"--storage-pool", text,
     "with --auto: existing ZFS pool or dataset, volume group or directory to use; otherwise the pool's name"},
    {"--storage-create-device", text, "with --auto: create the pool on this block device"},
    {"--storage-create-loop", number, "with --auto: size of the pool's loop file in GiB"},
    {"--network-address", text, "with --auto: listen for HTTPS clients on this address"},
    {"--network-port", number, "with --network-address: the port (default: 8443)"},
};

constexpr argument recover_arguments[] = {
    {"--auto", flag, "recover everything that is found, without questions"},
    {"--dry-run", flag, "only show what would be recovered, without questions"},
    {"--pool", texts, "also scan this storage pool: NAME,DRIVER,SOURCE[,KEY=VALUE...]"},
};

constexpr argument takeover_arguments[] = {
    {"--from", text, "state directory of LXD or Incus (default: that of its package or snap)"},
    {"--dry-run", flag, "only show what would change, and what would behave differently"},
    {"--undo", flag, "return the server to LXD or Incus"},
    {"--finish", flag, "give up --undo, and free what the old server had kept"},
    {"--resume", flag, "complete or undo a takeover that was interrupted"},
    {"-y,--yes", flag, "do not ask for confirmation"},
};

constexpr argument image_build_arguments[] = {
    {"RECIPE", required_positional,
     "busybox (takes a second), or debian/12 or debian/13 (a few minutes; downloads 100 MB)"},
    {"--alias", text, "alias of the image (default: the recipe's name, with the suffix -vm for a VM)"},
    {"--vm", flag, "build a VM image"},
    {"--mirror", text, "for Debian: download packages from this URL"},
};

constexpr argument image_import_arguments[] = {
    {"DISK", required_positional, "VM disk file, or an image file from `image export`"},
    {"MORE", words, "second file of a split image; REMOTE: for another server; KEY=VALUE for properties"},
    {"--format", text, "disk format: raw, qcow2, vmdk, vdi, vhdx or vpc (default: by file extension)"},
    {"--alias", text, "alias of the image (default: the file name without its extension)"},
    {"--architecture", text, "architecture of the VM (default: this host's)"},
    {"--public", flag, "allow untrusted clients to download the image"},
};

constexpr argument image_tree_arguments[] = {
    {"DIR", required_positional, "output directory; running the command again updates it"},
    {"IMAGE", words,
     "aliases or fingerprints of the images to include, public or private (default: all public images)"},
};

constexpr argument image_serve_arguments[] = {
    {"DIR", required_positional, "directory created by `image tree`"},
    {"--listen", text, "IP:PORT, IP or :PORT (the daemon uses 8443)", ":8444"},
    {"--certificate", text, "server certificate (PEM file; default: DIR.crt, which is created if missing)"},
    {"--key", text, "with --certificate: private key (PEM file)"},
    {"--http", flag, "serve without TLS, behind a reverse proxy; lxc requires HTTPS"},
};

constexpr argument ui_arguments[] = {
    arg::remote,
    {"--listen", text, "127.0.0.1:PORT (default: a free port)"},
    {"--no-open", flag, "print the link without starting a browser"},
    {"--link", text, "only print a login link for another device, whose identity gets this name"},
    {"--groups", text,
     "with --link: groups whose permissions the device gets (comma-separated; default: all permissions)"},
};
constexpr const char* ui_help =
    "Serves the web UI on this host's loopback, with your permissions, until it is interrupted.\n"
    "Its link works once, within ten minutes; Enter prints another.\n\n"
    "    troupe ui office:\n"
    "    troupe ui --link phone --groups viewers\n";

constexpr argument query_arguments[] = {
    {"PATH", required_positional, "e.g. /1.0/instances?recursion=1, or office:/1.0"},
    {"-X,--request", text, "HTTP method", "GET"},
    {"-d,--data", text, "request body, as JSON"},
    {"--wait", flag, "wait for the operation and print it"},
    {"--raw", flag, "print the whole response, not only its metadata"},
};

constexpr argument operation_list_arguments[] = {
    arg::remote,
    {"--all", flag, "include finished operations that are still stored"},
    {"--entity", text, "only operations on this resource: an instance name, KIND/NAME or KIND/PROJECT/NAME"},
    list_format,
    list_columns,
};

constexpr argument operation_show_arguments[] = {
    {"ID", required_positional, "operation ID, or its prefix or suffix"},
    {"-f,--format", text, "text, json or yaml", "text", "text json yaml"},
};

constexpr argument operation_arguments[] = {{"ID", required_positional, "operation ID, or its prefix or suffix"}};
constexpr argument attach_arguments[] = {{"ID", required_positional, "operation ID"}};

constexpr argument monitor_arguments[] = {
    arg::remote,
    {"--type", text_list, "only these event types: operation, lifecycle, logging, security (comma-separated)"},
    {"--filter", text_list, "only these subjects: PROJECT.KIND.NAME.VERB, with * and > (comma-separated)"},
    {"--since", text, "first replay the events after this cursor, or from the \"beginning\""},
    {"--snapshot", flag, "first print the existing resources"},
    {"--watch", flag, "print the existing resources, and then each changed one, instead of events"},
    {"--failover", text_list,
     "remotes of other cluster members, at which to continue if one is lost (comma-separated)"},
    {"-f,--format", text, "json (one object per line) or pretty", "json", "json pretty"},
};

constexpr argument history_arguments[] = {
    {"ENTITY", positional, "instance name, KIND/NAME, KIND/PROJECT/NAME or an ID (default: the whole project)"},
    {"--limit", number, "show this many of the newest events", "100"},
    list_format,
    list_columns,
};

constexpr argument actors_arguments[] = {arg::remote, arg::member, list_format, list_columns};
constexpr argument trace_arguments[] = {
    {"RESOURCE", positional, "instance name, KIND/NAME or KIND/PROJECT/NAME, each also after REMOTE: (default: all)"},
    arg::member,
    {"-f,--format", text, "text, or json (one object per line)", "text", "text json"},
    {"--body", flag, "also print the body of each message"},
};

constexpr argument subscription_arguments[] = {{"NAME", required_positional, "name of the subscription"}};

constexpr argument retained_instance{"INSTANCE", required_positional, "name, or REMOTE:NAME"};
constexpr argument retention_show_arguments[] = {
    retained_instance,
    {"--keep-hourly", number, "preview with this value of snapshots.keep.hourly"},
    {"--keep-daily", number, "preview with this value of snapshots.keep.daily"},
    {"--keep-weekly", number, "preview with this value of snapshots.keep.weekly"},
    {"--keep-monthly", number, "preview with this value of snapshots.keep.monthly"},
    list_format,
    list_columns,
};
constexpr argument retention_apply_arguments[] = {retained_instance};

// Of commands on the bus: a daemon elsewhere.
constexpr argument bus_server{"--server", text, "HOST:PORT of a daemon's core.bus_address (default: the local daemon)"};
constexpr argument bus_server_cert{"--server-cert", text, "with --server: expected server certificate (PEM file)"};
constexpr argument bus_cert{"--cert", text,
                            "with --server: client certificate (PEM file), which the server must trust"};
constexpr argument bus_key{"--key", text, "with --server: private key of the client certificate (PEM file)"};

constexpr argument bus_call_arguments[] = {
    {"METHOD", required_positional, "path of the method: 'instances.get(c1).start'"},
    {"ARGUMENTS", positional, "parameters, as JSON"},
    {"--wait", flag, "wait for the operation or command that the method starts, and print its result"},
    bus_server,
    bus_server_cert,
    bus_cert,
    bus_key,
};

constexpr argument bus_describe_arguments[] = {
    {"INTERFACE", positional, "show only this interface, structure or enum, like Power"},
    bus_server,
    bus_server_cert,
    bus_cert,
    bus_key};

constexpr argument sink{"SINK", required_positional, "name of the sink"};
constexpr argument sink_arguments[] = {sink};

constexpr argument sink_create_arguments[] = {
    sink,
    {"TYPE", required_positional, "file, webhook, nats, loki, syslog, mail, chat or otlp"},
    {"SETTINGS", words, "KEY=VALUE; KEY=@FILE reads the value from a file"},
    {"--filter", text_list, "only these subjects: PROJECT.KIND.NAME.VERB, with * and > (comma-separated)"},
    {"--type", text_list,
     "only these event types: lifecycle, operation, security; logging for loki and syslog (comma-separated)"},
    {"--start", text, "first event to send: now, beginning, or after this cursor", "now"},
    {"--description", text, "description"},
};

constexpr argument sink_set_arguments[] = {
    sink,
    {"SETTINGS", words, "KEY=VALUE; KEY=@FILE reads the value from a file, KEY= removes the key"},
    {"--filter", text_list, "only these subjects (comma-separated; \">\": all)"},
    {"--type", text_list,
     "only these event types: lifecycle, operation, security; logging for loki and syslog (comma-separated)"},
    {"--description", text, "description"},
};

constexpr argument dead_letters_arguments[] = {
    sink,
    {"--delete", flag, "delete the events instead of showing them"},
    {"--resend", flag, "send the events again, and delete those that the receiver takes"},
};

constexpr argument certificate_arguments[] = {
    {"FINGERPRINT", required_positional, "fingerprint of the certificate, or its prefix"}};

constexpr argument trust_add_arguments[] = {
    {"FILE", positional, "client certificate (PEM); without it, a token is created for --name"},
    {"--name", text, "name of the client"},
    {"--type", text, "client or metrics", "client"},
    {"--restricted", flag, "restrict the client to --projects"},
    {"--projects", text, "projects of a restricted client (comma-separated)"},
};

constexpr argument host_doctor_arguments[] = {
    {"--self-test", flag, "also launch, connect, snapshot and restore a container and a VM, in a scratch project"},
    {"--image", text, "container image of the self-test, or none (default: BusyBox, built on this host)"},
    {"--vm-image", text, "VM image of the self-test, or none (default: BusyBox on Debian, otherwise ubuntu:24.04)"},
    {"--report", flag, "write an archive without secrets for a bug report"},
    {"FILE", positional, "with --report: the archive (default: troupe-report-TIME.tar.gz)"},
    {"-f,--format", text, "text, json or yaml", "text", "text json yaml"},
};

constexpr argument audit_arguments[] = {
    {"--each", flag, "print one line per finding instead of per check, also on a terminal"},
    {"-f,--format", text, "table, compact, csv, json or yaml; json and yaml include waived findings", "table",
     "table compact csv json yaml"},
    list_columns,
    {"--waivers", text, "file of accepted findings (default: audit.waivers in the state directory)"},
    {"--all", flag, "include waived findings in the table"},
    {"--topics", flag, "list the topics of the CIS benchmark with their checks and the number of findings"},
};

constexpr argument token_arguments[] = {{"NAME", required_positional, "name of the client"}};

constexpr argument group{"GROUP", required_positional, "name of the group"};
constexpr argument identity{"IDENTITY", required_positional,
                            "METHOD/NAME, like tls/laptop, bearer/ci or oidc/alice@example.org"};
constexpr argument provider_group{"PROVIDER-GROUP", required_positional, "name of the group at the identity provider"};

constexpr argument group_arguments[] = {group};
constexpr argument group_create_arguments[] = {group, {"--description", text, "description"}};
constexpr argument group_rename_arguments[] = {group, arg::new_name};
constexpr argument permission_arguments[] = {
    group,
    {"TYPE", required_positional, "resource type: server, project, instance, ..."},
    {"URL", required_positional, "resource URL: /1.0, /1.0/projects/p, '/1.0/instances/c1?project=p', ..."},
    {"ENTITLEMENT", required_positional, "allowed action; see `auth permission list`"},
};
constexpr argument permission_list_arguments[] = {
    {"--type", text, "only permissions on this resource type", "server"},
    list_format,
    list_columns,
};
constexpr argument identity_arguments[] = {identity};
constexpr argument identity_create_arguments[] = {
    identity,
    {"FILE", positional, "client certificate (PEM); without it, a token is created for the client"},
    {"--groups", text, "groups of the identity (comma-separated)"},
};
constexpr argument token_issue_arguments[] = {identity,
                                              {"--expiry", text, "lifetime, like 12H, 30d or 1y (default: ten years)"}};
constexpr argument identity_group_arguments[] = {identity, group};
constexpr argument mapping_arguments[] = {provider_group};
constexpr argument mapping_group_arguments[] = {provider_group, group};

const client_kind group_kind = client_kind_of(*find_resource_kind("group"));
const client_kind sink_kind = client_kind_of(*find_resource_kind("sink"));
const client_kind mapping_kind{"identity provider group", "PROVIDER-GROUP", "/1.0/auth/identity-provider-groups"};
const client_kind subscription_kind{"subscription", "NAME", "/1.0/events/subscriptions"};
const client_kind certificate_kind{"certificate", "FINGERPRINT", "/1.0/certificates"};

template <const client_kind& Kind, resource_verb Do>
constexpr auto of = with<named_without_remote<Kind>, Do>;
constexpr auto here = usual_server::this_host;

constexpr command table[] = {
    {"waitready", "Wait until the daemon is ready", waitready_arguments, run_waitready, "", here},
    {"init", "Set up storage, network and the default profile", init_arguments, run_init, "", here},
    {"recover", "Recover instances and volumes that are missing from the database", recover_arguments, run_recover, "",
     here},
    {"takeover", "Take over the LXD or Incus on this host, without copying data", takeover_arguments, run_takeover,
     "Run it as root, before `troupe init`. Running instances are stopped and started once.\n", here},
    {"image build", "Build an image on this host and import it", image_build_arguments, run_image_build, "", here},
    {"image import", "Import a VM disk or image files as an image", image_import_arguments, run_image_import, "", here},
    {"image tree", "Write images to a directory that any web server can serve to LXD, Incus and Troupe",
     image_tree_arguments, run_image_tree, "", here},
    {"image serve", "Serve a directory from `image tree` over HTTPS, until interrupted", image_serve_arguments,
     run_image_serve, "", here},
    {"ui", "Open the web UI in a browser", ui_arguments, run_ui, ui_help},
    {"version", "Show the client and server versions", version_arguments, run_version, "", here},
    {"query", "Send one request to the API", query_arguments, run_query, "", here},
    {"operation list", "List operations", operation_list_arguments, run_operation_list, "", here},
    {"operation show", "Show an operation and its steps", operation_show_arguments, run_operation_show, "", here},
    {"operation cancel", "Cancel an operation and show the effect", operation_arguments, run_operation_cancel, "",
     here},
    {"operation follow", "Show an operation's progress until it ends", operation_arguments, run_operation_follow, "",
     here},
    {"operation attach", "Attach to a running command, replacing the attached client", attach_arguments,
     run_operation_attach, "", here},
    {"operation wait", "Wait for an operation to finish", operation_arguments, run_operation_wait, "", here},
    {"monitor", "Print events as they happen", monitor_arguments, run_monitor, "", here},
    {"history", "Show who changed what, in a resource or a project", history_arguments, run_history, "", here},
    {"actors", "Show the daemon's actors as a supervision tree", actors_arguments, run_actors},
    {"trace", "Print the messages between the daemon's actors, until interrupted", trace_arguments, run_trace},
    {"retention show", "Show which scheduled snapshots the retention tiers keep or delete", retention_show_arguments,
     run_retention_show, "", here},
    {"retention apply", "Delete the scheduled snapshots that no tier keeps", retention_apply_arguments,
     run_retention_apply, "", here},
    {"subscription list", "List the durable subscriptions of the event log", list_arguments, run_subscription_list, "",
     here},
    {"subscription show", "Show a durable subscription", subscription_arguments, of<subscription_kind, show_resource>,
     "", here},
    {"subscription delete", "Delete a durable subscription and disconnect its reader", subscription_arguments,
     of<subscription_kind, delete_resource>, "", here},
    {"bus call", "Call any method of the message bus", bus_call_arguments, run_bus_call, "", here},
    {"bus describe", "Show the interfaces, structures and enums of the message bus", bus_describe_arguments,
     run_bus_describe, "", here},
    {"config trust list", "List trusted clients", list_arguments, run_trust_list, "", here},
    {"config trust add", "Trust a client certificate, or create a token for a client", trust_add_arguments,
     run_trust_add, "", here},
    {"config trust show", "Show a trusted certificate", certificate_arguments, of<certificate_kind, show_resource>, "",
     here},
    {"config trust edit", "Edit a trusted certificate in an editor, or from YAML on stdin", certificate_arguments,
     run_trust_edit, "", here},
    {"config trust remove", "Remove a trusted client and close its connections", certificate_arguments,
     of<certificate_kind, delete_resource>, "", here},
    {"config trust list-tokens", "List unused tokens", list_arguments, run_trust_list_tokens, "", here},
    {"config trust revoke-token", "Revoke a token", token_arguments, run_trust_revoke_token, "", here},
    {"auth group list", "List authorization groups", list_arguments, run_group_list, "", here},
    {"auth group show", "Show a group with its permissions and identities", group_arguments,
     of<group_kind, show_resource>, "", here},
    {"auth group create", "Create a group", group_create_arguments, run_group_create, "", here},
    {"auth group rename", "Rename a group", group_rename_arguments, of<group_kind, rename_resource>, "", here},
    {"auth group delete", "Delete a group; its identities lose its permissions", group_arguments,
     of<group_kind, delete_resource>, "", here},
    {"auth group permission add", "Add a permission to a group", permission_arguments, run_group_permission_add, "",
     here},
    {"auth group permission remove", "Remove a permission from a group", permission_arguments,
     run_group_permission_remove, "", here},
    {"auth permission list", "List the available permissions and the groups that have them", permission_list_arguments,
     run_permission_list, "", here},
    {"auth identity list", "List identities", list_arguments, run_identity_list, "", here},
    {"auth identity show", "Show an identity", identity_arguments, run_identity_show, "", here},
    {"auth identity create", "Create an identity from a certificate, or a token for one", identity_create_arguments,
     run_identity_create, "", here},
    {"auth identity delete", "Delete an identity and close its connections", identity_arguments, run_identity_delete,
     "", here},
    {"auth identity token issue", "Print a new token of a bearer identity, and revoke its previous one",
     token_issue_arguments, run_identity_token_issue, "", here},
    {"auth identity token revoke", "Revoke the token of a bearer identity", identity_arguments,
     run_identity_token_revoke, "", here},
    {"auth identity group add", "Add an identity to a group", identity_group_arguments, run_identity_group_add, "",
     here},
    {"auth identity group remove", "Remove an identity from a group", identity_group_arguments,
     run_identity_group_remove, "", here},
    {"auth identity-provider-group list", "List the mappings of identity provider groups", list_arguments,
     run_mapping_list, "", here},
    {"auth identity-provider-group create", "Create a mapping for an identity provider group", mapping_arguments,
     run_mapping_create, "", here},
    {"auth identity-provider-group delete", "Delete the mapping of an identity provider group", mapping_arguments,
     of<mapping_kind, delete_resource>, "", here},
    {"auth identity-provider-group group add", "Map an identity provider group to a group", mapping_group_arguments,
     run_mapping_group_add, "", here},
    {"auth identity-provider-group group remove", "Remove a group from the mapping of an identity provider group",
     mapping_group_arguments, run_mapping_group_remove, "", here},
    {"doctor", "Check this host, and show how to fix each finding", host_doctor_arguments, run_doctor,
     "The exit code is 1 if a check reports an error.", here},
    {"audit", "Check the server for insecure settings", audit_arguments, run_audit, "", here},
    {"sink list", "List event sinks with their lag and last error", list_arguments, run_sink_list, "", here},
    {"sink show", "Show a sink and its state", sink_arguments, run_sink_show, "", here},
    {"sink create", "Create a sink that sends events to a file, another system or people", sink_create_arguments,
     run_sink_create, "", here},
    {"sink set", "Change the given settings of a sink", sink_set_arguments, run_sink_set, "", here},
    {"sink test", "Send a test message through a sink", sink_arguments, run_sink_test, "", here},
    {"sink delete", "Delete a sink", sink_arguments, of<sink_kind, delete_resource>, "", here},
    {"sink dead-letters", "Show the events that a receiver refused, one JSON object per line", dead_letters_arguments,
     run_sink_dead_letters, "", here},
};

} // namespace

std::span<const command> server_commands() noexcept { return table; }

} // namespace troupe
