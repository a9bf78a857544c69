"""UEFI with Secure Boot, hot-plug, a saved state and a live migration, on a host where KVM must work. kvm_test.py runs it."""

import pathlib
import unittest

from machine_e2e import await_agent
from pair_e2e import Pair
from stock_vm_images import add_stock_vm
from troupe_e2e import eventually

BOOT_SECONDS = 600
# The emulator of this host aborts when a nested guest writes CR8 while an interrupt is pending, which OVMF does. KVM intercepts
# every such write if the interrupt controller is QEMU's. Page faults that are reported by interrupt need the kernel's.
NO_CR8_WRITES = "raw.qemu=-machine kernel-irqchip=off -global x86_64-cpu.kvm-asyncpf-int=off"


class UnderKvm(Pair):
    drivers = ("btrfs", "btrfs")

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.vm = cls.near.name("vm")

    @classmethod
    def tearDownClass(cls):
        for daemon in cls.daemons:
            daemon.lxc("delete", "-f", cls.vm, check=False)
        super().tearDownClass()

    def inside(self, script, daemon=None):
        return (daemon or self.near).exec(self.vm, "sh", "-c", script).stdout.strip()

    def assert_runs_under_kvm(self, daemon):
        await_agent(daemon, self.vm, BOOT_SECONDS)
        state = daemon.get(f"/1.0/instances/{self.vm}/state")
        self.assertEqual(state["accelerator"], "kvm")
        self.assertIn("\0-accel\0kvm", pathlib.Path(f"/proc/{state['pid']}/cmdline").read_text())

    def test_1_uefi_with_secure_boot(self):
        add_stock_vm(self.near, "ubuntu", "ubuntu")
        self.near.lxc("launch", "ubuntu", self.vm, "--vm", "-c", "limits.memory=384MiB", "-c", NO_CR8_WRITES)
        self.assert_runs_under_kvm(self.near)
        self.assertIn("Secure boot enabled", self.inside("dmesg"))
        self.near.address(self.vm, BOOT_SECONDS, "enp5s0")

    def test_2_hot_plug(self):
        self.near.lxc("storage", "volume", "create", "default", "hot", "--type=block", "size=32MiB")
        for listing, device in (("ls /sys/block", ("disk", "pool=default", "source=hot")), ("ls /sys/class/net", ("nic", f"network={self.near.bridge}"))):
            before = self.inside(listing)
            self.near.lxc("config", "device", "add", self.vm, "hot", *device)
            eventually(lambda: self.inside(listing) != before, f"the new {device[0]}")
            self.near.lxc("config", "device", "remove", self.vm, "hot")
            eventually(lambda: self.inside(listing) == before, f"the removal of the {device[0]}")

    def test_3_saved_state(self):
        """Without firmware, so that the state includes the kernel's interrupt controller as on a real host."""
        self.near.lxc("delete", "-f", self.vm)
        self.near.lxc("launch", "ubuntu", self.vm, "--vm", "-c", "limits.memory=384MiB", "-c", "migration.stateful=true", "-c", "boot.profile=micro")
        self.assert_runs_under_kvm(self.near)
        self.inside("echo in-memory >/run/mark")
        self.near.lxc("stop", "--stateful", self.vm)
        self.near.lxc("start", self.vm)
        self.assert_runs_under_kvm(self.near)
        self.assertEqual(self.inside("cat /run/mark"), "in-memory")

    def test_4_live_migration(self):
        self.lxc("move", f"near:{self.vm}", f"far:{self.vm}")
        self.assert_runs_under_kvm(self.far)
        self.assertEqual(self.inside("cat /run/mark", self.far), "in-memory")
        self.assertFalse(self.is_there(self.vm, self.near))


if __name__ == "__main__":
    unittest.main(verbosity=2, failfast=True)
