"""Storage operations beside a real LXD (Debian's package `lxd`) on the same driver, in turns in one run, and a snapshot beside the bare tool.

    storage_bench.py [btrfs] [dir] [zfs] [lvm] [ceph]

On btrfs and dir, Incus takes part if it is installed, and so does another build whose programs are in TROUPE_OLDER. On ceph, LXD needs a kernel with RBD.
`faster` is the median of the faster peer over ours. Each timed call starts when the clean-up of the one before has ended."""

import contextlib
import fcntl
import json
import os
import pathlib
import shutil
import struct
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "e2e"))

from bench_client import BenchDaemon, Client, Timings, report, say  # noqa: E402
from ceph_e2e import Ceph  # noqa: E402
from real_lxd import Incus, Lxd  # noqa: E402
from troupe_e2e import BIN, eventually, run  # noqa: E402

ROUNDS = int(os.environ.get("BENCH_ROUNDS", "10"))
SNAPSHOTS = int(os.environ.get("BENCH_SNAPSHOTS", "20"))
INSTANCES = "/1.0/instances"
IMAGE = {"type": "image", "alias": "busybox"}
# How the driver's own tool takes a snapshot of our container "old", and removes it.
BARE_TOOLS = {
    "zfs": ("zfs snapshot default/containers/old@bare", "zfs destroy default/containers/old@bare"),
    "lvm": ("lvcreate --snapshot --name bare default/containers_old", "lvremove --yes default/bare"),
}


def one_round(client, timings, settle):
    def timed(what, *calls, needed=0):
        settle(needed)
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
    timed("copy", ("POST", INSTANCES, {"name": "new", "profiles": ["default"], "source": {"type": "copy", "source": "old", "instance_only": True}}))
    client.call("DELETE", me)
    timed("copy_with_snapshots", ("POST", INSTANCES, {"name": "new", "profiles": ["default"], "source": {"type": "copy", "source": "old"}}))
    timed("delete_with_snapshots", ("DELETE", me), needed=1)  # a copy on ZFS needs a hidden snapshot


def time_btrfs_floors(daemon, timings):
    """What no daemon can avoid: the system call that takes a snapshot, and one synced write to the disk of the database."""
    snap_create, snap_destroy = 0x50009401, 0x5000940F
    volumes = daemon.dir / "storage-pools/default/containers"
    with contextlib.ExitStack() as stack:
        parent, source, log = (os.open(*each) for each in (
            (volumes, os.O_RDONLY), (volumes / "old", os.O_RDONLY), (daemon.dir / "floor", os.O_WRONLY | os.O_CREAT | os.O_DSYNC)))
        for each in (parent, source, log):
            stack.callback(os.close, each)
        with timings.time("bare_snapshot"):
            fcntl.ioctl(parent, snap_create, bytearray(struct.pack("q4088s", source, b"bare")))
        fcntl.ioctl(parent, snap_destroy, bytearray(struct.pack("q4088s", 0, b"bare")))
        os.pwrite(log, bytes(4096), 0)  # allocates the block
        with timings.time("synced_write"):
            os.pwrite(log, bytes(4096), 0)


def ceph_pool(ceph, name):
    return ceph and json.dumps({"source": name, "ceph.cluster_name": ceph.name, "ceph.osd.pg_num": "4", "volume.size": "256MiB"})


def start_troupe(stack, driver, programs, problems, ceph=None):
    daemon = BenchDaemon(driver, ceph_pool(ceph, "troupe"))
    stack.callback(lambda: problems.extend(daemon.finish()))
    daemon.program = programs / "trouped"
    if driver == "lvm":
        daemon.pool_config = "{size: 2GiB, volume.size: 256MiB}"
    daemon.start().set_up().add_busybox()
    daemon.lxc("profile", "device", "remove", "default", "eth0")
    return daemon


def start_peer(stack, kind, driver, ours, ceph):
    home = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="troupe-peer-", dir="/var/tmp")))
    home.chmod(0o711)
    peer = kind(home, driver, pool_config=ceph_pool(ceph, "peer"))
    stack.callback(peer.close)
    assert peer.is_ready(), f"{kind.__name__} does not start on this host"
    ours.lxc("image", "export", "busybox", home / "busybox")
    peer.lxc("image", "import", *sorted(home.glob("busybox*")), "--alias", "busybox")
    return peer


def run_rounds(driver, servers, ceph):
    def settle(needed=0):
        pools = [server.dir / "storage-pools/default" for server in servers.values()]
        eventually(lambda: all(len([*pool.glob(".trash/*"), *pool.glob(".catalog/trash/[!.]*")]) <= needed for pool in pools), "an empty trash", 600)
        if ceph:
            eventually(lambda: sum("/trash/" in key for key in ceph.catalog("troupe", "volume/")) <= needed, "an empty trash in Ceph", 600)
        os.sync()

    def connect(name):  # for each round, because an idle connection is closed
        return contextlib.closing(Client(servers[name].dir / "unix.socket"))

    timings = {name: Timings() for name in servers}
    for name in servers:
        with connect(name) as client:
            client.call("POST", INSTANCES, {"name": "old", "source": IMAGE})
            for number in range(SNAPSHOTS):
                client.call("POST", f"{INSTANCES}/old/snapshots", {"name": f"s{number}"})
    for at in range(ROUNDS):
        for name in sorted(servers, reverse=at % 2 == 1):
            with connect(name) as client:
                one_round(client, timings[name], settle)
        if driver == "btrfs":
            settle()
            time_btrfs_floors(servers["troupe"], timings["troupe"])
        if driver in BARE_TOOLS:
            settle()
            with timings["troupe"].time("bare_snapshot"):
                run(*BARE_TOOLS[driver][0].split())
            run(*BARE_TOOLS[driver][1].split())
    return {name: each.report() for name, each in timings.items()}


def measure(driver, problems):
    say(f"storage: {driver}")
    is_directory = driver in ("btrfs", "dir")  # the names of zpools, volume groups and OSD pools are global
    peers = {"lxd": Lxd, **({"incus": Incus} if is_directory and shutil.which(Incus.program) else {})}
    with contextlib.ExitStack() as stack:
        ceph = stack.enter_context(contextlib.closing(Ceph(commit_seconds=1))) if driver == "ceph" else None
        servers = {"troupe": start_troupe(stack, driver, BIN, problems, ceph)}
        servers.update({name: start_peer(stack, kind, driver, servers["troupe"], ceph) for name, kind in peers.items()})
        if is_directory and "TROUPE_OLDER" in os.environ:
            servers["older"] = start_troupe(stack, driver, pathlib.Path(os.environ["TROUPE_OLDER"]), problems)
        found = run_rounds(driver, servers, ceph)
    faster = {what: round(min(found[name][what]["median_ms"] for name in peers) / found["troupe"][what]["median_ms"], 1) for what in found["lxd"]}
    return {**found, "faster": faster}


def main():
    if not shutil.which("lxd"):
        report({"skipped": "Debian's package lxd is not installed"})
        return 0
    problems = []
    results = {driver: measure(driver, problems) for driver in sys.argv[1:] or ("btrfs", "dir")}
    report({**results, "problems": problems})
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
