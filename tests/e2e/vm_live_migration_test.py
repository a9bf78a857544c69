"""Live migration of a VM with two disks and a TPM under write load, between servers and between pools; and moves of running containers.

TROUPE_ROUNDS is the number of migrations between the servers. Every second one comes after an attempt that fails."""

import contextlib
import ctypes
import os
import signal
import unittest

from kept_images import take_image
from machine_e2e import await_agent
from pair_e2e import Pair
from troupe_e2e import BIN, eventually, run

ROUNDS = int(os.environ.get("TROUPE_ROUNDS", "2"))
# Writes random blocks around the page cache to both disks, and the same to a copy in memory.
WRITER = """
cd /run; for copy in root data; do dd if=/dev/zero of=$copy bs=64k count=64; done
cp root /boot/load; dd if=data of=/dev/vda conv=fsync; echo 0 >count
mkfifo resume
while :; do
  at=$((RANDOM % 64)); dd if=/dev/urandom of=block bs=64k count=1
  for file in root data; do dd if=block of=$file bs=64k seek=$at conv=notrunc; done
  for file in /boot/load /dev/vda; do dd if=block of=$file bs=64k seek=$at conv=notrunc oflag=direct || touch failed; done
  echo $((count += 1)) >next; mv next count
  [ ! -e hold ] || { rm hold; read _ <resume; }
done
"""
HOLD = "cd /run; touch hold; while [ -e hold ]; do sleep 0.1; done"
CHECKSUMS = f"{HOLD}; md5sum <root; md5sum <data; for file in /boot/load /dev/vda; do dd if=$file bs=64k count=64 iflag=direct | md5sum; done; ls failed; echo >resume"
# TPM2_PCR_Extend of PCR 16 with 32 bytes "A". The result is only in the TPM's volatile state.
EXTEND_PCR = r"printf '\200\2\0\0\0\101\0\0\1\202\0\0\0\20\0\0\0\11\100\0\0\11\0\0\0\0\0\0\0\0\1\0\13" + "A" * 32 + "' >/run/extend; exec 3<>/dev/tpm0; cat /run/extend >&3; head -c 19 <&3 >/dev/null"
READ_PCR = "cat /sys/class/tpm/tpm0/pcr-sha256/16"
FAULTS = ("instance.boot/acted=kill", "instance.receive/acted=kill", "committing=kill", "instance.boot/acted=fail", None)  # None: the sender is killed


@contextlib.contextmanager
def exit_delayed(pid):
    """A process has not ended while one of its threads waits for a tracer. A VM with much memory exits as slowly."""
    ptrace_seize, wait_for_threads = 0x4206, 0x40000000
    thread = min(each for each in map(int, os.listdir(f"/proc/{pid}/task")) if each != pid)
    libc = ctypes.CDLL(None, use_errno=True)
    assert libc.ptrace(ptrace_seize, thread, None, None) == 0, os.strerror(ctypes.get_errno())
    try:
        yield
    finally:
        os.kill(pid, signal.SIGKILL)
        os.waitpid(thread, wait_for_threads)


class WithTroupe(Pair):
    def troupe(self, *args, **more):
        return run(BIN / "troupe", *args, env=self.client.env, **more)


class BusyVm(WithTroupe):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        try:
            cls.start_vm()
        except BaseException:
            cls.tearDownClass()
            raise

    @classmethod
    def start_vm(cls):
        cls.vm, cls.here = cls.near.name("vm"), cls.near
        take_image(cls.near, "busybox", "--vm")
        for daemon in cls.daemons:
            daemon.stop()
            daemon.process_env = {"TROUPE_FAULTS": ""}
            daemon.start()
        cls.near.lxc("storage", "volume", "create", "default", "data", "--type=block", "size=16MiB")
        cls.near.lxc("storage", "volume", "snapshot", "default", "data", "empty")
        cls.near.lxc("init", "busybox-vm", cls.vm, "--vm", "-c", "limits.memory=256MiB", "-c", "migration.stateful=true", "-d", "root,size=512MiB")
        cls.near.lxc("config", "device", "add", cls.vm, "data", "disk", "pool=default", "source=data", "io.bus=virtio-blk")
        cls.near.lxc("config", "device", "add", cls.vm, "tpm", "tpm")
        cls.near.turn("start", cls.vm)
        await_agent(cls.near, cls.vm)
        cls.pcr = cls.inside(f"{EXTEND_PCR}; {READ_PCR}")
        assert len(cls.pcr) == 64 and cls.pcr.strip("0"), cls.pcr
        cls.inside(f"({WRITER}) </dev/null >/dev/null 2>&1 &")

    @classmethod
    def tearDownClass(cls):
        for daemon in cls.daemons:
            daemon.lxc("delete", "-f", cls.daemons[0].name("vm"), check=False)
        super().tearDownClass()

    @classmethod
    def inside(cls, script):
        return cls.here.exec(cls.vm, "sh", "-c", script, check=False).stdout.strip()

    def qemu_processes(self):
        return run("pgrep", "-f", f"guest={self.vm},", check=False).stdout.split()

    def assert_intact(self):
        eventually(lambda: self.here.status(self.vm) == "Running", "the VM going on")
        await_agent(self.here, self.vm)
        eventually(lambda: self.qemu_processes() == [str(self.here.get(f"/1.0/instances/{self.vm}/state")["pid"])], "exactly one QEMU")
        count = int(eventually(lambda: self.inside("cat /run/count"), "the writer"))
        eventually(lambda: int(self.inside("cat /run/count")) > count + 2, "more writes")
        sums = self.inside(CHECKSUMS).splitlines()
        self.assertEqual((len(sums), len(set(sums))), (4, 1), sums)
        self.assertEqual(self.inside(READ_PCR), self.pcr)

    def move(self, there, **more):
        names = {self.near: "near", self.far: "far"}
        return self.troupe("move", f"{names[self.here]}:{self.vm}", f"{names[there]}:", **more)

    def restart_killed(self, daemon):
        self.assertEqual(daemon.process.wait(60), -signal.SIGKILL)
        daemon.process = None
        daemon.start()

    def fail_to_move(self, there, fault):
        if fault:
            self.assertEqual(there.outcome("POST", "/internal/faults", {"arm": f"instance.create/{fault}"})[0], 200)
            self.assertNotEqual(self.move(there, check=False).returncode, 0)
            if fault.endswith("kill"):
                self.restart_killed(there)
            there.outcome("POST", "/internal/faults", {"arm": ""})
        else:
            moving = self.client.popen("move", *(f"{'near' if each is self.near else 'far'}:{self.vm}" for each in (self.here, there)))
            eventually(lambda: (there.dir / "machines" / self.vm).exists(), "QEMU at the target")
            self.here.stop(signal.SIGKILL)
            moving.communicate()
            self.here.start()
        eventually(lambda: not there.get("/1.0/operations").get("running"), "the rollback")
        self.assertEqual((self.is_there(self.vm, there), there.get("/1.0/storage-pools/default/volumes/custom")), (False, []))
        self.assert_intact()

    def test_1_between_servers(self):
        self.assert_intact()
        for number in range(ROUNDS):
            here, there = self.here, self.far if self.here is self.near else self.near
            if number % 2:
                self.fail_to_move(there, FAULTS[number // 2 % len(FAULTS)])
            self.move(there)
            type(self).here = there
            figures = [each["metadata"] for each in there.get("/1.0/operations?recursion=1")["success"] if "migration_downtime_ms" in (each["metadata"] or {})]
            self.assertTrue(figures and all("migration_dirty_rate" in each for each in figures), figures)
            self.assertFalse(self.is_there(self.vm, here))
            self.assert_intact()
            self.assertEqual(len(there.get("/1.0/storage-pools/default/volumes/custom/data/snapshots")), 1)
            here.lxc("storage", "volume", "delete", "default", "data")

    def test_2_the_source_dies_after_its_confirmation(self):
        here, there = self.here, self.far if self.here is self.near else self.near
        qemu = int(self.qemu_processes()[0])
        with exit_delayed(qemu):
            moving = self.client.popen("move", *(f"{'near' if each is self.near else 'far'}:{self.vm}" for each in (here, there)))
            eventually(lambda: self.is_there(self.vm, there) and there.status(self.vm) == "Running", "the VM on the target", 300)
            self.assertEqual((here.status(self.vm), moving.poll()), ("Stopping", None))
            here.stop(signal.SIGKILL)
            moving.communicate()
            here.start()
        type(self).here = there
        eventually(lambda: here.status(self.vm) == "Stopped", "the end of the source")
        # The container starts last, so it shows that the autostart has passed the VM.
        here.lxc("config", "set", self.vm, "boot.autostart=true", "boot.autostart.priority=1")
        last = here.name("last")
        if here is self.far:
            here.add_busybox()
        here.lxc("init", "busybox", last, "-c", "boot.autostart=true")
        here.stop()
        here.start()
        eventually(lambda: here.status(last) == "Running", "the autostart")
        self.assertEqual(here.status(self.vm), "Stopped")
        here.delete(last)
        self.assert_intact()
        self.assertIn("has changed since it was copied", here.outcome("DELETE", f"/1.0/instances/{self.vm}")[1])
        here.delete(self.vm)
        here.lxc("storage", "volume", "delete", "default", "data")

    def test_3_between_pools(self):
        self.here.lxc("storage", "create", "other", "dir")
        self.here.lxc("snapshot", self.vm, "one")
        pid = self.qemu_processes()
        for pool, fault in (("other", "instance.mirror/acted"), ("other", "instance.switch/begun"), ("default", None), ("other", None)):
            self.here.outcome("POST", "/internal/faults", {"arm": f"instance.move/{fault}=kill" if fault else ""})
            self.here.troupe("move", self.vm, "--storage", pool, check=not fault)
            if fault:
                self.restart_killed(self.here)
                eventually(lambda: not self.here.get("/1.0/operations").get("running"), "the recovery")
            self.assert_intact()
            now = "default" if fault == "instance.mirror/acted" else pool
            self.assertEqual(self.here.get(f"/1.0/instances/{self.vm}")["expanded_devices"]["root"]["pool"], now)
            self.assertEqual([each.parent.parent.name for each in self.here.dir.glob(f"storage-pools/*/virtual-machines/{self.vm}")], [now])
        self.assertEqual((self.qemu_processes(), self.snapshots(self.vm, self.here)), (pid, ["one"]))
        written = self.inside(f"{HOLD}; md5sum <root")
        self.here.turn("restart", self.vm, force=True)
        await_agent(self.here, self.vm)
        self.assertEqual(self.inside("md5sum </boot/load"), written)


class RunningContainer(WithTroupe):
    def start_writer(self, word):
        name = self.name(word)
        self.near.lxc("launch", "busybox", name)
        self.near.exec(name, "sh", "-c", "(i=0; while :; do i=$((i+1)); echo $i >>/root/counted; echo $((i%10)) 1<>/root/digit; done) </dev/null >/dev/null 2>&1 &")
        return name

    def test_it_moves_with_all_that_it_wrote(self):
        for mode in ("pull", "push"):
            name = self.start_writer(mode)
            self.near.lxc("snapshot", name, "one")
            before = int(self.near.exec(name, "sh", "-c", "wc -l </root/counted").stdout)
            self.troupe("move", f"near:{name}", "far:", "--mode", mode)
            self.assertEqual((self.is_there(name, self.near), self.far.status(name), self.snapshots(name)), (False, "Running", ["one"]))
            counted = [int(line) for line in self.read(name, "root/counted").split()]
            self.assertEqual(counted, list(range(1, len(counted) + 1)))
            self.assertGreater(len(counted), before)
            self.assertIn(int(self.read(name, "root/digit")), (counted[-1] % 10, (counted[-1] - 1) % 10))
            self.far.delete(name)

    def test_it_runs_on_the_source_if_it_cannot_start_on_the_target(self):
        name = self.start_writer("stays")
        failed = self.troupe("move", f"near:{name}", "far:", "-c", "security.protection.start=true", check=False)
        self.assertIn("runs on the source again", failed.stderr)
        self.assertEqual((self.near.status(name), self.is_there(name)), ("Running", False))


if __name__ == "__main__":
    unittest.main(verbosity=2)
