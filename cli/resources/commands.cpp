#include "cli/base/command.hpp"

#include "cli/list/list.hpp"
#include "cli/resources/arguments.hpp"
#include "cli/resources/image.hpp"
#include "cli/resources/kinds.hpp"
#include "cli/resources/runs.hpp"
#include "cli/resources/verbs.hpp"
#include "cli/resources/volume.hpp"
#include "cli/tasks/dry_run.hpp"

namespace troupe {

namespace arg {
namespace {
using kind = argument::kind;
constexpr argument expanded{"-e,--expanded", kind::flag, "include what is inherited from profiles"};
constexpr argument instance{"INSTANCE", kind::required_positional, "name, or REMOTE:NAME"};
constexpr argument profile{"PROFILE", kind::required_positional, "name, or REMOTE:NAME"};
constexpr argument network{"NETWORK", kind::required_positional, "name, or REMOTE:NAME"};
constexpr argument project{"PROJECT", kind::required_positional, "name, or REMOTE:NAME"};
constexpr argument uefi_variable{"VARIABLE", kind::required_positional, "NAME-GUID"};
constexpr argument uefi_settings{"SETTINGS", kind::required_words,
                                 "NAME-GUID=DATA, with the data in hexadecimal digits"};
constexpr argument device{"DEVICE", kind::required_positional, "name of the device"};
constexpr argument any_device{"DEVICE", kind::positional,
                              "name of the device (default: that of the network or volume)"};
constexpr argument device_type{"TYPE", kind::required_positional, "disk, nic, proxy, gpu, usb, unix-char, ..."};
constexpr argument target_project{"--target-project", kind::text, "destination project"};
constexpr argument pool{"POOL", kind::required_positional, "storage pool, or REMOTE:POOL"};
constexpr argument volume{"VOLUME", kind::required_positional, "name of the volume; VOLUME/SNAPSHOT for a snapshot"};
constexpr argument configured{"INSTANCE", kind::positional,
                              "instance, INSTANCE/SNAPSHOT, or REMOTE: (default: the server)"};
constexpr argument nic{"NIC", kind::positional, "interface name inside the instance, like eth0"};
constexpr argument path{"PATH", kind::positional, "mount path inside the instance; DEVICE may be omitted"};
constexpr argument from_volume{"POOL/VOLUME", kind::required_positional, "volume, or a snapshot of it"};
constexpr argument to_volume{"TARGET", kind::required_positional, "POOL/VOLUME"};
constexpr argument image{"IMAGE", kind::required_positional, "alias, fingerprint or fingerprint prefix; REMOTE:IMAGE"};
constexpr argument alias{"ALIAS", kind::required_positional, "alias, or REMOTE:ALIAS"};
} // namespace
} // namespace arg

namespace {

using kind = argument::kind;

constexpr argument list_arguments[] = {arg::remote, list_format, list_columns};
template <const argument& Name, const argument&... More>
constexpr argument one_arguments[] = {Name, More...};
template <const argument& Name>
constexpr argument many_arguments[] = {arg::several(Name)};
template <const argument& Name>
constexpr argument rename_arguments[] = {Name, arg::new_name};

constexpr argument config_show_arguments[] = {arg::configured, arg::expanded, arg::member};
constexpr argument config_edit_arguments[] = {arg::configured, arg::member};
constexpr argument config_get_arguments[] = {
    {"WORDS", kind::required_words, "[INSTANCE] KEY; without an instance, a key of the server"},
    arg::expanded,
    arg::property,
    arg::member};
constexpr argument config_set_arguments[] = {
    {"WORDS", kind::required_words, "[INSTANCE] KEY=VALUE...; KEY=- reads the value from stdin, KEY= removes the key"},
    arg::property,
    arg::member};

template <const argument& Name>
constexpr argument device_list_arguments[] = {Name};
template <const argument& Name>
constexpr argument device_show_arguments[] = {Name, arg::expanded};
template <const argument& Name>
constexpr argument device_add_arguments[] = {Name, arg::device, arg::device_type, arg::settings};
template <const argument& Name>
constexpr argument device_remove_arguments[] = {Name, {"DEVICES", kind::required_words, "names of the devices"}};
template <const argument& Name>
constexpr argument device_set_arguments[] = {Name, arg::device, arg::settings};
template <const argument& Name>
constexpr argument device_get_arguments[] = {Name, arg::device, arg::key};

constexpr argument project_delete_arguments[] = {
    arg::several(arg::project),
    {"-f,--force", kind::flag, "also delete what it holds; instances and volumes go to its trash, if it has one"},
    {"--tenant", kind::flag, "as --force, with the clients, groups and user's bridge that only it has"},
    {"--yes", kind::flag, "with --force: do not ask"}};

constexpr argument profile_of_instance_arguments[] = {arg::instance, arg::profile};
constexpr argument assign_arguments[] = {
    arg::instance, {"PROFILES", kind::required_positional, "complete list of profiles (comma-separated)"}};
constexpr argument profile_copy_arguments[] = {arg::profile, arg::new_name, arg::target_project};

constexpr argument network_create_arguments[] = {
    arg::network,
    arg::settings,
    {"-t,--type", kind::text,
     "bridge, macvlan, ovn or physical (default: bridge, or ovn in a project with its own networks)"},
    arg::description,
    arg::member};
constexpr argument network_attach_arguments[] = {arg::network, arg::instance, arg::any_device, arg::nic};
constexpr argument network_attach_profile_arguments[] = {arg::network, arg::profile, arg::any_device, arg::nic};
constexpr argument network_detach_arguments[] = {arg::network, arg::instance, arg::any_device};
constexpr argument network_detach_profile_arguments[] = {arg::network, arg::profile, arg::any_device};
template <const argument& Name>
constexpr argument table_arguments[] = {Name, list_format, list_columns};

constexpr argument pool_create_arguments[] = {
    arg::pool,
    {"DRIVER", kind::required_positional, "btrfs, ceph, cephfs, cephobject, dir, lvm or zfs"},
    arg::settings,
    arg::description,
    arg::member};
constexpr argument pool_info_arguments[] = {arg::pool, {"--bytes", kind::flag, "show sizes in bytes"}, arg::member};

constexpr argument volume_list_arguments[] = {
    {"POOL", kind::positional, "only the volumes of this pool, or REMOTE:POOL"}, list_format, list_columns};
constexpr argument volume_arguments[] = {arg::pool, arg::volume, arg::member};
constexpr argument volume_many_arguments[] = {
    arg::pool, arg::several(arg::volume), arg::member, trash_option, dry_run_option, plan_option};
constexpr argument volume_get_arguments[] = {arg::pool, arg::volume, arg::key, arg::property, arg::member};
constexpr argument volume_set_arguments[] = {arg::pool, arg::volume, arg::settings, arg::property, arg::member};
constexpr argument volume_rename_arguments[] = {arg::pool, arg::volume, arg::new_name, arg::member};
constexpr argument volume_create_arguments[] = {
    arg::pool,
    arg::volume,
    arg::settings,
    {"--type", kind::text, "filesystem, or block for a VM disk (default: filesystem)", "", "filesystem block"},
    arg::description,
    arg::member};
constexpr argument volume_attach_arguments[] = {arg::pool, arg::volume, arg::instance, arg::any_device, arg::path};
constexpr argument volume_attach_profile_arguments[] = {arg::pool, arg::volume, arg::profile, arg::any_device,
                                                        arg::path};
constexpr argument volume_detach_arguments[] = {arg::pool, arg::volume, arg::instance, arg::any_device};
constexpr argument volume_detach_profile_arguments[] = {arg::pool, arg::volume, arg::profile, arg::any_device};
constexpr argument volume_mode{"--mode", kind::text, "transfer mode, pull or push (default: whichever can connect)", "",
                               "pull push"};
constexpr argument volume_destination{"--destination-target", kind::text, "cluster member that receives the volume"};
constexpr argument volume_copy_arguments[] = {arg::from_volume,
                                              arg::to_volume,
                                              arg::settings,
                                              {"--volume-only", kind::flag, "omit the snapshots"},
                                              {"--refresh", kind::flag, "update an existing copy"},
                                              arg::target_project,
                                              arg::member,
                                              volume_destination,
                                              volume_mode};
constexpr argument volume_move_arguments[] = {arg::from_volume, arg::to_volume,     arg::target_project,
                                              arg::member,      volume_destination, volume_mode};
constexpr argument volume_snapshot_arguments[] = {
    arg::pool,
    arg::volume,
    {"SNAPSHOT", kind::positional, "name of the snapshot (default: the next numbered name)"},
    {"--no-expiry", kind::flag, "never expire, regardless of snapshots.expiry"},
    arg::member};
constexpr argument volume_restore_arguments[] = {
    arg::pool,   arg::volume,  {"SNAPSHOT", kind::required_positional, "name of the snapshot"},
    arg::member, trash_option, dry_run_option,
    plan_option};

constexpr argument image_arguments[] = {arg::image};
constexpr argument vm_image{"--vm", kind::flag, "on an image server: the VM image of that alias"};
constexpr argument image_show_arguments[] = {arg::image, vm_image};
constexpr argument image_property_arguments[] = {arg::image, arg::key, vm_image};
constexpr argument images_arguments[] = {arg::several(arg::image)};
constexpr argument image_list_arguments[] = {
    {"FILTERS", kind::words, "REMOTE:, a part of an alias or fingerprint, KEY=VALUE like type=container or os=Debian"},
    list_format,
    list_columns,
    {"--all-projects", kind::flag, "list the images of all projects"}};
constexpr argument alias_list_arguments[] = {
    {"FILTERS", kind::words, "REMOTE:, and parts of aliases"}, list_format, list_columns};
constexpr argument alias_create_arguments[] = {
    arg::alias, {"IMAGE", kind::required_positional, "fingerprint or another alias of the image"}, arg::description};
constexpr argument image_export_arguments[] = {
    arg::image, {"TARGET", kind::positional, "directory, or a file name without extension", "."}};
constexpr argument image_copy_arguments[] = {
    arg::image,
    {"TARGET", kind::required_positional, "destination server, with a colon: office:"},
    {"--alias", kind::text, "alias on the destination"},
    {"--copy-aliases", kind::flag, "also create the aliases that it has at the source"},
    {"--public", kind::flag, "allow untrusted clients to download the copy"},
    {"--auto-update", kind::flag, "keep the copy up to date with its image server"},
    {"--vm", kind::flag, "on an image server: the VM image of that alias"},
    arg::target_project};
constexpr argument image_get_arguments[] = {arg::image, arg::key};
constexpr argument image_set_arguments[] = {arg::image, arg::settings};

template <resource_verb Do>
constexpr auto of_instance = with<named<instance_kind>, Do>;
template <resource_verb Do>
constexpr auto of_profile = with<named<profile_kind>, Do>;
template <resource_verb Do>
constexpr auto of_volume = with<find_named_volume, Do>;
template <resource_verb Do>
constexpr auto of_image = with<find_named_image, Do>;
template <resource_verb Do>
constexpr auto of_alias = with<find_named_alias, Do>;

constexpr command table[] = {
    {"config show", "Show the configuration of an instance or of the server", config_show_arguments, run_config_show},
    {"config edit", "Edit the configuration in an editor, or from YAML on stdin", config_edit_arguments,
     run_config_edit,
     "    troupe config show web >web.yaml\n"
     "    troupe config edit web <web.yaml\n"
     "    troupe config edit                                  server configuration\n"},
    {"config get", "Print a configuration key of an instance or of the server", config_get_arguments, run_config_get},
    {"config set", "Set configuration keys of an instance or of the server", config_set_arguments, run_config_set,
     "    troupe config set web limits.memory=2GiB limits.cpu=2\n"
     "    troupe config set web cloud-init.user-data=- <user-data.yaml\n"
     "    troupe config set core.https_address=:8443         a server key\n"},
    {"config unset", "Unset a configuration key of an instance or of the server", config_get_arguments,
     run_config_unset},
    {"config device list", "List an instance's own devices", device_list_arguments<arg::instance>,
     of_instance<list_devices>},
    {"config device show", "Show an instance's own devices", device_show_arguments<arg::instance>,
     of_instance<show_devices>},
    {"config device add", "Add a device to an instance", device_add_arguments<arg::instance>, of_instance<add_device>,
     "    troupe config device add web data disk source=/srv/data path=/data\n"
     "    troupe config device add web http proxy listen=tcp:0.0.0.0:80 connect=tcp:127.0.0.1:80\n"},
    {"config device remove", "Remove devices from an instance", device_remove_arguments<arg::instance>,
     of_instance<remove_devices>},
    {"config device get", "Print a key of a device", device_get_arguments<arg::instance>, of_instance<get_device_key>},
    {"config device set", "Set keys of a device", device_set_arguments<arg::instance>, of_instance<set_device_keys>},
    {"config device unset", "Unset a key of a device", device_get_arguments<arg::instance>,
     of_instance<unset_device_key>},
    {"config device override", "Override a device from a profile for one instance", device_set_arguments<arg::instance>,
     of_instance<override_device>, "    troupe config device override web root size=20GiB\n"},
    {"config uefi show", "Show the UEFI variables of a VM", one_arguments<arg::instance>, run_uefi_show},
    {"config uefi edit", "Edit the UEFI variables in an editor, or from YAML on stdin", one_arguments<arg::instance>,
     run_uefi_edit},
    {"config uefi get", "Show a UEFI variable", one_arguments<arg::instance, arg::uefi_variable>, run_uefi_get},
    {"config uefi set", "Set UEFI variables of a stopped VM", one_arguments<arg::instance, arg::uefi_settings>,
     run_uefi_set, "    troupe config uefi set vm1 Timeout-8be4df61-93ca-11d2-aa0d-00e098032b8c=0500\n"},
    {"config uefi unset", "Remove a UEFI variable of a stopped VM", one_arguments<arg::instance, arg::uefi_variable>,
     run_uefi_unset},

    {"profile copy", "Copy a profile", profile_copy_arguments, run_profile_copy},
    {"profile add", "Add a profile to an instance", profile_of_instance_arguments, run_profile_add},
    {"profile remove", "Remove a profile from an instance", profile_of_instance_arguments, run_profile_remove},
    {"profile assign", "Replace the profiles of an instance", assign_arguments, run_profile_assign,
     "    troupe profile assign web default,public\n"},
    {"profile device list", "List a profile's devices", device_list_arguments<arg::profile>, of_profile<list_devices>},
    {"profile device show", "Show a profile's devices", device_list_arguments<arg::profile>, of_profile<show_devices>},
    {"profile device add", "Add a device to a profile", device_add_arguments<arg::profile>, of_profile<add_device>},
    {"profile device remove", "Remove devices from a profile", device_remove_arguments<arg::profile>,
     of_profile<remove_devices>},
    {"profile device get", "Print a key of a device", device_get_arguments<arg::profile>, of_profile<get_device_key>},
    {"profile device set", "Set keys of a device", device_set_arguments<arg::profile>, of_profile<set_device_keys>},
    {"profile device unset", "Unset a key of a device", device_get_arguments<arg::profile>,
     of_profile<unset_device_key>},

    {"image list", "List images", image_list_arguments, run_image_list,
     "    troupe image list images: debian                    images on an image server\n"
     "    troupe image list images:debian/12 amd64\n"
     "    troupe image list type=virtual-machine -c lsu\n"},
    {"image show", "Show an image as YAML", image_show_arguments, run_image_show},
    {"image info", "Show a summary of an image", image_show_arguments, run_image_info,
     "    troupe image info images:debian/12\n    troupe image info ubuntu:24.04 --vm\n"},
    {"image edit", "Edit an image's properties in an editor, or from YAML on stdin", image_arguments,
     of_image<edit_resource>},
    {"image get-property", "Print a property of an image", image_property_arguments, run_image_get_property},
    {"image set-property", "Set properties of an image", image_set_arguments, of_image<set_keys>},
    {"image unset-property", "Unset a property of an image", image_get_arguments, of_image<unset_key>},
    {"image export", "Export an image to files", image_export_arguments, run_image_export},
    {"image copy", "Copy an image to another server or project", image_copy_arguments, run_image_copy,
     "    troupe image copy images:debian/12 local: --copy-aliases --auto-update\n"
     "    troupe image copy mine office: --alias mine\n"},
    {"image refresh", "Download images again if their source has changed", images_arguments, run_image_refresh},
    {"image delete", "Delete images", images_arguments, with_each<find_named_image, delete_resource>},
    {"image alias list", "List image aliases", alias_list_arguments, run_alias_list},
    {"image alias create", "Create an image alias", alias_create_arguments, run_alias_create},
    {"image alias rename", "Rename an image alias", rename_arguments<arg::alias>, of_alias<rename_resource>},
    {"image alias delete", "Delete image aliases, keeping the images", many_arguments<arg::alias>,
     with_each<find_named_alias, delete_resource>},

    {"network list", "List networks, including the host's interfaces", list_arguments, run_network_list},
    {"network info", "Show a network's addresses and traffic", one_arguments<arg::network, arg::member>,
     run_network_info},
    {"network list-leases", "List DHCP leases", table_arguments<arg::network>, run_network_leases},
    {"network create", "Create a network", network_create_arguments, run_network_create},
    {"network attach", "Attach a network to an instance", network_attach_arguments, run_network_attach,
     "    troupe network attach br0 web\n"
     "    troupe network attach br0 web eth1 eth1\n"},
    {"network attach-profile", "Attach a network to a profile", network_attach_profile_arguments,
     run_network_attach_profile},
    {"network detach", "Detach a network from an instance", network_detach_arguments, run_network_detach},
    {"network detach-profile", "Detach a network from a profile", network_detach_profile_arguments,
     run_network_detach_profile},

    {"storage list", "List storage pools", list_arguments, list_resources<pool_kind>},
    {"storage info", "Show a storage pool's space usage and users", pool_info_arguments, run_storage_info},
    {"storage create", "Create a storage pool", pool_create_arguments, run_storage_create},
    {"storage volume list", "List storage volumes", volume_list_arguments, run_volume_list},
    {"storage volume show", "Show a storage volume", volume_arguments, of_volume<show_resource>},
    {"storage volume info", "Show a storage volume's usage and snapshots", volume_arguments, run_volume_info},
    {"storage volume create", "Create a storage volume", volume_create_arguments, run_volume_create},
    {"storage volume edit", "Edit a storage volume in an editor, or from YAML on stdin", volume_arguments,
     of_volume<edit_resource>},
    {"storage volume get", "Print a configuration key of a storage volume", volume_get_arguments, of_volume<get_key>},
    {"storage volume set", "Set configuration keys of a storage volume", volume_set_arguments, of_volume<set_keys>},
    {"storage volume unset", "Unset a configuration key of a storage volume", volume_get_arguments,
     of_volume<unset_key>},
    {"storage volume rename", "Rename a storage volume or snapshot", volume_rename_arguments, run_volume_rename},
    {"storage volume copy", "Copy a storage volume, also to another pool or server", volume_copy_arguments,
     run_volume_copy,
     "    troupe storage volume copy default/data fast/data\n"
     "    troupe storage volume copy default/data office:default/data\n"
     "    troupe storage volume copy default/data/snap0 default/old\n"
     "    troupe storage volume copy default/data plain/data size=     to a pool without quotas\n"},
    {"storage volume move", "Move a storage volume to another pool or server", volume_move_arguments, run_volume_move},
    {"storage volume delete", "Delete storage volumes or their snapshots", volume_many_arguments,
     with_each<find_named_volume, delete_named_volume>},
    {"storage volume attach", "Attach a storage volume to an instance", volume_attach_arguments, run_volume_attach,
     "    troupe storage volume create default data size=10GiB\n"
     "    troupe storage volume attach default data web /data\n"},
    {"storage volume attach-profile", "Attach a storage volume to a profile", volume_attach_profile_arguments,
     run_volume_attach_profile},
    {"storage volume detach", "Detach a storage volume from an instance", volume_detach_arguments, run_volume_detach},
    {"storage volume detach-profile", "Detach a storage volume from a profile", volume_detach_profile_arguments,
     run_volume_detach_profile},
    {"storage volume snapshot", "Create a snapshot of a storage volume", volume_snapshot_arguments,
     run_volume_snapshot},
    {"storage volume restore", "Restore a storage volume from a snapshot", volume_restore_arguments,
     run_volume_restore},

    {"project list", "List projects", list_arguments, run_project_list},
    {"project info", "Show a project's limits and usage", table_arguments<arg::project>, run_project_info},
    {"project shares", "Show a project's share of the server, and its use", table_arguments<arg::project>,
     run_project_shares},
    {"project usage", "Show what a project has used in each month", table_arguments<arg::project>, run_project_usage},
    {"project suspend", "Lock a project's clients out, and freeze its instances", one_arguments<arg::project>,
     run_project_suspend},
    {"project resume", "End the suspension of a project", one_arguments<arg::project>, run_project_resume},
    {"project delete", "Delete projects", project_delete_arguments, run_project_delete},
    {"project switch", "Set the current project", one_arguments<arg::project>, run_project_switch},
};

} // namespace

std::span<const command> resource_commands() noexcept { return table; }

} // namespace troupe
