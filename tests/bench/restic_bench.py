"""A first backup and a restore of a Debian container with a data file, beside plain restic on the same files and pool.

Both restores end with their data on disk."""

import os
import random
import shutil
import statistics

from backup_bench import ROUNDS, seconds
from bench_client import BenchDaemon, report, say
from cloud_init_test import image_root, write_metadata
from jobs_e2e import BackupJob

DATA_MIB = int(os.environ.get("BENCH_DISK_MIB", "1024"))


def measure_round(daemon, name, number):
    pool = daemon.dir / "storage-pools/default"
    job, plain = BackupJob(daemon, f"job{number}"), BackupJob(daemon, f"plain{number}")
    steps = {"backup_s": job.run, "restic_backup_s": lambda: plain.shell("restic init; restic backup rootfs", pool / "containers" / name),
             "restore_s": lambda: job.restore(name, "restored"), "restic_restore_s": lambda: plain.shell("restic restore latest --target plain; sync -f .", pool)}
    out = {}
    for key, step in steps.items():
        os.sync()
        out[key] = seconds(step)
    daemon.delete("restored")
    for path in (pool / "plain", job.repository, plain.repository):
        shutil.rmtree(path)
    return out


def measure():
    daemon, chance = BenchDaemon("btrfs", f"{{size: {5 * DATA_MIB + 3072}MiB}}"), random.Random(1)
    try:
        daemon.start().set_up()
        write_metadata(daemon.home / "metadata.tar")
        daemon.lxc("image", "import", daemon.home / "metadata.tar", image_root(), "--alias", "debian")
        daemon.lxc("init", "debian", "guest")
        with (daemon.dir / "storage-pools/default/containers/guest/rootfs/data").open("wb") as data:
            data.writelines(chance.randbytes(2048) + bytes(2048) for _ in range(256 * DATA_MIB))
        rounds = [measure_round(daemon, "guest", number) for number in range(ROUNDS)]
    finally:
        daemon.finish()
    out = {key: statistics.median(one[key] for one in rounds) for key in rounds[0]}
    return out | {f"{word}_ratio": round(out[f"{word}_s"] / out[f"restic_{word}_s"], 2) for word in ("backup", "restore")}


if __name__ == "__main__":
    say("backups beside plain restic")
    report({"restic": measure()})
