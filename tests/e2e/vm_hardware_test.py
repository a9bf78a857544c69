"""A VM's desktop devices, UEFI variables, generation ID, raw.qemu.conf, memory hot-plug, pinning and NIC queues."""

import os
import pathlib
import unittest

import spice_client
from machine_e2e import MachineTest
from troupe_e2e import BIN, eventually, run

OWN = "Own-12345678-1234-1234-1234-123456789abc"
SECURE_BOOT_KEY = "PK-8be4df61-93ca-11d2-aa0d-00e098032b8c"
OVERRIDES = '[device "qemu_balloon"]\n\n[device "more"]\ndriver = "edu"\n'


class Hardware(MachineTest):
    options = ("-c", "limits.memory=1GiB", "-c", f"raw.qemu.conf={OVERRIDES}")

    def inside(self, script, name=None):
        return self.daemon.exec(name or self.vm, "sh", "-c", script).stdout.strip()

    def qemu(self, name=None):
        return pathlib.Path(f"/proc/{self.daemon.get(f'/1.0/instances/{name or self.vm}/state')['pid']}")

    def uefi(self, verb, *words, **more):
        return self.daemon.troupe("config", "uefi", verb, self.vm, *words, **more)

    def test_1_spice_has_the_channels_of_a_desktop(self):
        with spice_client.screen_of(self.daemon, self.vm) as screen:
            self.assertEqual(screen.channels, [spice_client.DISPLAY, spice_client.INPUTS, spice_client.CURSOR, spice_client.PLAYBACK, spice_client.RECORD,
                                               *[spice_client.USB_REDIRECTION] * 3])
        self.assertIn("com.redhat.spice.0", self.inside("cat /sys/class/virtio-ports/*/name"))

    def test_1_the_viewer_is_run_and_its_failure_is_reported(self):
        viewer = self.daemon.home / "remote-viewer"
        viewer.write_text('#!/bin/sh\n[ -S "${2#spice+unix://}" ] && echo "no display for $1" >&2\nexit 1\n')
        viewer.chmod(0o755)
        failed = run(BIN / "troupe", "console", self.vm, "--type=vga", env=self.daemon.env | {"PATH": str(self.daemon.home)}, check=False)
        self.assertIn(f"remote-viewer failed: no display for --title={self.vm}", failed.stderr)

    def test_2_overrides_add_and_remove_devices(self):
        found = self.inside("cat /sys/bus/pci/devices/*/uevent")
        self.assertIn("1234:11E8", found)
        self.assertNotRegex(found, "PCI_ID=1AF4:(1002|1045)")

    def test_3_each_vcpu_has_a_host_cpu_and_a_nic_queue(self):
        cpus = sorted(os.sched_getaffinity(0))[:2]
        name = self.daemon.launch("pinned", "busybox-vm", "--vm", "-c", "boot.profile=micro", "-c", "limits.memory=256MiB", "-c", f"limits.cpu={cpus[0]},{cpus[-1]}")
        self.addCleanup(self.daemon.delete, name)
        self.wait_for_agent(name)
        threads = [each for each in (self.qemu(name) / "task").iterdir() if (each / "comm").read_text().startswith("CPU ")]
        self.assertEqual(sorted(tuple(os.sched_getaffinity(int(each.name))) for each in threads), [(cpu,) for cpu in cpus])
        self.assertEqual(self.inside("ls -d /sys/class/net/e*/queues/rx-* | wc -l", name), str(len(cpus)))

    def test_4_an_emulated_nic_is_hot_plugged(self):
        self.daemon.lxc("config", "device", "add", self.vm, "eth1", "nic", "nictype=p2p", "io.bus=e1000e")
        eventually(lambda: "PCI_ID=8086:10D3" in self.inside("cat /sys/bus/pci/devices/*/uevent"), "the NIC")

    def test_4_memory_grows_beyond_its_size_at_boot(self):
        total = lambda: int(self.inside("awk '/MemTotal/ { print $2 }' /proc/meminfo"))
        before = total()
        self.daemon.lxc("config", "set", self.vm, "limits.memory=1536MiB")
        eventually(lambda: total() == before + (512 << 10), "the memory")

    def test_5_uefi_variables_and_the_generation_id(self):
        config = lambda: self.daemon.get(f"/1.0/instances/{self.vm}")["config"]
        self.assertIn(SECURE_BOOT_KEY, self.uefi("show").stdout)
        self.assertIn("stopped", self.uefi("set", f"{OWN}=00", check=False).stderr)
        self.daemon.turn("stop", self.vm, force=True)
        self.uefi("set", f"{OWN}=c0ffee")
        before = self.uefi("show").stdout
        self.uefi("edit", stdin=before.replace("c0ffee", "0123"))
        self.assertEqual(self.uefi("show").stdout.replace('"', ""), before.replace("c0ffee", "0123").replace('"', ""))
        self.assertIn("hexadecimal", self.uefi("set", f"{OWN}=xyz", check=False).stderr)
        self.daemon.lxc("snapshot", self.vm, "one")
        generation = config().get("volatile.uuid.generation", config()["volatile.uuid"])
        self.uefi("unset", OWN)
        self.assertIn("not found", self.uefi("get", OWN, check=False).stderr)
        self.daemon.lxc("restore", self.vm, "one")
        self.assertNotEqual(config()["volatile.uuid.generation"], generation)
        self.daemon.turn("start", self.vm)
        self.wait_for_agent()
        self.assertIn(config()["volatile.uuid.generation"], (self.qemu() / "cmdline").read_text())
        self.assertIn("Secure boot enabled", self.inside("dmesg"))
        self.assertIn("0123", self.uefi("get", OWN).stdout)  # the firmware has accepted the store, and has kept it


if __name__ == "__main__":
    unittest.main(verbosity=2)
