"""The start of 1,000 containers with their host, beside another build, in turns in one run: the time until all run, and the daemon's
memory. TROUPE_OLDER names the other build's programs. The ratio is this build's median to the other's."""

import os
import statistics
import time

from bench_client import BenchDaemon, parallel, report, say, status_kb
from release_bench import BUILDS

CONTAINERS = int(os.environ.get("BENCH_CONTAINERS", "1000"))
ROUNDS = int(os.environ.get("BENCH_ROUNDS", "3"))
CLIENTS = 4
START_SECONDS_MAX = 900


def prepared(programs):
    daemon = BenchDaemon("btrfs")
    daemon.program = programs / "trouped"
    daemon.start().set_up().add_busybox()
    daemon.client().call("PATCH", f"/1.0/networks/{daemon.bridge}", {"config": {"ipv4.address": "none"}})
    instance = {"source": {"type": "image", "alias": "busybox"}, "config": {"boot.autostart": "true", "raw.lxc": "lxc.init.cmd=/bin/sleep 1d"}}

    def create(worker):
        client = daemon.client()
        for number in range(worker, CONTAINERS, CLIENTS):
            client.call("POST", "/1.0/instances", {"name": daemon.name(f"c{number}"), **instance})
    parallel(CLIENTS, create)
    return daemon


def boot(daemon):
    daemon.stop()
    began = time.monotonic()
    client = daemon.start().client()
    while any(one["status"] != "Running" for one in client.get("/1.0/instances?recursion=1")):
        assert time.monotonic() - began < START_SECONDS_MAX, "not all containers start"
        time.sleep(0.5)
    seconds = time.monotonic() - began
    time.sleep(2)  # for the last commits
    memory = {"private_kb": status_kb(daemon.process.pid, "RssAnon"), "peak_resident_kb": status_kb(daemon.process.pid, "VmHWM")}
    client.call("PUT", "/1.0/instances", {"state": {"action": "stop", "force": True}})
    return {"all_running_s": round(seconds, 1), **memory}


def main():
    daemons = {build: prepared(programs) for build, programs in BUILDS.items()}
    rounds = {build: [] for build in BUILDS}
    for number in range(ROUNDS):
        for build in sorted(BUILDS, reverse=number % 2 == 1):
            rounds[build].append(boot(daemons[build]))
            say(f"reboot: {build}: {rounds[build][-1]}")
    medians = {build: {name: statistics.median(one[name] for one in found) for name in found[0]} for build, found in rounds.items()}
    ratios = {name: round(medians["this"][name] / older, 3) for name, older in medians["older"].items()}
    report({"containers": CONTAINERS, **medians, "ratio": ratios, "left_behind": [problem for daemon in daemons.values() for problem in daemon.finish()]})


if __name__ == "__main__":
    main()
