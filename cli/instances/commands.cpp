#include "cli/instances/runs.hpp"
#include "cli/instances/wait_for_state.hpp"
#include "cli/list/list.hpp"

namespace troupe {
namespace {

using kind = argument::kind;

constexpr argument instance_arg{"INSTANCE", kind::required_positional, "its name, or REMOTE:NAME"};
constexpr argument instances_arg{"INSTANCE", kind::words, "their names; REMOTE:NAME on another server"};
constexpr argument all_arg{"--all", kind::flag,
                           "all instances of the project instead, or of the remotes that are named"};

constexpr argument config_arg{"-c,--config", kind::texts, "a configuration key: KEY=VALUE"};
constexpr argument device_arg{"-d,--device", kind::texts, "a device's key: DEVICE,KEY=VALUE"};
constexpr argument profile_arg{"-p,--profile", kind::texts, "a profile to apply (default: `default`)"};
constexpr argument no_profiles_arg{"--no-profiles", kind::flag, "apply no profile"};
constexpr argument ephemeral_arg{"-e,--ephemeral", kind::flag, "delete it when it stops"};
constexpr argument storage_arg{"-s,--storage", kind::text, "the storage pool of its disk"};
constexpr argument network_arg{"-n,--network", kind::text, "the network of its card"};
constexpr argument size_arg{"-t,--type", kind::text, "its size: c2-m4 (2 processors, 4 GiB), t3.micro, ..."};
constexpr argument vm_arg{"--vm", kind::flag, "a virtual machine instead of a container"};
constexpr argument empty_arg{"--empty", kind::flag, "without an image"};
constexpr argument image_arg{"IMAGE", kind::positional, "ubuntu:24.04, images:debian/12, or an image of the server"};
constexpr argument name_arg{"NAME", kind::positional, "its name, or REMOTE:NAME (default: the server finds one)"};
constexpr argument console_arg{"--console", kind::flag, "then sit down at its console"};
constexpr argument wait_arg{"--wait", kind::text, "then wait until it is so: running, agent (takes commands), ...", "",
                            states_to_wait_for};
constexpr argument wait_timeout_arg{"--timeout", kind::number, "give up waiting after this many seconds"};
constexpr argument instance_only_arg{"--instance-only", kind::flag, "without its snapshots"};
constexpr argument target_project_arg{"--target-project", kind::text, "the project it goes to"};
constexpr argument member_arg{"--target", kind::text, "in a cluster: the member it goes to, or @GROUP"};

constexpr argument launch_arguments[] = {
    image_arg, name_arg, profile_arg,   no_profiles_arg, config_arg,  device_arg, storage_arg,      network_arg,
    size_arg,  vm_arg,   ephemeral_arg, empty_arg,       console_arg, wait_arg,   wait_timeout_arg, member_arg};
constexpr argument create_arguments[] = {image_arg,     name_arg,    profile_arg, no_profiles_arg, config_arg,
                                         device_arg,    storage_arg, network_arg, size_arg,        vm_arg,
                                         ephemeral_arg, empty_arg,   member_arg};

constexpr argument list_arguments[] = {
    {"FILTER", kind::words, "REMOTE:, how names begin, an expression for whole names, or KEY=VALUE"},
    list_format,
    list_columns,
    {"--fast", kind::flag, "only what needs no measuring"},
    {"--all-projects", kind::flag, "of all projects"},
};

constexpr argument info_arguments[] = {
    {"INSTANCE", kind::positional, "its name (default: the server itself)"},
    {"-f,--format", kind::text, "text, json or yaml", "text", "text json yaml"},
    {"--show-log", kind::flag, "also the end of its log"},
    {"--target", kind::text, "in a cluster: the member whose facts are shown"},
};

constexpr argument start_arguments[] = {
    instances_arg, all_arg,  {"--stateless", kind::flag, "boot anew, also if its state was kept"},
    console_arg,   wait_arg, wait_timeout_arg};
constexpr argument stop_timeout_arg{"--timeout", kind::number, "seconds that it gets (default: as long as it takes)"};
constexpr argument force_arg{"-f,--force", kind::flag, "without asking those inside"};
constexpr argument stop_arguments[] = {instances_arg,
                                       all_arg,
                                       force_arg,
                                       stop_timeout_arg,
                                       {"--stateful", kind::flag, "keep what is in memory for the next start"}};
constexpr argument restart_arguments[] = {instances_arg, all_arg, force_arg, stop_timeout_arg, console_arg, wait_arg};
constexpr argument pause_arguments[] = {instances_arg, all_arg};
constexpr argument delete_arguments[] = {{"INSTANCE", kind::required_words, "their names; NAME/SNAPSHOT is a snapshot"},
                                         {"-f,--force", kind::flag, "stop those that run"}};
constexpr argument wait_arguments[] = {
    instance_arg,
    {"STATE", kind::required_positional, "running, stopped, paused, ready, agent or deleted", "", states_to_wait_for},
    wait_timeout_arg};

constexpr argument environment_arg{"--env", kind::texts, "a variable: NAME=VALUE"};
constexpr argument user_arg{"--user", kind::number, "the id that it runs as", "0"};
constexpr argument group_arg{"--group", kind::number, "the id of its group", "0"};
constexpr argument directory_arg{"--cwd", kind::text, "the folder that it begins in (default: the user's home)"};
constexpr argument forced_arg{"-t,--force-interactive", kind::flag, "on a terminal"};
constexpr argument refused_arg{"-T,--force-noninteractive", kind::flag, "without a terminal"};
constexpr argument mode_arg{"--mode", kind::text, "auto: a terminal if there is one here", "auto",
                            "auto interactive non-interactive"};
constexpr argument no_stdin_arg{"-n,--disable-stdin", kind::flag, "nothing comes from the standard input"};
constexpr argument exec_arguments[] = {instance_arg,    {"COMMAND", kind::command_line, "with its arguments"},
                                       environment_arg, user_arg,
                                       group_arg,       directory_arg,
                                       forced_arg,      refused_arg,
                                       mode_arg,        no_stdin_arg};
constexpr argument shell_arguments[] = {
    instance_arg, {"USER", kind::positional, "whose (default: root's)"}, environment_arg};

constexpr argument console_arguments[] = {instance_arg,
                                          {"--show-log", kind::flag, "print what was shown there instead"}};
constexpr argument logs_arguments[] = {
    instance_arg,
    {"FILE", kind::positional, "one of its logs (default: what its console has shown)"},
    {"--list", kind::flag, "which logs there are"}};

constexpr argument recursive_arg{"-r,--recursive", kind::flag, "folders with all that is in them"};
constexpr argument make_folders_arg{"-p,--create-dirs", kind::flag, "make the folders that are missing"};
constexpr argument pull_arguments[] = {
    {"INSTANCE/PATH", kind::required_words, "what to fetch; then the TARGET here, where - prints it"},
    recursive_arg,
    make_folders_arg};
constexpr argument push_arguments[] = {
    {"FILE", kind::required_words, "what to send, - for the standard input; then INSTANCE/PATH"},
    recursive_arg,
    make_folders_arg,
    {"--uid", kind::number, "its owner's id (default: as here)"},
    {"--gid", kind::number, "its group's id (default: as here)"},
    {"--mode", kind::text, "its rights, like 0644 (default: as here)"}};
constexpr argument edit_arguments[] = {{"INSTANCE/PATH", kind::required_positional, "the file"}};
constexpr argument file_delete_arguments[] = {{"INSTANCE/PATH", kind::required_words, "the files"}, recursive_arg};

constexpr argument snapshot_create_arguments[] = {
    instance_arg,
    {"NAME", kind::positional, "of the snapshot (default: the server counts)"},
    {"--stateful", kind::flag, "with what is in memory"},
    {"--no-expiry", kind::flag, "it never expires, whatever the configuration says"},
    {"--reuse", kind::flag, "in place of one that has this name"}};
constexpr argument snapshot_list_arguments[] = {instance_arg, list_format, list_columns};
constexpr argument snapshot_delete_arguments[] = {instance_arg, {"SNAPSHOT", kind::words, "their names"}};
constexpr argument snapshot_rename_arguments[] = {instance_arg,
                                                  {"SNAPSHOT", kind::required_positional, "its name"},
                                                  {"NAME", kind::required_positional, "its new name"}};
constexpr argument restore_arguments[] = {instance_arg,
                                          {"SNAPSHOT", kind::positional, "its name; or INSTANCE/SNAPSHOT"},
                                          {"--stateful", kind::flag, "go on with what was in memory"}};

constexpr argument source_arg{"SOURCE", kind::required_positional, "an instance, or INSTANCE/SNAPSHOT"};
constexpr argument target_arg{"TARGET", kind::positional, "the new name; REMOTE: or REMOTE:NAME on another server"};
constexpr argument transfer_arg{"--mode", kind::text, "pull or push: who connects to whom (default: whoever can)", "",
                                "pull push"};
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
                                       {"--refresh", kind::flag, "bring an existing copy up to date"},
                                       {"--allow-inconsistent", kind::flag, "go on if files change meanwhile"},
                                       transfer_arg,
                                       member_arg};
constexpr argument move_arguments[] = {
    source_arg,        target_arg,
    config_arg,        device_arg,
    profile_arg,       no_profiles_arg,
    storage_arg,       target_project_arg,
    instance_only_arg, transfer_arg,
    member_arg,        {"--stateless", kind::flag, "with --target: restart a virtual machine that could move live"}};
constexpr argument rename_arguments[] = {source_arg, {"TARGET", kind::required_positional, "its new name"}};

constexpr const char* about_filters =
    "    troupe list web                       names that begin with it\n"
    "    troupe list status=running type=virtual-machine\n"
    "    troupe list ipv4=10.0.0.0/24 status=running,frozen\n"
    "    troupe list u.role=web                a configuration key, abbreviated\n"
    "    troupe list office: -c ns4m -f csv    another server, other columns\n"
    "    troupe list -c n,limits.memory,user.owner\n"
    "\n"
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
    {"info", "Show an instance's state, or the server's facts", info_arguments, run_instance_info, "",
     usual_server::this_host_if_alone},
    {"start", "Start instances; paused ones go on", start_arguments, run_start,
     "    troupe start web db --wait agent\n    troupe start --all\n"},
    {"stop", "Stop instances", stop_arguments, run_stop,
     "    troupe stop web --timeout 30\n    troupe stop --all --force\n"},
    {"restart", "Restart instances", restart_arguments, run_restart},
    {"pause", "Pause instances: their processes get no time", pause_arguments, run_pause},
    {"resume", "Let paused instances go on", pause_arguments, run_resume},
    {"wait", "Wait until an instance is in a state", wait_arguments, run_wait,
     "    troupe wait web agent --timeout 60    until commands can be run in it\n"
     "    troupe wait job stopped\n"},
    {"exec", "Run a command in an instance, and end as it does", exec_arguments, run_exec,
     "    troupe exec web -- systemctl status nginx\n"
     "    troupe exec web --user 1000 --env LANG=C.UTF-8 -- sh -c 'echo $LANG'\n"
     "    tar c . | troupe exec web -- tar x -C /srv\n"},
    {"shell", "Log in to an instance", shell_arguments, run_shell,
     "    troupe shell web\n    troupe shell web ubuntu\n"},
    {"console", "Sit down at an instance's console", console_arguments, run_console},
    {"logs", "Print what an instance's console has shown, or one of its logs", logs_arguments, run_logs},
    {"file pull", "Fetch files from instances", pull_arguments, run_file_pull,
     "    troupe file pull web/etc/hosts .\n"
     "    troupe file pull -r web/etc/nginx backup/\n"
     "    troupe file pull web/var/log/syslog - | tail\n"},
    {"file push", "Send files to an instance", push_arguments, run_file_push,
     "    troupe file push index.html web/srv/www/ -p\n"
     "    date | troupe file push - web/root/date --mode 0600\n"},
    {"file edit", "Change a file of an instance in an editor, or from the standard input", edit_arguments,
     run_file_edit},
    {"file delete", "Delete files of instances", file_delete_arguments, run_file_delete},
    {"snapshot", "Take a snapshot of an instance", snapshot_create_arguments, run_snapshot_create,
     "    troupe snapshot web before-upgrade\n    troupe restore web before-upgrade\n"},
    {"snapshot create", "Take a snapshot of an instance", snapshot_create_arguments, run_snapshot_create},
    {"snapshot list", "List an instance's snapshots", snapshot_list_arguments, run_snapshot_list},
    {"snapshot rename", "Give a snapshot another name", snapshot_rename_arguments, run_snapshot_rename},
    {"snapshot restore", "Bring an instance back to a snapshot", restore_arguments, run_restore},
    {"snapshot delete", "Delete snapshots of an instance", snapshot_delete_arguments, run_snapshot_delete},
    {"restore", "Bring an instance back to a snapshot", restore_arguments, run_restore},
    {"copy", "Copy an instance or snapshot, also to another server", copy_arguments, run_copy,
     "    troupe copy web web2\n"
     "    troupe copy web/before-upgrade old\n"
     "    troupe copy web office:\n"},
    {"move", "Move an instance to another name, pool, project or server", move_arguments, run_move,
     "    troupe move web --storage fast\n    troupe move web office:\n    troupe move web --target m2\n"},
    {"rename", "Give an instance or snapshot another name", rename_arguments, run_rename},
    {"delete", "Delete instances, or snapshots of them", delete_arguments, run_delete,
     "    troupe delete web --force\n    troupe delete web/before-upgrade\n"},
};

} // namespace

std::span<const command> instance_commands() noexcept { return table; }

} // namespace troupe
