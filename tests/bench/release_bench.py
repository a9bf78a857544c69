"""exec, launch, forced stop, backup, operations, events and lists beside another build, in turns in one run. TROUPE_OLDER names its programs' directory; without it the build runs beside
itself, which shows the noise. The ratio is this build's median to the other's."""

import os
import pathlib

from bench_client import BenchDaemon, Timings, exec_true, report
from event_stream import EventStream
from exec_bench import running
from troupe_e2e import BIN

ROUNDS = int(os.environ.get("BENCH_ROUNDS", "40"))
LISTED = 200
BUILDS = {"older": pathlib.Path(os.environ.get("TROUPE_OLDER", BIN)), "this": BIN}


def one_round(daemon, client, timings):
    name = daemon.name("c")
    url = f"/1.0/instances/{name}"
    with timings.time("launch"):
        running(client, name)
    for _ in range(10):
        with timings.time("exec"):
            exec_true(client, name)
    with timings.time("stop"):
        client.call("PUT", f"{url}/state", {"action": "stop", "force": True})
    with timings.time("backup"):
        client.call("POST", f"{url}/backups", {"name": "b"})
    for number in range(25):
        with timings.time("operation"):
            client.call("PATCH", url, {"config": {"user.n": str(number)}})
        with timings.time("list"):
            client.raw("GET", "/1.0/instances?recursion=1")
    with EventStream(daemon.dir, 60, type="lifecycle") as stream:
        updates = (frame for frame in stream if frame["metadata"]["action"] == "instance-updated")
        for number in range(25):
            with timings.time("event"):
                client.send("PATCH", url, {"config": {"user.e": str(number)}})
                next(updates)
            client.receive()
    client.call("DELETE", url)


def compare(driver):
    daemons = {build: BenchDaemon(driver) for build in BUILDS}
    timings = {build: Timings() for build in BUILDS}
    for build, daemon in daemons.items():
        daemon.program = BUILDS[build] / "trouped"
        daemon.start().set_up().add_busybox()
    clients = {build: daemon.client() for build, daemon in daemons.items()}
    for build, client in clients.items():
        for number in range(LISTED):
            client.call("POST", "/1.0/instances", {"name": daemons[build].name(f"listed{number}"), "source": {"type": "none"}})
    for at in range(ROUNDS):
        for build in sorted(BUILDS, reverse=at % 2 == 1):
            one_round(daemons[build], clients[build], timings[build])
    found = {build: each.report() for build, each in timings.items()}
    ratios = {name: round(found["this"][name]["median_ms"] / older["median_ms"], 3) for name, older in found["older"].items()}
    return {**found, "ratio": ratios, "left_behind": [problem for daemon in daemons.values() for problem in daemon.finish()]}


if __name__ == "__main__":
    report({driver: compare(driver) for driver in ("btrfs", "dir")})
