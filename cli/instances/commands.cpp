#include "cli/instances/runs.hpp"
#include "cli/instances/wait_for_state.hpp"
#include "cli/list/list.hpp"
#include "cli/tasks/dry_run.hpp"

namespace troupe {
namespace {

using kind = argument::kind;

constexpr argument instance_arg{"INSTANCE", kind::required_positional, "name, or REMOTE:NAME"};
constexpr argument instances_arg{"INSTANCE", kind::words, "instance names; REMOTE:NAME on another server"};
constexpr argument all_arg{"--all", kind::flag, "all instances of the project, or of the named remotes"};

constexpr argument config_arg{"-c,--config", kind::texts, "configuration key: KEY=VALUE"};
constexpr argument device_arg{"-d,--device", kind::texts, "device key: DEVICE,KEY=VALUE"};
constexpr argument profile_arg{"-p,--profile", kind::texts, "profile to apply (default: `default`)"};
constexpr argument no_profiles_arg{"--no-profiles", kind::flag, "apply no profile"};
constexpr argument ephemeral_arg{"-e,--ephemeral", kind::flag, "delete the instance when it stops"};
constexpr argument storage_arg{"-s,--storage", kind::text, "storage pool of the root disk"};
constexpr argument network_arg{"-n,--network", kind::text, "network of the NIC"};
constexpr argument size_arg{"-t,--type", kind::text, "instance size: c2-m4 (2 CPUs, 4 GiB), t3.micro, ..."};
constexpr argument vm_arg{"--vm", kind::flag, "a VM instead of a container"};
constexpr argument empty_arg{"--empty", kind::flag, "create the instance without an image"};
constexpr argument image_arg{"IMAGE", kind::positional, "ubuntu:24.04, images:debian/12, or an image on the server"};
constexpr argument name_arg{"NAME", kind::positional, "name, or REMOTE:NAME (default: a generated name)"};
constexpr argument console_arg{
    "--console", kind::flag, "attach to the console afterwards; --console=vga shows a VM's screen", "", "console vga"};
constexpr argument wait_arg{"--wait", kind::text,
                            "wait for this state afterwards: running, agent (accepts commands), ...", "",
                            states_to_wait_for};
constexpr argument wait_timeout_arg{"--timeout", kind::number, "stop waiting after this many seconds"};
constexpr argument instance_only_arg{"--instance-only", kind::flag, "omit the snapshots"};
constexpr argument target_project_arg{"--target-project", kind::text, "destination project"};
constexpr argument member_arg{"--target", kind::text, "in a cluster: destination member, or @GROUP"};

constexpr argument launch_arguments[] = {
    image_arg, name_arg, profile_arg,   no_profiles_arg, config_arg,  device_arg, storage_arg,      network_arg,
    size_arg,  vm_arg,   ephemeral_arg, empty_arg,       console_arg, wait_arg,   wait_timeout_arg, member_arg};
constexpr argument create_arguments[] = {image_arg,     name_arg,    profile_arg, no_profiles_arg, config_arg,
                                         device_arg,    storage_arg, network_arg, size_arg,        vm_arg,
                                         ephemeral_arg, empty_arg,   member_arg};

constexpr argument list_arguments[] = {
    {"FILTER", kind::words, "REMOTE:, a name prefix, a regular expression for whole names, or KEY=VALUE"},
    list_format,
    list_columns,
    {"--fast", kind::flag, "show only columns that need no runtime state"},
    {"--all-projects", kind::flag, "list the instances of all projects"},
};

constexpr argument info_arguments[] = {
    {"INSTANCE", kind::positional, "instance name (default: show the server)"},
    {"-f,--format", kind::text, "text, json or yaml", "text", "text json yaml"},
    {"--show-log", kind::flag, "also show the end of the instance's log"},
    {"--target", kind::text, "in a cluster: member to show"},
};

constexpr argument start_arguments[] = {
    instances_arg, all_arg,  {"--stateless", kind::flag, "boot normally, even if a saved state exists"},
    console_arg,   wait_arg, wait_timeout_arg};
constexpr argument stop_timeout_arg{"--timeout", kind::number,
                                    "seconds to wait for a clean shutdown (default: no limit)"};
constexpr argument force_arg{"-f,--force", kind::flag, "do not wait for a clean shutdown"};
constexpr argument stop_arguments[] = {instances_arg,
                                       all_arg,
                                       force_arg,
                                       stop_timeout_arg,
                                       {"--stateful", kind::flag, "save the memory state for the next start"}};
constexpr argument restart_arguments[] = {instances_arg, all_arg, force_arg, stop_timeout_arg, console_arg, wait_arg};
constexpr argument pause_arguments[] = {instances_arg, all_arg};
constexpr argument delete_arguments[] = {
    {"INSTANCE", kind::required_words, "instance names; NAME/SNAPSHOT for a snapshot"},
    {"-f,--force", kind::flag, "stop running instances first"},
    trash_option,
    dry_run_option,
    plan_option};
constexpr argument wait_arguments[] = {instance_arg,
                                       {"STATE", kind::required_positional,
                                        "running, stopped, paused, ready, agent, deleted, or a condition", "",
                                        states_to_wait_for},
                                       wait_timeout_arg};

constexpr argument environment_arg{"--env", kind::texts, "environment variable: NAME=VALUE"};
constexpr argument user_arg{"--user", kind::number, "user ID to run the command as", "0"};
constexpr argument group_arg{"--group", kind::number, "group ID to run the command as", "0"};
constexpr argument directory_arg{"--cwd", kind::text, "working directory (default: the user's home directory)"};
constexpr argument forced_arg{"-t,--force-interactive", kind::flag, "allocate a terminal"};
constexpr argument refused_arg{"-T,--force-noninteractive", kind::flag, "do not allocate a terminal"};
constexpr argument mode_arg{"--mode", kind::text,
                            "auto, interactive or non-interactive; auto allocates a terminal if the client runs on one",
                            "auto", "auto interactive non-interactive"};
constexpr argument no_stdin_arg{"-n,--disable-stdin", kind::flag, "do not read stdin"};
constexpr argument exec_arguments[] = {instance_arg,    {"COMMAND", kind::command_line, "command and its arguments"},
                                       environment_arg, user_arg,
                                       group_arg,       directory_arg,
                                       forced_arg,      refused_arg,
                                       mode_arg,        no_stdin_arg};
constexpr argument shell_arguments[] = {
    instance_arg, {"USER", kind::positional, "user to log in as (default: root)"}, environment_arg};

constexpr argument console_arguments[] = {
    instance_arg,
    {"-t,--type", kind::text, "console: the serial console; vga: a VM's screen", "console", "console vga"},
    {"--show-log", kind::flag, "print the console log instead"}};
constexpr argument logs_arguments[] = {instance_arg,
                                       {"FILE", kind::positional, "name of a log file (default: the console log)"},
                                       {"--list", kind::flag, "list the log files"},
                                       {"-f,--follow", kind::flag, "keep printing the console log as it grows"}};

constexpr argument recursive_arg{"-r,--recursive", kind::flag, "include directories and their contents"};
constexpr argument make_folders_arg{"-p,--create-dirs", kind::flag, "create missing directories"};
constexpr argument pull_arguments[] = {
    {"INSTANCE/PATH", kind::required_words, "files to download, then the local TARGET; - for stdout"},
    recursive_arg,
    make_folders_arg};
constexpr argument file_uid_arg{"--uid", kind::number, "user ID of the owner (default: that of the local file)"};
constexpr argument file_gid_arg{"--gid", kind::number, "group ID (default: that of the local file)"};
constexpr argument file_mode_arg{"--mode", kind::text, "permissions, like 0644 (default: those of the local file)"};
constexpr argument push_arguments[] = {
    {"FILE", kind::required_words, "files to upload (- for stdin), then INSTANCE/PATH"},
    recursive_arg,
    make_folders_arg,
    file_uid_arg,
    file_gid_arg,
    file_mode_arg};
constexpr argument edit_arguments[] = {{"INSTANCE/PATH", kind::required_positional, "file in an instance"}};
constexpr argument file_delete_arguments[] = {{"INSTANCE/PATH", kind::required_words, "files in instances"},
                                              recursive_arg};

constexpr argument disk_volumes_arg{
    "--disk-volumes", kind::text,
    "all-exclusive includes the custom volumes that no other instance uses (default: root)", "", "root all-exclusive"};
constexpr argument snapshot_create_arguments[] = {
    instance_arg,
    {"NAME", kind::positional, "name of the snapshot (default: the next numbered name)"},
    {"--stateful", kind::flag, "include the memory state"},
    {"--no-expiry", kind::flag, "never expire, regardless of snapshots.expiry"},
    {"--reuse", kind::flag, "replace an existing snapshot of this name"},
    disk_volumes_arg};
constexpr argument snapshot_list_arguments[] = {instance_arg, list_format, list_columns};
constexpr argument snapshot_delete_arguments[] = {
    instance_arg, {"SNAPSHOT", kind::words, "snapshot names"}, disk_volumes_arg};
constexpr argument snapshot_rename_arguments[] = {instance_arg,
                                                  {"SNAPSHOT", kind::required_positional, "name of the snapshot"},
                                                  {"NAME", kind::required_positional, "new name"}};
constexpr argument restore_arguments[] = {instance_arg,
                                          {"SNAPSHOT", kind::positional, "name, or INSTANCE/SNAPSHOT"},
                                          {"--stateful", kind::flag, "also restore the memory state"},
                                          disk_volumes_arg,
                                          trash_option,
                                          dry_run_option,
                                          plan_option};

constexpr argument source_arg{"SOURCE", kind::required_positional, "instance, or INSTANCE/SNAPSHOT"};
constexpr argument target_arg{"TARGET", kind::positional, "new name; REMOTE: or REMOTE:NAME on another server"};
constexpr argument transfer_arg{"--mode", kind::text, "transfer mode, pull or push (default: whichever can connect)",
                                "", "pull push"};
constexpr argument copy_arguments[] = {source_arg,
                                       target_arg,
                                       config_arg,
                                       device_arg,
                                       profile_arg,
                                       no_profiles_arg,
                                       ephemeral_arg,
                                       storage_arg,
                                       target_project_arg,
                                       instance_only_arg,
                                       {"--refresh", kind::flag, "update an existing copy on this server"},
                                       {"--allow-inconsistent", kind::flag, "continue if files change during the copy"},
                                       transfer_arg,
                                       member_arg};
constexpr argument move_arguments[] = {
    source_arg,        target_arg,      config_arg,  device_arg,
    profile_arg,       no_profiles_arg, storage_arg, target_project_arg,
    instance_only_arg, transfer_arg,    member_arg,  {"--stateless", kind::flag, "do not migrate a VM live"}};
constexpr argument rename_arguments[] = {source_arg, {"TARGET", kind::required_positional, "new name"}};

constexpr argument publish_arguments[] = {
    source_arg,
    {"MORE", kind::words, "REMOTE: for another server; KEY=VALUE for properties"},
    {"--alias", kind::texts, "alias of the image"},
    {"--reuse", kind::flag, "take the alias from the image that has it"},
    {"--public", kind::flag, "allow untrusted clients to download the image"},
    {"--compression", kind::text, "compression algorithm, or none"},
    {"--expire", kind::text, "expiry of the image, like 2030-01-31T00:00:00Z"},
    {"-f,--force", kind::flag, "stop a running instance, and start it again afterwards"}};
constexpr argument rebuild_arguments[] = {
    {"IMAGE", kind::required_positional, image_arg.help},
    {"INSTANCE", kind::positional, instance_arg.help},
    {"--empty", kind::flag, "rebuild the instance without an image"},
    {"-f,--force", kind::flag, "stop a running instance, and start it again afterwards"},
    trash_option,
    dry_run_option,
    plan_option};
constexpr argument update_arguments[] = {
    instance_arg,
    {"IMAGE", kind::positional, "the new image (default: the tag or alias that the instance came from)"},
    {"--timeout", kind::text, "seconds until it must be healthy (600), or that it must run if it has no probe (10)"},
    {"-y,--yes", kind::flag, "do not ask"},
    dry_run_option,
    plan_option};
constexpr argument top_arguments[] = {
    {"REMOTE", kind::positional, "remote server, with a colon: office:"},
    {"--all-projects", kind::flag, "instances of all projects"},
    {"--sort", kind::text, "cpu, memory, disk, network or name", "cpu", "cpu memory disk network name"},
    {"-n,--count", kind::number, "exit after this many tables (default: 1 if the output is no terminal)"}};
constexpr argument mount_arguments[] = {{"SOURCE", kind::required_positional, "INSTANCE or INSTANCE/PATH"},
                                        {"DIRECTORY", kind::required_positional, "mount point on this host"}};
constexpr argument sftp_arguments[] = {instance_arg};

constexpr argument file_pool_arg{"POOL", kind::required_positional, "storage pool, or REMOTE:POOL"};
constexpr argument volume_pull_arguments[] = {
    file_pool_arg,
    {"VOLUME/PATH", kind::required_words, "files to download, then the local TARGET; - for stdout"},
    recursive_arg,
    make_folders_arg};
constexpr argument volume_push_arguments[] = {
    {"FILE", kind::required_words, "files to upload (- for stdin), then POOL and VOLUME/PATH"},
    recursive_arg,
    make_folders_arg,
    file_uid_arg,
    file_gid_arg,
    file_mode_arg};
constexpr argument volume_file_edit_arguments[] = {file_pool_arg,
                                                   {"VOLUME/PATH", kind::required_positional, "file in a volume"}};
constexpr argument volume_file_delete_arguments[] = {
    file_pool_arg, {"VOLUME/PATH", kind::required_words, "files in volumes"}, recursive_arg};
constexpr argument volume_mount_arguments[] = {file_pool_arg,
                                               {"SOURCE", kind::required_positional, "VOLUME or VOLUME/PATH"},
                                               {"DIRECTORY", kind::required_positional, "mount point on this host"}};
constexpr argument volume_sftp_arguments[] = {file_pool_arg, {"VOLUME", kind::required_positional, "custom volume"}};

constexpr const char* about_filters =
    "    troupe list web                       names with this prefix\n"
    "    troupe list status=running type=virtual-machine\n"
    "    troupe list ipv4=10.0.0.0/24 status=running,frozen\n"
    "    troupe list u.role=web                a configuration key, abbreviated\n"
    "    troupe list office: -c ns4m -f csv    another server, other columns\n"
    "    troupe list -c n,limits.memory,user.owner\n\n"
    "Columns: n name, s state, 4 IPv4, 6 IPv6, t type, S snapshots, a architecture, b storage pool,\n"
    "c created, d description, D disk, e project, f F image, l last used, m memory, M memory in percent,\n"
    "N processes, p PID, P profiles, u CPU time, L location in a cluster.\n";

constexpr command table[] = {
    {"launch", "Create an instance and start it", launch_arguments, run_launch,
     "    troupe launch ubuntu:24.04 web\n"
     "    troupe launch images:debian/12 db --vm -c limits.memory=4GiB -d root,size=20GiB --wait agent\n"
     "    troupe launch debian/12 office:web <config.yaml\n"
     "\n"
     "A file or pipe on the standard input is read as the instance's YAML.\n"},
    {"create", "Create an instance without starting it", create_arguments, run_create,
     "    troupe create ubuntu:24.04 web -p default -p public\n"
     "    troupe create --empty --vm installer\n"},
    {"list", "List instances", list_arguments, run_list, about_filters},
    {"info", "Show the state of an instance, or information about the server", info_arguments, run_instance_info, "",
     usual_server::this_host_if_alone},
    {"top", "Show the CPU, memory, disk and network use of instances, until interrupted", top_arguments, run_top},
    {"start", "Start instances, or resume paused ones", start_arguments, run_start,
     "    troupe start web db --wait agent\n    troupe start --all\n"},
    {"stop", "Stop instances", stop_arguments, run_stop,
     "    troupe stop web --timeout 30\n    troupe stop --all --force\n"},
    {"restart", "Restart instances", restart_arguments, run_restart},
    {"pause", "Pause instances by freezing their processes", pause_arguments, run_pause},
    {"resume", "Resume paused instances", pause_arguments, run_resume},
    {"wait", "Wait until an instance reaches a state", wait_arguments, run_wait,
     "    troupe wait web agent --timeout 60    until it accepts commands\n"
     "    troupe wait job stopped\n\n"
     "Conditions: address, ipv4, ipv6, healthy, unhealthy, crashed, oom-killed, start-failed,\n"
     "restart-required.\n"},
    {"exec", "Run a command in an instance and return its exit code", exec_arguments, run_exec,
     "    troupe exec web -- systemctl status nginx\n"
     "    troupe exec web --user 1000 --env LANG=C.UTF-8 -- sh -c 'echo $LANG'\n"
     "    tar c . | troupe exec web -- tar x -C /srv\n"},
    {"shell", "Log in to an instance", shell_arguments, run_shell,
     "    troupe shell web\n    troupe shell web ubuntu\n"},
    {"console", "Attach to an instance's console", console_arguments, run_console,
     "    troupe console web\n    troupe console desktop --type=vga\n\n"
     "The screen opens in remote-viewer (package virt-viewer) or spicy. Without them, the command\n"
     "prints the address of a socket for another SPICE client, and serves it until Ctrl-C.\n"},
    {"logs", "Print an instance's console log or another of its logs", logs_arguments, run_logs},
    {"file pull", "Download files from instances", pull_arguments, run_file_pull,
     "    troupe file pull web/etc/hosts .\n"
     "    troupe file pull -r web/etc/nginx backup/\n"
     "    troupe file pull web/var/log/syslog - | tail\n"},
    {"file push", "Upload files to an instance", push_arguments, run_file_push,
     "    troupe file push index.html web/srv/www/ -p\n"
     "    date | troupe file push - web/root/date --mode 0600\n"},
    {"file edit", "Edit a file in an instance in an editor, or replace it from stdin", edit_arguments, run_file_edit},
    {"file delete", "Delete files in instances", file_delete_arguments, run_file_delete},
    {"file mount", "Mount an instance's files on this host with sshfs, until interrupted", mount_arguments,
     run_file_mount, "    troupe file mount web/srv ~/web\n"},
    {"file sftp", "Connect stdin and stdout to an instance's SFTP server", sftp_arguments, run_file_sftp,
     "    sftp -D 'troupe file sftp web'\n"},
    {"snapshot", "Create a snapshot of an instance", snapshot_create_arguments, run_snapshot_create,
     "    troupe snapshot web before-upgrade\n    troupe restore web before-upgrade\n"},
    {"snapshot create", "Create a snapshot of an instance", snapshot_create_arguments, run_snapshot_create},
    {"snapshot list", "List an instance's snapshots", snapshot_list_arguments, run_snapshot_list},
    {"snapshot rename", "Rename a snapshot", snapshot_rename_arguments, run_snapshot_rename},
    {"snapshot restore", "Restore an instance from a snapshot", restore_arguments, run_restore},
    {"snapshot delete", "Delete snapshots of an instance", snapshot_delete_arguments, run_snapshot_delete},
    {"restore", "Restore an instance from a snapshot", restore_arguments, run_restore},
    {"copy", "Copy an instance or snapshot, on one server or to another", copy_arguments, run_copy,
     "    troupe copy web web2\n"
     "    troupe copy web/before-upgrade old\n"
     "    troupe copy web office:\n"},
    {"move", "Move an instance to another name, pool, project or server", move_arguments, run_move,
     "    troupe move web --storage fast\n    troupe move web office:\n    troupe move web --target m2\n\n"
     "A running VM with migration.stateful=true keeps running. A running container that moves to\n"
     "another server is copied while it runs, stopped for the last changes, and started there.\n"},
    {"publish", "Create an image from an instance or snapshot", publish_arguments, run_publish,
     "    troupe publish web/tested --alias shop\n    troupe publish web office: --alias shop --reuse --force\n"},
    {"rebuild", "Replace an instance's root disk with a new one from an image", rebuild_arguments, run_rebuild,
     "    troupe rebuild debian/13 web\n"},
    {"update", "Update an application container to a new image, and roll back if it fails", update_arguments,
     run_update, "    troupe update web\n    troupe update web docker:nginx:1.28\n"},
    {"rename", "Rename an instance or snapshot", rename_arguments, run_rename},
    {"delete", "Delete instances or their snapshots", delete_arguments, run_delete,
     "    troupe delete web --force\n    troupe delete web/before-upgrade\n"},
};

constexpr command volume_file_table[] = {
    {"storage volume file pull", "Download files from custom volumes", volume_pull_arguments, run_file_pull,
     "    troupe storage volume file pull -r default data/www .\n"},
    {"storage volume file push", "Upload files to a custom volume", volume_push_arguments, run_volume_file_push,
     "    troupe storage volume file push index.html default data/www/ -p\n"},
    {"storage volume file edit", "Edit a file in a custom volume, or replace it from stdin", volume_file_edit_arguments,
     run_file_edit},
    {"storage volume file delete", "Delete files in custom volumes", volume_file_delete_arguments, run_file_delete},
    {"storage volume file mount", "Mount a custom volume on this host with sshfs, until interrupted",
     volume_mount_arguments, run_file_mount},
    {"storage volume file sftp", "Connect stdin and stdout to a custom volume's SFTP server", volume_sftp_arguments,
     run_file_sftp},
};

} // namespace

std::span<const command> instance_commands() noexcept { return table; }
std::span<const command> volume_file_commands() noexcept { return volume_file_table; }

} // namespace troupe
