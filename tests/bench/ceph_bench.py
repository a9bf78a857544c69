"""Three members on one Ceph: the time until a lost member's containers run elsewhere, and moves and copies by the size of the volume.

The floor of a failover is the lease. Where the kernel has RBD, a cluster of LXD runs on the same hosts and the same Ceph.
BENCH_INSTANCES and BENCH_ROUNDS set the sizes; BENCH_PARTS is some of failover,sizes,live_migration,beside_lxd."""

import contextlib
import json
import os
import shutil
import statistics
import time

from bench_client import Client, Timings, parallel, report, say
from ceph_e2e import HAS_KERNEL_RBD, PROGRAM, Ceph
from cluster_e2e import SUBNET, Cluster
from kept_images import take_image
from machine_e2e import await_agent
from real_lxd import Lxd
from troupe_e2e import eventually

INSTANCES = int(os.environ.get("BENCH_INSTANCES", 50))
ROUNDS = int(os.environ.get("BENCH_ROUNDS", 5))
PARTS = os.environ.get("BENCH_PARTS", "failover,sizes,live_migration,beside_lxd").split(",")
LEASE_SECONDS = 20  # as the manual recommends
SIZES = {"1GiB": 100, "20GiB": 2000}  # with the MiB that are written
PROFILES = ["default", "shared"]


def failover(cluster, _ceph):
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


def sizes(cluster, _ceph):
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


class JoiningLxd(Lxd):
    cluster = None  # the part of its preseed

    def preseed(self):
        return json.dumps({"cluster": self.cluster})


def rbd_without_udev(home):
    """Returns a directory for PATH. udev's events do not reach a network namespace, and Ceph has no default option for `rbd unmap`."""
    wrapper = home / "programs/rbd"
    wrapper.parent.mkdir()
    wrapper.write_text(f'#!/bin/sh\ncase " $* " in *" unmap "*) set -- "$@" --options noudev;; esac\nexec {shutil.which("rbd")} "$@"\n')
    wrapper.chmod(0o755)
    return wrapper.parent


def lxd_cluster(stack, cluster, ceph):
    """Members m1 and m2, with the pools "default" and "shared" and the image that Troupe has. Returns m1."""
    path = f"PATH={rbd_without_udev(cluster[0].home)}:{os.environ['PATH']}"
    first, second = (kind(one.home, launcher=(*one.host.enter, "env", path)) for kind, one in zip((Lxd, JoiningLxd), cluster))
    second.init = (*second.launcher, *second.init)  # it calls the first member
    stack.callback(second.close)
    stack.callback(first.close)
    assert first.is_ready(), "LXD does not start"
    first.lxc("config", "set", f"core.https_address={cluster[0].ip}:8444")
    first.lxc("cluster", "enable", "m1")
    second.cluster = {"enabled": True, "server_address": f"{cluster[1].ip}:8444", "cluster_token": first.lxc("cluster", "add", "m2", "--quiet").stdout.split()[-1]}
    assert second.is_ready(), "LXD does not join"
    for member in ("m1", "m2"):
        first.lxc("storage", "create", "shared", "ceph", "source=peer", "--target", member)
    first.lxc("storage", "create", "shared", "ceph", f"ceph.cluster_name={ceph.name}", "ceph.osd.pg_num=4", "volume.size=128MiB")
    cluster[0].lxc("image", "export", "busybox", cluster[0].home / "busybox")
    first.lxc("image", "import", *sorted(cluster[0].home.glob("busybox*")), "--alias", "busybox")
    return first


def round_beside_lxd(client, timings, name, settle):
    def create(word, pool, source):
        return "POST", "/1.0/instances?target=m1", {"name": f"{word}-{name}", "profiles": [], "source": source,
                                                    "devices": {"root": {"type": "disk", "path": "/", "pool": pool}}}

    def turn(word, action):
        return "PUT", f"/1.0/instances/{word}-{name}/state", {"action": action, "force": True, "timeout": -1}

    def timed(what, *calls):
        settle()
        with timings.time(what):
            for call in calls:
                client.call(*call)

    image = {"type": "image", "alias": "busybox"}
    client.call(*create("local", "default", image))
    timed("launch_without_storage", create("empty", "default", {"type": "none"}), turn("local", "start"))
    client.call(*turn("local", "stop"))
    timed("launch", create("new", "shared", image), turn("new", "start"))
    client.call(*turn("new", "stop"))
    timed("move", ("POST", f"/1.0/instances/new-{name}?target=m2", {"name": f"new-{name}", "migration": True}))
    for word in ("local", "empty", "new"):
        client.call("DELETE", f"/1.0/instances/{word}-{name}")


def beside_lxd(cluster, ceph):
    """The storage time of a launch is what it takes more than creating an empty container and starting another one, both on dir.

    Both are first starts, which compile an AppArmor profile."""
    if not HAS_KERNEL_RBD:
        return {"skipped": "LXD needs the kernel's RBD"}

    def settle():
        eventually(lambda: not [key for key in ceph.catalog("shared") if "/trash/" in key or key.startswith("map/")], "the end of the clean-up", 600)

    with contextlib.ExitStack() as stack:
        servers = {"troupe": cluster[0], "lxd": lxd_cluster(stack, cluster, ceph)}
        timings = {name: Timings() for name in servers}
        for at in range(-1, ROUNDS):  # the first round unpacks the image
            for name in sorted(servers, reverse=at % 2 == 1):
                with contextlib.closing(Client(servers[name].dir / "unix.socket")) as client:
                    round_beside_lxd(client, timings[name] if at >= 0 else Timings(), cluster[0].name(name), settle)
    medians = {name: {what: row["median_ms"] for what, row in each.report().items()} for name, each in timings.items()}
    for each in medians.values():
        each["launch_storage"] = round(each["launch"] - each["launch_without_storage"], 1)
    return {**medians, "faster": {what: round(medians["lxd"][what] / ours, 1) for what, ours in medians["troupe"].items()}}


def live_migration(cluster, ceph):
    """Two VMs that differ in what they have written migrate in turns."""
    first = cluster[0]
    take_image(first, "busybox", "--vm")
    seconds, figures = {}, {}
    for mebibytes in (100, 2048):
        vm = first.name(f"v{mebibytes}")
        first.lxc("launch", "busybox-vm", vm, "--vm", "--target=m1", "-s", "shared", "-c", "limits.memory=256MiB", "-c", "migration.stateful=true", "-d", "root,size=4GiB")
        await_agent(first, vm)
        write = f"head -c 4194304 /dev/urandom >/run/data; for at in $(seq 256 {255 + mebibytes // 4}); do dd if=/run/data of=/dev/sda bs=4M seek=$at oflag=direct; done"
        first.troupe("exec", vm, "--", "sh", "-ec", write, timeout=900)
        seconds[vm] = []
    for at in range(ROUNDS + 1):
        for vm, taken in seconds.items():
            began = time.monotonic()
            first.must("POST", f"/1.0/instances/{vm}?target={cluster[(at + 1) % 2].member}", {"migration": True, "live": True})
            taken.append(time.monotonic() - began)
            await_agent(first, vm)
    say(seconds)
    for vm, taken in seconds.items():
        used = json.loads(ceph.tool("rbd", "du", "--format=json", f"shared/virtual-machine_{vm}.block"))["images"][0]["used_size"]
        figures[f"{used >> 20}MiB"] = {"median_s": round(statistics.median(taken[1:]), 2)}
        first.delete(vm)
    return figures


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
            for part in (failover, sizes, live_migration, beside_lxd):
                if part.__name__ in PARTS:
                    figures[part.__name__] = part(cluster, ceph)
                    say(figures)
            cluster.close()  # its pools need Ceph
    report(figures)


if __name__ == "__main__":
    main()
