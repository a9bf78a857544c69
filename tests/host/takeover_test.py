"""`troupe takeover` in emulated Debian hosts: the storage drivers that need their kernel, and LXD's package under systemd."""

import unittest

from real_host import RealHostTest

HOUR = 3600
FURNISH = """
systemctl unmask lxd.service lxd.socket lxd-containers.service
systemctl enable --now lxd.socket lxd-containers.service
lxd init --auto --storage-backend dir
lxc image import /mnt/build/test-images/busybox@* --alias busybox
lxc launch busybox web
lxc exec web -- sh -c 'echo kept >/root/file'
useradd --create-home --groups lxd operator2
"""
AS_USER = "runuser -l operator2 -c 'lxc exec web -- cat /root/file 2>/dev/null; lxc query /1.0 | grep -c troupe_version || true'"


class WithImage(RealHostTest):
    cpus = 1

    @classmethod
    def prepare(cls, daemon, work, payload):
        daemon.add_busybox()


class LocalDrivers(WithImage):
    variant = "zfs"

    def test_zfs(self):
        self.run_inside("host/takeover_driver_cases.py", "LxdOnZfs", "IncusOnZfs")

    def test_thin_lvm(self):
        self.run_inside("host/takeover_driver_cases.py", "LxdOnLvm")

    def test_thick_lvm(self):
        self.run_inside("host/takeover_driver_cases.py", "LxdOnThickLvm")

    def test_incus_on_lvm(self):
        self.run_inside("host/takeover_driver_cases.py", "IncusOnLvm")

    def test_the_package_under_systemd(self):
        host = self.host
        host.run(FURNISH, seconds=HOUR)
        host.run("troupe takeover --yes >/root/printed & until grep -q 'Taking over networks' /root/printed; do sleep 0.2; done; "
                 "pkill -STOP -x troupe; pkill -KILL -x troupe; test -e /var/lib/troupe/takeover/pending", seconds=HOUR)
        host.reboot()
        host.run("while [ -e /var/lib/troupe/takeover/pending ]; do sleep 1; done", seconds=600)
        self.assertEqual(host.run(AS_USER).split(), ["kept", "0"], "the next boot undoes an interrupted takeover")
        host.run("troupe takeover --yes", seconds=HOUR)
        host.reboot()
        host.run("until troupe exec web true; do sleep 1; done", seconds=600)
        self.assertEqual(host.run(AS_USER).split(), ["kept", "1"], "a member of the group lxd reaches Troupe")
        host.run("troupe takeover --undo --yes", seconds=HOUR)
        self.assertEqual(host.run(AS_USER).split(), ["kept", "0"])
        self.assertEqual(host.run("systemctl is-enabled lxd.socket lxd-containers.service").split(), ["enabled", "enabled"])


class SharedDrivers(WithImage):
    variant = "shared-storage"

    def test_ceph(self):
        self.run_inside("host/takeover_driver_cases.py", "LxdOnCeph")


if __name__ == "__main__":
    unittest.main(verbosity=2)
