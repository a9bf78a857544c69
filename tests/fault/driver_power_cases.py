"""A power cut after each acknowledged storage operation, on any driver whose pool is in the state directory, as a loop file is.
A daemon that starts on what the disk held then finds the operation done, and deleting everything leaves nothing in the store."""

import json
import os

from driver_cases import INSTANCES
from driver_steps import DriverSteps
from power_supply import PowerSupply
from troupe_e2e import eventually, run

FOREIGN_ROOT = 700_000_000  # the host ID of root in a map that no instance has
NOT_ROOTS = "find / -xdev ! -path /dev ! -path /proc ! -path /sys '(' ! -user 0 -o ! -group 0 ')' -exec stat -c '%n %u:%g' {} +"


class DriverPowerCases(PowerSupply, DriverSteps):
    """A subclass also implements `release_pools`. Unless `exhaustive`, leaks are looked for only after deletions."""

    maxDiff = None

    def start_on_disk(self):
        self.addCleanup(self.daemon.close)
        self.install_disk()
        self.daemon.start()

    def cut_after_each(self, kind, steps):
        cuts = []
        for number, step in enumerate(steps):
            self.perform(step)
            cuts.append((self.cut_power(f"cut{number}"), step, dict(self.state)))
        for cut, step, state in cuts:
            with self.subTest(step.name):
                self.boot_from(cut)
                self.assert_state(kind, state if self.exhaustive else (*step.after, *step.keeps), state, step.name)
                if state[self.pool_url] and (self.exhaustive or step.method == "DELETE"):
                    self.delete_everything(step.name)
            cut.unlink()

    def cut_steps_of(self, kind):
        self.start_on_disk()
        self.perform(self.pool_creation())
        self.cut_after_each(kind, self.steps_of(kind))

    def test_cuts_after_operations_on_instances(self):
        self.cut_steps_of(self.instances)

    def test_cuts_after_operations_on_volumes(self):
        self.cut_steps_of(self.volumes)

    def test_cuts_after_operations_on_block_volumes(self):
        self.cut_steps_of(self.disks)

    def test_cuts_after_operations_on_pools(self):
        self.start_on_disk()
        self.cut_after_each(None, (self.pool_creation(), self.pool_deletion()))

    def shift_to_foreign_map(self, name):
        """Gives the volume of a running container the owners and the marker that it would have on another host."""
        volume = self.daemon.dir / "storage-pools" / self.pool / "containers" / name
        root = (volume / "rootfs").stat()
        for path in run("find", volume / "rootfs").stdout.splitlines():
            now = os.lstat(path)
            os.lchown(path, now.st_uid - root.st_uid + FOREIGN_ROOT, now.st_gid - root.st_gid + FOREIGN_ROOT)
        ranges = [{"Isuid": is_uid, "Isgid": not is_uid, "Hostid": FOREIGN_ROOT, "Nsid": 0, "Maprange": 65536} for is_uid in (True, False)]
        (volume / "idmap").write_text(json.dumps(ranges))
        run("sync", "-f", volume / "rootfs")

    def test_cuts_after_starts_that_shift_ids(self):
        # The first start shifts the tree where the driver has no idmapped mounts. The second one rewrites every owner on any driver.
        self.start_on_disk()
        self.perform(self.pool_creation())
        self.daemon.add_busybox()
        name = self.daemon.name("shifted")
        self.must("POST", INSTANCES, {"name": name, "source": {"type": "image", "alias": "busybox"}, "devices": {"root": self.root},
                                      "config": {"security.idmap.isolated": "true", "boot.autostart": "false"}})
        cuts = []
        for which in ("first", "second"):
            self.daemon.turn("start", name)
            try:
                cuts.append(self.cut_power(f"{which}-start"))
                self.shift_to_foreign_map(name)
            finally:
                self.daemon.turn("stop", name, force=True)
        for cut in cuts:
            with self.subTest(cut.name):
                self.boot_from(cut)
                eventually(lambda: self.daemon.status(name) == "Stopped", "the container's state after the boot")
                self.daemon.turn("start", name)
                try:
                    self.assertEqual(self.daemon.exec(name, "sh", "-c", NOT_ROOTS).stdout, "/etc/shadow 0:42\n")
                finally:
                    self.daemon.turn("stop", name, force=True)
                self.delete_everything(cut.name)
