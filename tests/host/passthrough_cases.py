"""SR-IOV, PCI, GPU and USB devices of the host in containers and VMs. passthrough_test.py runs it, and describes the hardware."""

import concurrent.futures
import json
import os
import pathlib
import signal
import unittest

from machine_e2e import await_agent
from troupe_e2e import DaemonTest, eventually, run

NET, PCI = pathlib.Path("/sys/class/net"), pathlib.Path("/sys/bus/pci/devices")
PEER = "192.0.2.1"
USB = ("vendorid=46f4", "productid=0001")
USB_DISK = pathlib.Path("/dev/sda")
SLOW_SECONDS = 900


def interface(number):
    return next(each.name for each in NET.iterdir() if (each / "address").read_text().strip() == f"02:00:00:00:00:0{number}")


def address_of(name):
    return (NET / name / "device").resolve().name


def functions_of(parent):
    """MAC address, VLAN and spoof checking of each virtual function."""
    found = json.loads(run("ip", "-j", "link", "show", parent).stdout)[0].get("vfinfo_list", [])
    return [(each["address"], each["vlan_list"][0].get("vlan", 0), each["spoofchk"]) for each in found]


def drivers():
    devices = (*PCI.iterdir(), *pathlib.Path("/sys/bus/usb/devices").iterdir())
    return {each.name: (each / "driver").resolve().name for each in devices if (each / "driver").exists()}


class Passthrough(DaemonTest):
    process_env = {"TROUPE_FAULTS": ""}

    @classmethod
    def furnish(cls):
        cls.parents, cls.spare, cls.peer = [interface(number) for number in range(3)], interface(3), interface(4)
        cls.gpu = next(each.name for each in PCI.iterdir() if (each / "class").read_text().startswith("0x03"))
        run("ip", "address", "replace", f"{PEER}/24", "dev", cls.peer)
        run("ip", "link", "set", cls.peer, "up")
        cls.daemon.lxc("image", "import", "/mnt/x86_64.tar", "/mnt/x86_64.qcow2", "--alias", "small-vm")
        cls.daemon.lxc("profile", "device", "remove", "default", "eth0")
        for number, parent in enumerate(cls.parents):
            cls.daemon.lxc("network", "create", f"vfs{number}", "--type=sriov", f"parent={parent}")
            name = cls.daemon.launch("first", "busybox", "-n", f"vfs{number}")  # its start creates the virtual functions
            cls.daemon.delete(name)
        eventually(lambda: not cls.hardware()[-1], "the release of the first functions")
        cls.before = cls.hardware()

    @classmethod
    def hardware(cls):
        overrides = {each.name: (each / "driver_override").read_text() for each in PCI.iterdir()}
        names = sorted(each.name for each in NET.iterdir() if (each / "device").exists())
        settings = [[each[1:] for each in functions_of(parent)] for parent in cls.parents]
        foreign_addresses = [each[0] for parent in cls.parents for each in functions_of(parent) if each[0].startswith("00:16:3e")]
        return drivers(), overrides, names, settings, foreign_addresses, sorted(each.name for each in pathlib.Path("/run/troupe-devices").glob("troupe-*"))

    def assert_all_is_back(self):
        try:
            eventually(lambda: self.hardware() == self.before, "the devices' return", 120)
        except AssertionError:
            self.assertEqual(self.hardware(), self.before)

    def create(self, word, vm=False, **devices):
        name = self.daemon.name(word)
        body = {"name": name, "source": {"type": "image", "alias": "small-vm" if vm else "busybox"},
                "devices": {device: dict(option.split("=") for option in options) for device, options in devices.items()}}
        if vm:
            body |= {"type": "virtual-machine", "config": {"boot.profile": "micro", "limits.memory": "256MiB"}}
        self.assertEqual(self.daemon.outcome("POST", "/1.0/instances", body), (200, ""))
        self.addCleanup(self.daemon.delete, name, check=False)
        return name

    def inside(self, name, script, check=True):
        return self.daemon.exec(name, "sh", "-ec", script, check=check).stdout.strip()

    def assert_traffic(self, name, nic, last):
        self.inside(name, f"ip addr flush dev {nic}; ip addr add 192.0.2.{last}/24 dev {nic}; ip link set {nic} up")
        eventually(lambda: " 0% packet loss" in self.inside(name, f"ping -I {nic} -c 3 -s 1400 {PEER}", check=False), f"traffic on {nic}", 120)

    def nic_with(self, name, driver):
        return eventually(lambda: self.inside(name, f"ls /sys/bus/pci/drivers/{driver}/0*/net", check=False), f"a NIC of {driver}", 120)

    def test_1_a_virtual_function_in_a_container(self):
        name = self.create("c", eth0=("type=nic", "network=vfs0", "name=eth0"))
        self.daemon.turn("start", name)
        self.assert_traffic(name, "eth0", 2)
        self.daemon.lxc("config", "device", "add", name, "eth1", "nic", "nictype=sriov", f"parent={self.parents[1]}", "name=eth1", "vlan=7", "mtu=1400",
                        "security.mac_filtering=true", "hwaddr=00:16:3e:00:00:07")
        self.assertIn(("00:16:3e:00:00:07", 7, True), functions_of(self.parents[1]))
        self.assertEqual(self.inside(name, "cd /sys/class/net/eth1; cat address mtu").split(), ["00:16:3e:00:00:07", "1400"])
        self.daemon.lxc("config", "device", "remove", name, "eth1")
        self.assertEqual([each[1:] for each in functions_of(self.parents[1])], self.before[3][1])
        first = self.daemon.get(f"/1.0/instances/{name}/state")["pid"]
        self.inside(name, "reboot -f", check=False)
        eventually(lambda: self.daemon.get(f"/1.0/instances/{name}/state")["pid"] not in (0, -1, first), "the reboot", 120)
        self.assert_traffic(name, "eth0", 2)
        self.daemon.turn("stop", name, force=True)
        self.assert_all_is_back()

    def test_2_twenty_starts_at_once_get_different_functions(self):
        names = [self.create(f"p{number}", eth0=("type=nic", f"network=vfs{number % 3}", "name=eth0")) for number in range(20)]
        with concurrent.futures.ThreadPoolExecutor(len(names)) as pool:
            list(pool.map(lambda name: self.daemon.turn("start", name), names))
        self.assertEqual(len({self.inside(name, "readlink /sys/class/net/eth0/device") for name in names}), 20)
        extra = self.create("extra", eth0=("type=nic", "network=vfs0", "name=eth0"))
        self.assertIn("all 7 virtual functions", self.daemon.lxc("start", extra, check=False).stderr)
        for name in names:
            self.daemon.delete(name)
        self.assert_all_is_back()

    def test_3_devices_in_a_vm(self):
        name = self.create("vm", vm=True, eth0=("type=nic", "network=vfs0"), gpu=("type=gpu", f"pci={self.gpu}"), stick=("type=usb", *USB))
        spare = address_of(self.spare)
        self.daemon.turn("start", name)
        await_agent(self.daemon, name, SLOW_SECONDS)
        self.assert_traffic(name, self.nic_with(name, "igbvf"), 3)
        self.assertIn("1234:1111", self.inside(name, "cat /sys/bus/pci/devices/*/uevent"))
        usb_disk = lambda: self.inside(name, "for disk in /dev/sd?; do head -c 16 $disk | grep USB || :; done")
        self.assertEqual(eventually(usb_disk, "the USB disk", 120), "on the USB disk")
        pid = self.daemon.get(f"/1.0/instances/{name}/state")["pid"]
        groups = lambda: len([each for each in pathlib.Path(f"/proc/{pid}/root/dev/vfio").iterdir() if each.name.isdigit()])
        self.assertEqual(groups(), 2)

        self.daemon.lxc("config", "device", "remove", name, "stick")
        self.assertIn("usb-storage", drivers().values())
        self.daemon.lxc("config", "device", "add", name, "stick", "usb", *USB)
        eventually(usb_disk, "the USB disk again", 120)
        for device in (("pci", f"address={spare}"), ("nic", "nictype=physical", f"parent={self.spare}")):
            self.daemon.lxc("config", "device", "add", name, "hot", *device)
            self.assert_traffic(name, self.nic_with(name, "e1000e"), 4)
            self.assertEqual(groups(), 3)
            self.daemon.lxc("config", "device", "remove", name, "hot")
            self.assertEqual((groups(), address_of(self.spare)), (2, spare))
        run("kill", "-9", pid)
        self.assert_all_is_back()

    def test_4_what_the_host_uses_is_refused(self):
        for address, why in ((address_of(self.peer), "has an address"), (address_of(self.parents[0]), "virtual functions"),
                             (pathlib.Path("/sys/block/vda/device").resolve().parent.name, "is mounted")):
            name = self.create("taker", vm=True, taken=("type=pci", f"address={address}"))
            self.assertIn(why, self.daemon.lxc("start", name, check=False).stderr)
            self.daemon.delete(name)
        self.assert_all_is_back()

    def kill_at(self, point, *command):
        self.assertEqual(self.daemon.outcome("POST", "/internal/faults", {"arm": f"{point}=kill"})[0], 200)
        self.daemon.lxc(*command, check=False)
        self.assertEqual(self.daemon.process.wait(120), -signal.SIGKILL, point)
        self.daemon.process = None
        self.daemon.start()
        eventually(lambda: not self.daemon.get("/1.0/operations").get("running"), "the recovery", 300)

    def points(self, saga, method, path, body):
        plan = self.daemon.request(method, path + "?plan=true", body)[1]["metadata"]
        return [f"{saga}/{step['kind']}/{moment}" for step in plan["steps"] for moment in ("begun", "acted")] + [f"{saga}/committing"]

    def test_5_kills_at_each_step(self):
        vf = ("type=nic", "network=vfs0", "name=eth0", "security.mac_filtering=true")
        for name in (self.create("kc", eth0=vf), self.create("kvm", vm=True, eth0=vf, nic=("type=pci", f"address={address_of(self.spare)}"), stick=("type=usb", *USB))):
            url = f"/1.0/instances/{name}/state"
            for point in self.points("instance.start", "PUT", url, {"action": "start"}):
                self.kill_at(point, "start", name)
                self.daemon.lxc("stop", "-f", name, check=False)
                self.assert_all_is_back()
            self.daemon.turn("start", name)
            for point in self.points("instance.stop", "PUT", url, {"action": "stop", "force": True}):
                self.daemon.lxc("start", name, check=False)
                self.kill_at(point, "stop", "-f", name)
                self.daemon.lxc("stop", "-f", name, check=False)
                self.assert_all_is_back()
            self.daemon.turn("start", name)  # and the instance ends while there is no daemon
            pid = self.daemon.get(url)["pid"]
            self.daemon.stop(signal.SIGKILL)
            run("kill", "-9", pid)
            self.daemon.start()
            self.assert_all_is_back()

    def test_6_kills_during_hot_plug(self):
        name = self.create("hot")
        self.daemon.turn("start", name)
        wanted = self.daemon.get(f"/1.0/instances/{name}") | {"devices": {"eth0": {"type": "nic", "network": "vfs0", "name": "eth0"}}}
        for point in self.points("instance.update", "PUT", f"/1.0/instances/{name}", wanted):
            self.kill_at(point, "config", "device", "add", name, "eth0", "nic", "network=vfs0", "name=eth0")
            self.daemon.lxc("config", "device", "remove", name, "eth0", check=False)
            self.assert_all_is_back()

    def test_7_an_open_disk_is_refused_unless_udev_is_probing_it(self):
        name = self.create("probed", vm=True, stick=("type=usb", *USB))
        eventually(USB_DISK.exists, "the USB disk", 120)
        with USB_DISK.open("rb") as disk:
            self.assertRegex(self.daemon.lxc("start", name, check=False).stderr, rf"process {os.getpid()} .* has its node {USB_DISK.name} open")
            self.assertEqual(disk.read(16), b"on the USB disk\n")
        rule, is_probed = pathlib.Path("/run/udev/rules.d/99-slow-probe.rules"), pathlib.Path("/run/slow-probe")
        rule.parent.mkdir(exist_ok=True)
        rule.write_text(f"""KERNEL=="{USB_DISK.name}", ACTION=="change", RUN+="/bin/sh -c 'exec <{USB_DISK}; touch {is_probed}; sleep 15'"\n""")
        self.addCleanup(rule.unlink)
        run("udevadm", "control", "--reload")
        run("udevadm", "trigger", "--action=change", USB_DISK)
        eventually(is_probed.exists, "udev's probe", 60)
        self.daemon.turn("start", name)
        self.daemon.lxc("stop", "-f", name)
        self.assert_all_is_back()


if __name__ == "__main__":
    unittest.main(verbosity=2)
