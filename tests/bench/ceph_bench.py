"""Three members on one Ceph: the time until a lost member's containers run elsewhere, and moves and copies by the size of the volume.

The floor of a failover is the lease. BENCH_INSTANCES and BENCH_ROUNDS set the sizes; BENCH_PARTS is some of failover,sizes."""

import contextlib
import os
import shutil
import time

from bench_client import Client, Timings, parallel, report, say
from ceph_e2e import HAS_KERNEL_RBD, PROGRAM, Ceph
from cluster_e2e import SUBNET, Cluster
from troupe_e2e import eventually

INSTANCES = int(os.environ.get("BENCH_INSTANCES", 50))
ROUNDS = int(os.environ.get("BENCH_ROUNDS", 5))
PARTS = os.environ.get("BENCH_PARTS", "failover,sizes").split(",")
LEASE_SECONDS = 20  # as the manual recommends
SIZES = {"1GiB": 100, "20GiB": 2000}  # with the MiB that are written
PROFILES = ["default", "shared"]


def failover(cluster):
    """The daemon is killed. Its containers run on until they are fenced, so their devices have to be blocklisted."""
    near = cluster.leader()
    lost = next(one for one in cluster if one is not near)
    names = [cluster[0].name(f"c{number}") for number in range(INSTANCES)]
    parallel(2, lambda worker: [near.create(name, lost.member, start=True, profiles=PROFILES) for name in names[worker::2]])
    near.must("PATCH", "/1.0", {"config": {"cluster.healing_threshold": str(LEASE_SECONDS)}})
    until = lost.dir / "fence/until"
    deadline = eventually(lambda: until.is_symlink() and os.readlink(until), "a fence")
    eventually(lambda: os.readlink(until) != deadline, "a lease")  # the worst moment: it has just been renewed
    begin, running = time.monotonic(), {}
    lost.kill()
    while len(running) < INSTANCES:
        assert time.monotonic() - begin < 600, f"only {len(running)} containers have failed over"
        for one in near.get("/1.0/instances?recursion=1"):
            if one["location"] != lost.member and one["status"] == "Running":
                running.setdefault(one["name"], round(time.monotonic() - begin, 1))
        time.sleep(0.2)
    lost.start()
    cluster.await_online()
    near.must("PATCH", "/1.0", {"config": {"cluster.healing_threshold": ""}})
    parallel(2, lambda worker: [near.delete(name) for name in names[worker::2]])
    return {"instances": INSTANCES, "lease_s": LEASE_SECONDS, "first_running_s": min(running.values()), "all_running_s": max(running.values())}


def sizes(cluster):
    first, timings = cluster[0], Timings()
    first.create("local", "m1", start=True)  # a copy gets a new file system; a clone of the image would have to grow, which needs CAP_SYS_RESOURCE
    for size, written in SIZES.items():
        name = first.name(f"s{written}")
        first.create(name, "m1", source={"type": "copy", "source": "local"}, devices={"root": {"type": "disk", "path": "/", "pool": "shared", "size": size}})
        first.lxc("start", name)
        first.exec(name, "dd", "if=/dev/urandom", "of=/data", "bs=1M", f"count={written}", "conv=fsync")
        first.lxc("stop", "--force", name)
        for snapshot in ("one", "two", "three"):
            first.lxc("snapshot", name, snapshot)
    for at in range(ROUNDS):
        for size, written in SIZES.items():
            name, copy = first.name(f"s{written}"), first.name("copy")
            with contextlib.closing(Client(first.dir / "unix.socket")) as client:
                with timings.time(f"copy_with_snapshots_{size}"):
                    client.call("POST", "/1.0/instances", {"name": copy, "source": {"type": "copy", "source": name}})
                with timings.time(f"delete_{size}"):
                    client.call("DELETE", f"/1.0/instances/{copy}")
                with timings.time(f"move_{size}"):
                    client.call("POST", f"/1.0/instances/{name}?target=m{2 - at % 2}", {"migration": True})
    for name in first.locations():
        first.delete(name)
    return timings.report()


def main():
    if not shutil.which("ceph-osd"):
        return report({"skipped": "Debian's packages ceph-mon and ceph-osd are not installed"})
    figures = {"kernel_rbd": HAS_KERNEL_RBD}
    with contextlib.closing(Cluster(3, program=PROGRAM)) as cluster:
        cluster[0].set_up().add_busybox()
        cluster.form()
        cluster.switch.ip(f"address add {SUBNET}.250/24 dev whole")
        with contextlib.closing(Ceph(f"{SUBNET}.250", cluster.switch.enter, commit_seconds=1)) as ceph:
            cluster.add_ceph_pool(ceph, "shared")
            for part in (failover, sizes):
                if part.__name__ in PARTS:
                    figures[part.__name__] = part(cluster)
                    say(figures)
            cluster.close()  # its pools need Ceph
    report(figures)


if __name__ == "__main__":
    main()
