"""Devices of instances and profiles, other than new disks."""

from generation.choosers import chooser, values
from model.command import action
from model.effects import Changes, Sets


@chooser
def same_protocol(draft):
    return draft["protocol"]


def options_in(*settings):
    return dict(setting.split("=", 1) for setting in settings)


def device_actions(owner, words):
    device = f"{{{owner}}} {{device:{'device' if owner == 'instance' else 'profile_device'}}}"
    features = "nics" if owner == "instance" else "profiles"

    def of_device(command, value):
        return [Sets(command.ref(owner), ("devices", command["device"]), value)]

    @action(f"{features} volumes", f"{words} remove {device}", name=f"{owner}_device_remove", weight=2)
    def remove(command):
        return of_device(command, None)

    @action(f"{features} keys", f"{words} set {device} {{setting:disk_setting}}", name=f"{owner}_device_set")
    def set_option(command):
        return of_device(command, options_in(command["setting"]))

    @action(features, f"{words} unset {device} {{key:device_option}}", name=f"{owner}_device_unset", weight=0.5, undoes=f"{owner}_device_set")
    def unset_option(command):
        return of_device(command, {command["key"]: None})

    @action(features, f"{words} add {{{owner}}} {{device:any_device}} nic nictype={{nic_type}} parent={{parent}}", name=f"{owner}_add_nic", weight=2)
    def add_nic(command):
        return of_device(command, {"type": "nic", "nictype": command["nic_type"], "parent": command["parent"]})

    @action(features, f"{words} add {{{owner}}} {{device:any_device}} proxy listen={{protocol}}:{{address:listen_address}}:{{port}} "
                      "connect={target:same_protocol}:0.0.0.0:7", "nat=true", name=f"{owner}_add_proxy", weight=1.5)
    def add_proxy(command):
        return of_device(command, {"type": "proxy"})


device_actions("instance", "config device")
device_actions("profile", "profile device")


@action("nics keys", "config device override {instance} eth0 {setting:nic_setting}", name="override_nic_option")
@action("nics", "config device override {instance} eth0 ipv4.address={address:instance_address}", weight=1.5)
def override_nic(command):
    options = options_in(command["setting"]) if "setting" in command.fields else {"ipv4.address": command["address"]}
    return [Sets(command.ref("instance"), ("devices", "eth0"), options)]


@action("nics", "config set {instance} volatile.eth0.hwaddr={address:mac_address}")
def set_mac_address(command):
    return [Changes(command.ref("instance"))]


@chooser
def device_option(draft):
    """The key of the command that is undone, if there is one."""
    return draft.fields.get("setting", "").partition("=")[0] or draft.random.choice(["readonly", "path", "shift", "limits.max"])


values(nic_type=["physical", "physical", "macvlan", "routed"], parent=["eth0", "vx0", "tap0"],
       protocol=["tcp", "udp"], listen_address=["0.0.0.0", "127.0.0.1", "10.77.0.1"], port=["7", "53", "8443"],
       instance_address=["10.88.0.200", "10.88.0.201", "$BYSTANDER_ADDRESS"], mac_address=["02:00:00:00:00:01", "$BYSTANDER_MAC"])
