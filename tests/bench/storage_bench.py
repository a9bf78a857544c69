"""Storage operations beside a real LXD (Debian's package `lxd`) on the same driver, in turns in one run, and a snapshot beside the bare tool.

    storage_bench.py [btrfs] [dir] [zfs] [lvm]

`faster` is LXD's median over ours. Each timed call starts when the clean-up of the one before has ended."""

import os
import pathlib
import shutil
import statistics
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "e2e"))

from bench_client import BenchDaemon, Client, Timings, report, say  # noqa: E402
from real_lxd import Lxd  # noqa: E402
from troupe_e2e import eventually, run  # noqa: E402

ROUNDS = int(os.environ.get("BENCH_ROUNDS", "10"))
SNAPSHOTS = 20
INSTANCES = "/1.0/instances"
IMAGE = {"type": "image", "alias": "busybox"}
# How the driver's own tool takes a snapshot of our container "old", and removes it.
BARE_TOOLS = {
    "zfs": ("zfs snapshot default/containers/old@bare", "zfs destroy default/containers/old@bare"),
    "lvm": ("lvcreate --snapshot --name bare default/containers_old", "lvremove --yes default/bare"),
}


def one_round(client, timings, settle):
    def timed(what, *calls):
        settle()
        with timings.time(what):
            for call in calls:
                client.call(*call)

    me = f"{INSTANCES}/new"
    timed("launch", ("POST", INSTANCES, {"name": "new", "source": IMAGE}), ("PUT", f"{me}/state", {"action": "start", "timeout": -1}))
    timed("stop_forced", ("PUT", f"{me}/state", {"action": "stop", "force": True, "timeout": -1}))
    timed("snapshot", ("POST", f"{me}/snapshots", {"name": "one"}))
    timed("restore", ("PUT", me, {"restore": "one"}))
    timed("delete", ("DELETE", me))
    timed("create_empty", ("POST", INSTANCES, {"name": "new", "source": {"type": "none"}}))
    client.call("DELETE", me)
    timed("copy", ("POST", INSTANCES, {"name": "new", "source": {"type": "copy", "source": "old", "instance_only": True}}))
    client.call("DELETE", me)
    timed("copy_with_snapshots", ("POST", INSTANCES, {"name": "new", "source": {"type": "copy", "source": "old"}}))
    timed("delete_with_snapshots", ("DELETE", me))


def measure(driver):
    say(f"storage beside LXD: {driver}")
    daemon = BenchDaemon(driver)
    if driver == "lvm":
        daemon.pool_config = "{size: 2GiB, volume.size: 256MiB}"
    daemon.start().set_up()
    daemon.add_busybox()
    daemon.lxc("profile", "device", "remove", "default", "eth0")
    home = pathlib.Path(tempfile.mkdtemp(prefix="troupe-lxd-", dir="/var/tmp"))
    home.chmod(0o711)
    lxd = Lxd(home, driver)
    pool = daemon.dir / "storage-pools/default"

    def settle():
        eventually(lambda: not [*pool.glob(".trash/*"), *pool.glob(".catalog/trash/[!.]*")], "an empty trash", 600)
        os.sync()

    try:
        if not lxd.is_ready():
            return {"skipped": "LXD does not start on this host"}, daemon.finish()
        daemon.lxc("image", "export", "busybox", home / "busybox")
        lxd.lxc("image", "import", *sorted(home.glob("busybox*")), "--alias", "busybox")
        sides = [(daemon.client(), Timings()), (Client(lxd.dir / "unix.socket"), Timings())]
        for client, _ in sides:
            client.call("POST", INSTANCES, {"name": "old", "source": IMAGE})
            for number in range(SNAPSHOTS):
                client.call("POST", f"{INSTANCES}/old/snapshots", {"name": f"s{number}"})
        (_, ours), (_, theirs) = sides
        for at in range(ROUNDS):
            for client, timings in sides if at % 2 else reversed(sides):
                one_round(client, timings, settle)
            if driver in BARE_TOOLS:
                settle()
                with ours.time("bare_snapshot"):
                    run(*BARE_TOOLS[driver][0].split())
                run(*BARE_TOOLS[driver][1].split())
        faster = {name: round(statistics.median(theirs.all[name]) / statistics.median(ours.all[name]), 1) for name in theirs.all}
        return {"troupe": ours.report(), "lxd": theirs.report(), "faster": faster}, daemon.finish()
    finally:
        lxd.close()
        shutil.rmtree(home, ignore_errors=True)


def main():
    if not shutil.which("lxd"):
        report({"skipped": "Debian's package lxd is not installed"})
        return 0
    results, problems = {}, []
    for driver in sys.argv[1:] or ("btrfs", "dir"):
        results[driver], left = measure(driver)
        problems += left
    report({**results, "problems": problems})
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
