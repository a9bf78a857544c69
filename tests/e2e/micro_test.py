"""The micro profile of virtual machines: the image's own kernel, started without firmware and screen."""
import json
import os
import pathlib
import unittest

from machine_e2e import BOOT_SECONDS, MachineTest
from troupe_e2e import eventually, run


class Micro(MachineTest):
    options = ("-c", "boot.profile=micro", "-c", "limits.memory=256MiB")

    def refusal(self, *words):
        said = self.daemon.lxc(*words, check=False)
        self.assertNotEqual(said.returncode, 0, words)
        return said.stderr

    def test_it_is_like_any_other(self):
        row = self.daemon.lxc_out("list", "-c", "nst4", "-f", "csv", self.vm).split(",")
        self.assertEqual(row[:3], [self.vm, "RUNNING", "VIRTUAL-MACHINE"])
        self.assertIn(self.daemon.address(self.vm, BOOT_SECONDS), self.daemon.lxc_out("list", "-c", "4", "-f", "csv", self.vm))
        self.assertEqual(self.daemon.exec(self.vm, "hostname").stdout.strip(), self.vm)
        self.assertEqual(self.daemon.exec(self.vm, "cat", stdin="through").stdout, "through")
        self.assertIn("ready after", eventually(lambda: self.daemon.lxc_out("console", "--show-log", self.vm), "something said", BOOT_SECONDS))
        here = self.daemon.home / "pushed"
        here.write_text("content")
        self.daemon.lxc("file", "push", here, f"{self.vm}/root/file")
        self.assertEqual(self.daemon.exec(self.vm, "cat", "/root/file").stdout, "content")
        self.daemon.troupe("file", "push", "--mode=600", "--uid=5", "-", f"{self.vm}/root/file", stdin="secret")
        self.assertEqual(self.daemon.exec(self.vm, "sh", "-c", "stat -c '%a %u %g' /root/file; cat /root/file").stdout, "600 5 0\nsecret")

    def test_it_has_no_firmware(self):
        self.assertEqual(self.daemon.exec(self.vm, "ls", "/sys/firmware/efi", check=False).returncode, 1)
        words = pathlib.Path(f"/proc/{self.daemon.get(f'/1.0/instances/{self.vm}/state')['pid']}/cmdline").read_bytes().decode().split("\0")
        self.assertIn("/boot/kernel", words)
        self.assertNotIn("OVMF", " ".join(words))
        self.assertFalse((self.daemon.dir / f"storage-pools/default/virtual-machines/{self.vm}/nvram").exists())

    def test_what_it_lacks_is_refused(self):
        status, said = self.daemon.request("GET", f"/1.0/instances/{self.vm}/console?type=vga")
        self.assertEqual(status, 400)
        self.assertIn("has no screen", json.dumps(said))
        self.assertIn("has no screen", self.daemon.outcome("POST", f"/1.0/instances/{self.vm}/console", {"type": "vga"})[1])
        self.assertIn("needs firmware", self.refusal("config", "set", self.vm, "security.secureboot=true"))
        self.assertIn("needs firmware", self.refusal("config", "device", "override", self.vm, "root", "boot.priority=1"))
        self.assertIn("standard", self.refusal("config", "set", self.vm, "boot.profile=tiny"))
        self.assertIn("virtual machines only", self.refusal("init", "busybox", self.daemon.name("not"), "-c", "boot.profile=micro"))
        empty = self.daemon.name("empty")
        self.daemon.lxc("init", "--empty", "--vm", empty, "-c", "boot.profile=micro")
        self.assertIn("has no kernel", self.refusal("start", empty))
        self.daemon.lxc("delete", empty)

    def test_a_folder_may_come_while_it_runs(self):
        folder = self.daemon.home / "given"
        folder.mkdir()
        (folder / "file").write_text("from the host")
        self.daemon.lxc("config", "device", "add", self.vm, "given", "disk", f"source={folder}", "path=/mnt/given")
        self.assertEqual(self.daemon.exec(self.vm, "cat", "/mnt/given/file").stdout, "from the host")
        self.daemon.lxc("config", "device", "remove", self.vm, "given")

    def test_a_path_in_a_volume_is_shared(self):
        self.daemon.troupe("storage", "volume", "create", "default", "parts")
        self.daemon.troupe("config", "device", "add", self.vm, "part", "disk", "pool=default", "source=parts/a", "path=/mnt/part", "initial.uid=70")
        self.assertEqual(self.daemon.exec(self.vm, "sh", "-c", "echo text >/mnt/part/file; stat -c %u /mnt/part").stdout, "70\n")
        self.daemon.troupe("config", "device", "remove", self.vm, "part")
        self.assertEqual(self.daemon.troupe("storage", "volume", "file", "pull", "default", "parts/a/file", "-").stdout, "text\n")

    def test_its_agent_gives_it_another_identity(self):
        """What a machine needs of its own that goes on from another's state."""
        other = "11111111-2222-4333-8444-555555555555"
        own = self.daemon.exec(self.vm, "cat", "/sys/class/dmi/id/product_uuid").stdout.strip()
        for name, uuid in (("other", other), (self.vm, own)):
            words = f"entropy {os.urandom(32).hex()}\nname {name}\nuuid {uuid}\n"
            self.daemon.exec(self.vm, "/run/troupe-agent/troupe-agent", "--adopt", stdin=words)
            shown = self.daemon.exec(self.vm, "sh", "-c", "hostname; cat /sys/class/dmi/id/product_uuid").stdout.split()
            self.assertEqual(shown, [name, uuid])
            eventually(lambda: "inet " in self.daemon.exec(self.vm, "ip", "addr", "show", "dev", "eth0", check=False).stdout, "its address once more")

    def test_its_new_identity_fails_on_a_full_disk_and_keeps_the_old_one(self):
        script = """mount -t tmpfs -o size=4k full /etc && echo old >/etc/hostname
                    echo "name $(hostname)" | /run/troupe-agent/troupe-agent --adopt; echo $?; cat /etc/*"""
        done = self.daemon.exec(self.vm, "unshare", "-m", "sh", "-c", script)
        self.assertEqual(done.stdout.split(), ["1", "old"])
        self.assertIn("Cannot write /etc/hostname: No space left on device", done.stderr)
        self.daemon.address(self.vm, BOOT_SECONDS)  # the agent has removed the NIC and added it again

    def test_devices_come_and_go(self):
        disk = self.daemon.home / "disk.img"
        with open(disk, "wb") as file:
            file.truncate(100 << 20)
        inside = lambda: self.daemon.exec(self.vm, "cat", "/proc/partitions").stdout
        self.daemon.lxc("config", "device", "add", self.vm, "more", "disk", f"source={disk}", "io.bus=virtio-blk")
        eventually(lambda: "102400 vda" in inside(), "the disk inside")
        self.daemon.lxc("config", "device", "add", self.vm, "eth1", "nic", f"network={self.daemon.bridge}")
        self.daemon.note_cards()
        cards = lambda: self.daemon.exec(self.vm, "ls", "/sys/class/net").stdout.split()
        eventually(lambda: "eth1" in cards(), "the card inside")
        self.daemon.lxc("config", "device", "remove", self.vm, "eth1")
        self.daemon.lxc("config", "device", "remove", self.vm, "more")
        eventually(lambda: "vda" not in inside() and "eth1" not in cards(), "the end of both")

    def test_a_full_disk_stops_it_until_there_is_room(self):
        """QEMU has it stand still then: shown as frozen, with the reason in a warning, and a start has it go on."""
        small = self.daemon.home / "small"
        small.mkdir()
        run("mount", "-t", "tmpfs", "-o", "size=1M", "tmpfs", small)
        self.addCleanup(run, "umount", "-l", small, check=False)
        with open(small / "disk.img", "wb") as file:
            file.truncate(8 << 20)
        self.daemon.lxc("config", "device", "add", self.vm, "small", "disk", f"source={small}/disk.img", "io.bus=virtio-blk")
        eventually(lambda: "8192 vda" in self.daemon.exec(self.vm, "cat", "/proc/partitions").stdout, "the disk inside")
        self.daemon.exec(self.vm, "sh", "-c", "(dd if=/dev/zero bs=64k count=64; echo after) >/dev/vda 2>/dev/null </dev/null & sync /dev/vda &", check=False)
        eventually(lambda: self.daemon.status(self.vm) == "Frozen", "the machine to stand still")
        eventually(lambda: "free some space and start it again" in json.dumps(self.daemon.get("/1.0/warnings?recursion=1")), "the warning")
        run("mount", "-o", "remount,size=16M", small)
        self.daemon.turn("start", self.vm)
        self.assertEqual((self.daemon.status(self.vm), self.daemon.exec(self.vm, "echo", "on").stdout), ("Running", "on\n"))
        self.daemon.lxc("config", "device", "remove", self.vm, "small")

    def test_y_it_starts_again(self):
        pid = lambda: self.daemon.get(f"/1.0/instances/{self.vm}/state")["pid"]
        before = pid()
        self.daemon.exec(self.vm, "sh", "-c", "echo kept >/boot/word; sync; reboot", check=False)  # which ends it, too
        eventually(lambda: "instance-restarted" in self.daemon.troupe("history", f"instance/default/{self.vm}").stdout, "its reset", BOOT_SECONDS)
        self.wait_for_agent(self.vm)
        self.assertEqual((pid(), self.daemon.exec(self.vm, "cat", "/boot/word").stdout), (before, "kept\n"))
        self.daemon.turn("stop", self.vm)
        self.daemon.turn("start", self.vm)
        self.daemon.lxc("stop", self.vm, "--timeout", str(BOOT_SECONDS))  # which nobody inside can hear yet
        copy = self.daemon.name("copy")
        self.daemon.lxc("copy", self.vm, copy)
        self.daemon.turn("start", copy)
        self.daemon.note_cards()
        self.wait_for_agent(copy)
        self.assertEqual(self.daemon.exec(copy, "cat", "/boot/word").stdout, "kept\n")
        self.daemon.delete(copy)

    def test_y_its_backup_and_its_image_keep_the_kernel(self):
        name, file = self.daemon.name("second"), self.daemon.home / "micro.tar"
        volumes = self.daemon.dir / "storage-pools/default/virtual-machines"
        boot_files = lambda vm: {each.name: (each.read_bytes(), each.stat().st_mode) for each in (volumes / vm / "boot").iterdir()}
        self.assertEqual(sorted(boot_files(self.vm)), ["cmdline", "initrd", "kernel"])
        self.daemon.lxc("snapshot", self.vm, "kept")
        self.daemon.lxc("export", self.vm, file, "--compression=none")
        self.daemon.lxc("publish", f"{self.vm}/kept", "--alias=published", "--compression=none")
        self.daemon.lxc("delete", f"{self.vm}/kept")
        for steps in ([("import", file, name)], [("import", file, name), ("restore", name, "kept")], [("init", "published", name, "--vm")]):
            for step in steps:
                self.daemon.lxc(*step)
            self.assertTrue(boot_files(name) == boot_files(self.vm), steps)
            self.daemon.delete(name)
        self.daemon.lxc("image", "delete", "published")

    def test_z_it_gets_a_firmware(self):
        """What that has in memory is saved and comes back, too."""
        if self.daemon.status(self.vm) == "Running":
            self.daemon.turn("stop", self.vm, force=True)
        self.daemon.lxc("config", "set", self.vm, "boot.profile=standard", "limits.memory=384MiB", "security.secureboot=false", "migration.stateful=true")
        self.daemon.turn("start", self.vm)
        self.wait_for_agent(self.vm)
        self.daemon.exec(self.vm, "sh", "-c", "echo kept >/run/word; ls /sys/firmware/efi")
        self.daemon.lxc("stop", self.vm, "--stateful")
        self.assertTrue(self.daemon.get(f"/1.0/instances/{self.vm}")["stateful"])
        self.daemon.turn("start", self.vm)
        self.wait_for_agent(self.vm)
        self.assertEqual(self.daemon.exec(self.vm, "cat", "/run/word").stdout, "kept\n")


if __name__ == "__main__":
    unittest.main(verbosity=2)
