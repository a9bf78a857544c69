"""The second backup of a running VM's disk with 1 % changed, beside a real LXD's export of the same disk, both on btrfs.
LXD refuses VMs without KVM, so the disk is a custom block volume on both sides."""

import os
import pathlib
import random
import shutil
import statistics
import tempfile
import time

from bench_client import BenchDaemon, report, say
from jobs_e2e import BackupJob
from kept_images import take_image
from machine_e2e import await_agent
from real_lxd import Lxd

MIB = 1 << 20
DISK_MIB = int(os.environ.get("BENCH_DISK_MIB", "2048"))
ROUNDS = int(os.environ.get("BENCH_ROUNDS", "3"))
POOL = f"{{size: {2 * DISK_MIB + 1024}MiB}}"


def seconds(work):
    begin = time.perf_counter()
    work()
    return round(time.perf_counter() - begin, 2)


def fill_volume(server):
    """With data that compresses to half."""
    server.lxc("storage", "volume", "create", "default", "disk", "--type", "block", f"size={DISK_MIB}MiB")
    [path] = (server.dir / "storage-pools/default").glob("*/default_disk/*.img")
    chance = random.Random(1)
    with path.open("r+b") as disk:
        for _ in range(DISK_MIB):
            disk.write(b"".join(chance.randbytes(2048) + bytes(2048) for _ in range(256)))
        os.fsync(disk.fileno())


def measure_troupe():
    daemon = BenchDaemon("btrfs", POOL)
    try:
        daemon.start().set_up()
        take_image(daemon, "busybox", "--vm")
        fill_volume(daemon)
        vm = daemon.launch("vm", "busybox-vm", "--vm")
        await_agent(daemon, vm)
        daemon.lxc("storage", "volume", "attach", "default", "disk", vm)
        job, later = BackupJob(daemon, "bench", {"volumes": "disk"}), []
        first = seconds(job.run)
        for number in range(ROUNDS):
            places = " ".join(map(str, random.Random(number).sample(range(DISK_MIB), -(-DISK_MIB // 100))))
            daemon.exec(vm, "sh", "-ec", f"test -b /dev/sdb; for at in {places}; do dd if=/dev/urandom of=/dev/sdb bs=1M seek=$at count=1 conv=fsync; done")
            later.append(seconds(job.run))
        return {"first_s": first, "second_s": statistics.median(later)}
    finally:
        daemon.finish()


def measure_lxd():
    home = pathlib.Path(tempfile.mkdtemp(prefix="troupe-lxd-", dir="/var/tmp"))
    home.chmod(0o711)
    lxd = Lxd(home, "btrfs", pool_config=POOL)
    try:
        assert lxd.is_ready(), "LXD does not start on this host"
        fill_volume(lxd)
        return {f"{compression}_s": seconds(lambda: lxd.lxc("storage", "volume", "export", "default", "disk", home / "export", "--compression", compression, timeout=3600))
                for compression in ("gzip", "none")}
    finally:
        lxd.close()
        shutil.rmtree(home, ignore_errors=True)


if __name__ == "__main__":
    say("incremental backups")
    if shutil.which("lxd"):
        ours, theirs = measure_troupe(), measure_lxd()
        report({"backup": {"troupe": ours, "lxd_export": theirs, "ratio": round(ours["second_s"] / theirs["gzip_s"], 3)}})
    else:
        report({"backup": {"skipped": "needs Debian's package lxd"}})
