"""The daemon's CPU time for each request on a small and on a large server. BENCH_SIZES sets the numbers of instances.

The server also has a snapshot for every fifth instance, a volume for every tenth, and a project for every twentieth.
Each figure includes the work that the request leaves to the background. It fails if a request on one resource costs
over twice as much on the large server, or if a request on all instances grows a fifth faster than the server.
"""

import itertools
import os
import sys
import time

from bench_client import BenchDaemon, parallel, report, say, status_kb

SIZES = [int(size) for size in os.environ.get("BENCH_SIZES", "1000 10000").split()]
CALLS, CALLS_ON_ALL = 20, 3
CLIENTS = 4
BACKGROUND_SECONDS = 1.3  # labels and checkpoints follow a commit after one second
BUSY_MS = 20  # of CPU time in that period
VOLUMES = "/1.0/storage-pools/default/volumes/custom"
NO_IMAGE = {"source": {"type": "none"}}


def cpu_ms(daemon):
    return time.clock_gettime(~daemon.process.pid << 3 | 2) * 1000  # as clock_getcpuclockid(3) computes it


def await_idle(daemon):
    while True:
        before = cpu_ms(daemon)
        time.sleep(BACKGROUND_SECONDS)
        if cpu_ms(daemon) - before < BUSY_MS:
            return


def grow(daemon, first, end):
    def work(offset):
        client = daemon.client()
        for number in range(first + offset, end, CLIENTS):
            name = daemon.name(f"c{number}")
            client.call("POST", "/1.0/instances", {"name": name, "config": {"limits.memory": f"{64 + number}MiB"}, **NO_IMAGE})
            if number % 5 == 0:
                client.call("POST", f"/1.0/instances/{name}/snapshots", {"name": "kept"})
            if number % 10 == 0:
                client.call("POST", VOLUMES, {"name": name})
            if number % 20 == 0:
                client.call("POST", "/1.0/projects", {"name": name})
    parallel(CLIENTS, work)


def life_of(url, name, **fields):
    return lambda: [("POST", url, {"name": name, **fields}), ("DELETE", f"{url}/{name}")]


def reading(url):
    return lambda: [("GET", url)]


def changing(url, key="user.serial"):
    serial = itertools.count(int(time.time()) % 100_000 + 100)
    return lambda: [("PATCH", url, {"config": {key: str(next(serial))}})]


def requests_on_one(daemon):
    def instance(devices=None, **config):
        return life_of("/1.0/instances", daemon.name("probe"), devices=devices or {}, config={"limits.memory": "64MiB", **config}, **NO_IMAGE)
    first = daemon.name("c0")
    return {
        "instance": instance(),
        "instance_with_static_address": instance({"eth0": {"type": "nic", "network": daemon.bridge, "ipv4.address": f"{daemon.subnet}.9"}}),
        "instance_with_isolated_ids": instance(**{"security.idmap.isolated": "true"}),
        "instance_with_volume": instance({"data": {"type": "disk", "pool": "default", "source": first, "path": "/data"}}),
        "change_instance": changing(f"/1.0/instances/{first}"),
        "snapshot": life_of(f"/1.0/instances/{first}/snapshots", "probe"),
        "volume": life_of(VOLUMES, "probe"),
        "rename_volume": lambda: [("POST", f"{VOLUMES}/{first}", {"name": "probe"}), ("POST", f"{VOLUMES}/probe", {"name": first})],
        "get_volume": reading(f"{VOLUMES}/{first}"),
        "profile": life_of("/1.0/profiles", "probe"),
        "change_profile": changing("/1.0/profiles/unused"),
        "get_profile": reading("/1.0/profiles/unused"),
        "acl": life_of("/1.0/network-acls", "probe"),
        "project": life_of("/1.0/projects", "probe"),
        "get_project_state": reading("/1.0/projects/default/state"),
        "change_server": changing("/1.0"),
        "list_page": reading("/1.0/instances?recursion=1&limit=50"),
    }


def requests_on_all(daemon):
    return {
        "list": reading("/1.0/instances?recursion=1"),
        "list_with_state": reading("/1.0/instances?recursion=2"),
        "list_with_filter": reading(f"/1.0/instances?recursion=1&filter=name%20eq%20{daemon.name('c0')}"),
        "list_volumes": reading(VOLUMES + "?recursion=1"),
        "change_default_profile": changing("/1.0/profiles/default"),
        "change_limit_in_default_profile": changing("/1.0/profiles/default", "limits.processes"),
        "change_default_project": changing("/1.0/projects/default"),
    }


def measure(daemon, requests, calls, into):
    client = daemon.client()
    for name, steps in requests.items():
        before = cpu_ms(daemon)
        for step in itertools.chain.from_iterable(steps() for _ in range(calls)):
            client.call(*step)
        await_idle(daemon)
        into.setdefault(name, []).append(round((cpu_ms(daemon) - before) / calls, 2))


def main():
    daemon = BenchDaemon("dir")
    client = daemon.start().set_up().client()
    client.call("POST", "/1.0/profiles", {"name": "unused"})
    client.call("PATCH", "/1.0/projects/default", {"config": {"limits.memory": "1000TiB"}})
    on_one, on_all, anonymous_kb = {}, {}, []
    for had, size in zip([0, *SIZES], SIZES):
        say(f"growth: {size} instances")
        grow(daemon, had, size)
        await_idle(daemon)
        measure(daemon, requests_on_one(daemon), CALLS, on_one)
        measure(daemon, requests_on_all(daemon), CALLS_ON_ALL, on_all)
        anonymous_kb.append(status_kb(daemon.process.pid, "RssAnon"))
    problems = [f"{name} grows with the server" for name, ms in on_one.items() if ms[-1] > 2 * ms[0] + 0.5]
    problems += [f"{name} grows faster than the server" for name, ms in on_all.items() if ms[-1] / ms[0] > 1.2 * SIZES[-1] / SIZES[0]]
    problems += daemon.finish()
    report({"instances": SIZES, "cpu_ms_on_one": on_one, "cpu_ms_on_all": on_all, "anonymous_kb": anonymous_kb, "problems": problems})
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
