"""How VMs are started: accelerator, hardware layout, built-in drives, image requirements and console. No guest boots."""
import contextlib
import pathlib
import re
import unittest

from stream import Stream
from troupe_e2e import DaemonTest, eventually

SMALL = ("--empty", "--vm", "-c", "limits.memory=64MiB")


class Start(DaemonTest):
    def named(self, word):
        name = self.daemon.name(word)
        self.addCleanup(self.daemon.delete, name, check=False)
        return name

    def create(self, word, *options):
        name = self.named(word)
        self.daemon.lxc("init", name, *SMALL, "-c", "boot.mode=bios", *options)
        return name

    def start(self, name):
        """Returns QEMU's arguments."""
        self.daemon.turn("start", name)
        self.daemon.note_cards()
        pid = self.daemon.get(f"/1.0/instances/{name}/state")["pid"]
        return pathlib.Path(f"/proc/{pid}/cmdline").read_text().split("\0")

    def nic_bus(self, name):
        """The PCI bus of the first NIC, after which Linux names it."""
        nic = next(word for word in self.start(name) if word.startswith("virtio-net"))
        self.daemon.turn("stop", name, force=True)
        return int(re.search(r"bus=port(\d+)", nic)[1]) + 1

    def test_the_accelerator_is_shown(self):
        name = self.create("shown")
        self.assertNotIn("accelerator", self.daemon.get(f"/1.0/instances/{name}/state"))
        words = self.start(name)
        used = words[words.index("-accel") + 1].split(",")[0]
        self.assertEqual(self.daemon.get(f"/1.0/instances/{name}/state")["accelerator"], used)
        self.assertEqual(self.daemon.get("/1.0")["environment"]["vm_accelerator"], used)
        self.assertIn(f"Accelerator: {used}\n", self.daemon.troupe("info", name).stdout)
        self.assertIn(f"vm_accelerator: {used}\n", self.daemon.troupe("info").stdout)
        reasons = lambda: [each["last_message"] for each in self.daemon.get("/1.0/warnings?recursion=1") if "KVM" in each["type"]]
        if used == "kvm":
            self.assertEqual(reasons(), [])
        else:
            self.assertIn("/dev/kvm", eventually(reasons, "the warning")[0])

    def test_new_vms_get_the_layout_of_lxd(self):
        self.assertEqual(self.nic_bus(self.create("new")), 5)

    def test_copies_and_backups_keep_the_layout(self):
        for layout, bus in (("lxd", 5), ("legacy", 1)):
            name = self.create(layout, "-c", f"image.vm_layout={layout}", "-d", "root,size=8MiB")
            copy, restored, backup = self.named(f"{layout}-copy"), self.named(f"{layout}-restored"), self.daemon.home / "backup.tar"
            self.daemon.lxc("copy", name, copy)
            self.daemon.lxc("export", name, backup, "--compression", "none")
            self.daemon.lxc("import", backup, restored)
            self.assertEqual([self.nic_bus(each) for each in (name, copy, restored)], [bus] * 3, layout)

    def test_the_built_in_drives_may_be_requested(self):
        name, container = self.create("drives"), self.named("container")
        self.daemon.lxc("init", "--empty", container)
        self.daemon.lxc("config", "device", "add", name, "config", "disk", "source=cloud-init:config")
        self.assertEqual(sum(word.startswith("scsi-cd") for word in self.start(name)), 3)
        self.daemon.lxc("config", "device", "add", name, "agent", "disk", "source=agent:config")
        self.daemon.lxc("config", "device", "remove", name, "agent", "config")
        refused = self.daemon.lxc("config", "device", "add", container, "config", "disk", "source=cloud-init:config", check=False)
        self.assertIn("virtual machines only", refused.stderr)

    def test_a_vm_must_meet_the_requirements_of_its_image(self):
        name = self.named("unsigned")
        self.daemon.lxc("init", name, *SMALL, "-c", "image.requirements.secureboot=false")
        self.assertIn("Set security.secureboot=false", self.daemon.lxc("start", name, check=False).stderr)
        self.daemon.lxc("config", "set", name, "security.secureboot=false")
        self.assertFalse([word for word in self.start(name) if "smm=on" in word])

    def test_a_container_must_meet_the_requirements_of_its_image(self):
        name = self.named("nesting")
        self.daemon.lxc("init", "busybox", name, "-c", "image.requirements.nesting=true")
        self.assertIn("Set security.nesting=true", self.daemon.lxc("start", name, check=False).stderr)
        self.daemon.lxc("config", "set", name, "security.nesting=true")
        self.daemon.turn("start", name)
        self.daemon.note_cards()

    def test_the_console_is_free_after_a_detach(self):
        name = self.create("console")
        self.start(name)
        for _ in range(3):
            _, answer = self.daemon.request("POST", f"/1.0/instances/{name}/console", {"width": 80, "height": 25})
            operation, secrets = answer["operation"], answer["metadata"]["metadata"]["fds"]
            stream = Stream(self.daemon, operation, secrets["0"])
            with stream.socket:
                stream.socket.settimeout(0.5)
                with contextlib.suppress(TimeoutError):  # a refused client would be disconnected meanwhile
                    self.assertNotEqual(stream.frame()[0], 8)
            ended = self.daemon.get(f"{operation}/wait?timeout=30")
            self.assertEqual((ended["status"], ended["err"]), ("Success", ""))


if __name__ == "__main__":
    unittest.main(verbosity=2)
