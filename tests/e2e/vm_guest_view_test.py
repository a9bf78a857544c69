"""What a guest sees of many devices, of its disks, its clock, its machine type and its boot order."""

import time
import unittest

from machine_e2e import BOOT_SECONDS, MachineTest
from troupe_e2e import eventually, run

OLDER_TYPE = "pc-q35-7.1"


class GuestView(MachineTest):
    options = None

    def create(self, word, *options):
        name = self.daemon.name(word)
        self.daemon.troupe("create", *options, name, "--vm", "-c", "security.secureboot=false", "-c", "limits.memory=512MiB")
        self.addCleanup(self.daemon.delete, name)
        return name

    def add_disk(self, name, device, *options):
        self.daemon.lxc("config", "device", "add", name, device, "disk", "io.bus=virtio-blk", *options)

    def file(self, name):
        run("truncate", "-s", "16M", self.daemon.home / name)
        return self.daemon.home / name

    def boot(self, name):
        self.daemon.turn("start", name)
        self.wait_for_agent(name)
        return lambda script: self.daemon.exec(name, "sh", "-c", script).stdout.strip()

    def test_disks(self):
        loop = run("losetup", "-f", "--show", "-b", "4096", self.file("4kn")).stdout.strip()
        self.addCleanup(run, "losetup", "-d", loop)
        run("sgdisk", "-n", "1", loop)
        name = self.create("disks", "busybox-vm")
        self.add_disk(name, "raw", f"source={loop}")
        self.daemon.lxc("storage", "volume", "create", "default", "data", "--type=block", "size=8MiB")
        self.add_disk(name, "db-data", "pool=default", "source=data")
        for number in range(30):
            self.add_disk(name, f"d{number}", f"source={self.file(f'd{number}')}")
        inside = self.boot(name)
        self.add_disk(name, "late", f"source={self.file('late')}")
        eventually(lambda: inside("ls -d /sys/block/vd* | wc -l") == "33", "all disks")
        raw, data = (inside(f"dirname $(grep -lx {serial} /sys/block/vd*/serial)") for serial in ("lxd_raw", "lxd_db--data"))
        self.assertEqual(inside(f"cat {raw}/queue/logical_block_size {raw}/vd*/partition").split(), ["4096", "1"])
        self.daemon.lxc("storage", "volume", "set", "default", "data", "size=24MiB")
        eventually(lambda: int(inside(f"cat {data}/size")) == 24 << 11, "the new size")

    def test_the_machine_type_stays_and_windows_has_the_local_time(self):
        self.daemon.stop()
        self.daemon.launcher = ["unshare", "-m", "--propagation=unchanged", "sh", "-ec",
                                'mount --make-private /; mount --bind /usr/share/zoneinfo/Asia/Tokyo /etc/localtime; exec "$@"', "-"]
        self.daemon.start()
        self.daemon.launcher = []
        self.addCleanup(self.daemon.start)
        self.addCleanup(self.daemon.stop)
        name = self.create("typed", "busybox-vm", "-c", "boot.machine_type=pc-q35-99.0")
        self.daemon.lxc("config", "set", name, "image.os=Windows", "image.vm_devices=virtio")
        self.assertIn("-machine help", self.daemon.lxc("start", name, check=False).stderr)
        self.daemon.lxc("config", "set", name, f"boot.machine_type={OLDER_TYPE}")
        self.daemon.turn("start", name)
        self.daemon.turn("stop", name, force=True)
        self.daemon.lxc("config", "unset", name, "boot.machine_type")
        inside = self.boot(name)
        self.assertEqual(inside("cat /sys/class/dmi/id/product_version"), OLDER_TYPE)
        self.assertAlmostEqual(int(inside("date +%s")) - time.time(), 9 * 3600, delta=600)
        self.daemon.turn("stop", name, force=True)
        self.daemon.lxc("config", "set", name, "boot.machine_type=latest")
        self.daemon.turn("start", name)
        eventually(lambda: OLDER_TYPE in str(self.daemon.get("/1.0/warnings?recursion=1")), "the warning")

    def test_a_nic_with_a_priority_boots_before_the_disk(self):
        name = self.create("pxe", "busybox-vm", "-d", "root,size.state=1GiB")
        self.daemon.lxc("config", "device", "override", name, "eth0", "boot.priority=5")
        self.daemon.turn("start", name)
        def console():
            return self.daemon.lxc("console", "--show-log", name).stdout
        eventually(lambda: "PXE" in console() or "HARDDISK" in console(), "the firmware's first attempt", BOOT_SECONDS)
        self.assertIn("Start PXE over IPv4", console().partition("HARDDISK")[0])


if __name__ == "__main__":
    unittest.main(verbosity=2)
