#include "cli/cloud/runs.hpp"
#include "cli/list/list.hpp"

namespace troupe {
namespace {

using enum argument::kind;

namespace cloud_arg {
constexpr argument remote{"REMOTE", positional, "remote server, with a colon: office:"};
constexpr argument member{"MEMBER", required_positional, "name, or REMOTE:NAME"};
constexpr argument yes{"--yes", flag, "do not ask for confirmation"};
constexpr argument dry_run{"--dry-run", flag, "only show the plan"};
constexpr argument name{"--name", text, "name of this server in the cluster (default: the host name)"};
constexpr argument address{"--address", text, "IP or IP:PORT at which the other members reach this server"};
constexpr argument preseed{"--preseed", flag, "read MicroCloud's preseed from stdin; run this on every server"};
constexpr argument server{"--server", texts, "IP address of a waiting server, where multicast does not reach it"};
constexpr argument expect{"--expect", number, "do not ask: take this many servers that know the passphrase"};
constexpr argument skip_test{"--skip-gateway-test", flag, "for networks without DHCP, or whose gateway ignores pings"};
constexpr argument wipe{"--wipe", flag, "erase the data that the new disks hold"};
constexpr argument encrypt{"--encrypt", flag, "encrypt the new disks"};
constexpr argument device_class{"--class", text, "device class of the new disks, such as hdd, ssd or nvme"};
constexpr argument keep_disks{"--keep-disks", flag, "the member's host is reinstalled, and keeps its OSDs"};
} // namespace cloud_arg

constexpr argument cloud_init_arguments[] = {
    cloud_arg::preseed, cloud_arg::name,   cloud_arg::address,
    cloud_arg::server,  cloud_arg::expect, cloud_arg::skip_test,
    cloud_arg::dry_run, cloud_arg::yes,    {"--undo", flag, "delete the cloud, and restore the servers"}};
constexpr argument cloud_join_arguments[] = {cloud_arg::name, cloud_arg::address};
constexpr argument cloud_add_arguments[] = {
    {"MEMBERS", words, "members of the cluster that are not in the cloud (default: find waiting servers)"},
    cloud_arg::preseed,
    {"--replace", text, "first remove this member, which is lost for good"},
    cloud_arg::keep_disks,
    cloud_arg::server,
    cloud_arg::expect,
    cloud_arg::skip_test,
    cloud_arg::dry_run,
    cloud_arg::yes};
constexpr argument cloud_status_arguments[] = {cloud_arg::remote, list_format, list_columns};
constexpr argument cloud_remove_arguments[] = {
    cloud_arg::member,
    {"-f,--force", flag, "remove a member that is offline, or one whose data Ceph cannot move first"},
    cloud_arg::keep_disks,
    cloud_arg::dry_run,
    cloud_arg::yes};
constexpr argument disk_add_arguments[] = {
    cloud_arg::member,       {"DISKS", required_words, "paths of block devices on that member"},
    cloud_arg::wipe,         cloud_arg::encrypt,
    cloud_arg::device_class, cloud_arg::dry_run};
constexpr argument disk_remove_arguments[] = {
    cloud_arg::member,
    {"DISKS", required_words, "paths, or OSDs such as osd.3"},
    {"-f,--force", flag, "do not move the data off first, as for a disk that has failed"},
    cloud_arg::dry_run,
    cloud_arg::yes};
constexpr argument maintenance_enter_arguments[] = {
    cloud_arg::member,
    {"-f,--force", flag, "go on even if Ceph or OVN cannot work without the member"},
    cloud_arg::dry_run};
constexpr argument maintenance_exit_arguments[] = {cloud_arg::member, cloud_arg::dry_run};
constexpr argument cloud_upgrade_arguments[] = {
    cloud_arg::remote,
    {"--skip-install", flag, "only restart the services: the packages are upgraded already"},
    cloud_arg::dry_run,
    cloud_arg::yes};
constexpr argument cloud_shutdown_arguments[] = {cloud_arg::remote, cloud_arg::dry_run, cloud_arg::yes};
constexpr argument cloud_start_arguments[] = {cloud_arg::remote, cloud_arg::dry_run};
constexpr argument disk_replace_arguments[] = {cloud_arg::member,
                                               {"OLD", required_positional, "path, or an OSD such as osd.3"},
                                               {"NEW", required_positional, "path of a block device on that member"},
                                               cloud_arg::wipe,
                                               cloud_arg::encrypt,
                                               cloud_arg::device_class,
                                               cloud_arg::dry_run,
                                               cloud_arg::yes};
constexpr argument cloud_reboot_arguments[] = {
    cloud_arg::remote, {"--member", text, "reboot only this member"}, cloud_arg::dry_run, cloud_arg::yes};
constexpr argument cloud_recover_arguments[] = {
    cloud_arg::remote,
    {"-f,--force", flag, "go on without offline members and broken monitors, for good"},
    cloud_arg::dry_run,
    cloud_arg::yes};
constexpr argument cloud_pool_arguments[] = {{"POOL", required_positional, "name, or REMOTE:NAME"},
                                             {"CLASS", required_positional, "device class, such as hdd or ssd; or all"},
                                             cloud_arg::dry_run,
                                             cloud_arg::yes};
constexpr argument service_add_arguments[] = {
    {"SERVICE", required_positional, "ceph, cephfs or ovn; or REMOTE:SERVICE"},
    {"DEVICES", words, "MEMBER:DISK for ceph; MEMBER:INTERFACE for the uplink of ovn"},
    cloud_arg::wipe,
    cloud_arg::encrypt,
    cloud_arg::device_class,
    {"--public-network", text, "ceph: subnet for its clients"},
    {"--internal-network", text, "ceph: subnet for its replication"},
    {"--ipv4-gateway", text, "ovn: of the uplink, such as 192.0.2.1/24"},
    {"--ipv4-range", text, "ovn: addresses for its routers, as FIRST-LAST"},
    {"--ipv6-gateway", text, "ovn: of the uplink, such as 2001:db8::1/64"},
    {"--dns-servers", text, "ovn: separated by commas (default: the gateways)"},
    {"--vlan", text, "ovn: of the uplink"},
    cloud_arg::skip_test,
    cloud_arg::dry_run,
    cloud_arg::yes};

constexpr command cloud_table[] = {
    {"cloud init", "Turn servers into a cluster with storage and a network", cloud_init_arguments, run_cloud_init,
     "    m1$ troupe cloud init                shows a passphrase, then asks about servers, disks and the network\n"
     "    m2$ troupe cloud join                asks for the passphrase\n\n"
     "After a failure, the same command completes the cloud.\n",
     usual_server::this_host},
    {"cloud join", "Wait until `cloud init` or `cloud add` selects this server", cloud_join_arguments, run_cloud_join,
     "", usual_server::this_host},
    {"cloud status", "Show the members, their services and disks, and all problems", cloud_status_arguments,
     run_cloud_status, "The exit code is 1 if there is a problem.\n"},
    {"cloud add", "Add servers to the cloud", cloud_add_arguments, run_cloud_add,
     "    m1$ troupe cloud add --replace m3\n"
     "    m4$ troupe cloud join\n",
     usual_server::this_host},
    {"cloud remove", "Remove a member from the cloud and the cluster", cloud_remove_arguments, run_cloud_remove},
    {"cloud disk add", "Add disks of a member to Ceph", disk_add_arguments, run_cloud_disk_add},
    {"cloud disk remove", "Move the data off disks, and remove them from Ceph", disk_remove_arguments,
     run_cloud_disk_remove},
    {"cloud disk replace", "Replace a dead or working disk of Ceph by a new one", disk_replace_arguments,
     run_cloud_disk_replace},
    {"cloud pool", "Create or move a storage pool on the Ceph disks of one class", cloud_pool_arguments,
     run_cloud_pool},
    {"cloud service add", "Add Ceph, CephFS or OVN to the cloud", service_add_arguments, run_cloud_service_add,
     "    m1$ troupe cloud service add ceph m1:/dev/sdb m2:/dev/sdb m3:/dev/sdb\n"},
    {"cloud recover", "Rebuild Ceph's monitors and OVN's databases", cloud_recover_arguments, run_cloud_recover},
    {"cloud reboot", "Evacuate, reboot and restore one member after the other", cloud_reboot_arguments,
     run_cloud_reboot},
    {"cloud maintenance enter", "Evacuate a member, and stop its services", maintenance_enter_arguments,
     run_cloud_maintenance_enter},
    {"cloud maintenance exit", "Start a member's services, and bring its instances back", maintenance_exit_arguments,
     run_cloud_maintenance_exit},
    {"cloud upgrade", "Upgrade Troupe, Ceph and OVN on one member after the other", cloud_upgrade_arguments,
     run_cloud_upgrade},
    {"cloud shutdown", "Stop all instances, then Ceph and OVN", cloud_shutdown_arguments, run_cloud_shutdown},
    {"cloud start", "Start Ceph and OVN, then the instances that the shutdown has stopped", cloud_start_arguments,
     run_cloud_start},
};

} // namespace

std::span<const command> cloud_commands() noexcept { return cloud_table; }

} // namespace troupe
