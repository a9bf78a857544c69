"""A forced stop beside 200 exports that nobody reads, and without them, in turns in one run."""

import contextlib
import os

from bench_client import BenchDaemon, Timings, report
from exec_bench import running
from troupe_e2e import eventually

PROJECTS, EXPORTS_EACH, STOPS = 8, 25, 15
VOLUMES = "/1.0/storage-pools/default/volumes/custom"


def running_operations(client):
    return len(client.get("/1.0/operations?all-projects=true").get("running", []))


@contextlib.contextmanager
def stalled_exports(daemon, client):
    with contextlib.ExitStack() as readers:
        for number in range(PROJECTS * EXPORTS_EACH):
            reader = readers.enter_context(contextlib.closing(daemon.client()))
            reader.send("POST", f"{VOLUMES}/large/backups?project=p{number % PROJECTS}", {"compression_algorithm": "none"},
                        {"Accept": "application/octet-stream"})
            assert reader.socket.recv(4096).startswith(b"HTTP/1.1 200")
        yield
        assert running_operations(client) == PROJECTS * EXPORTS_EACH, "an export has ended"
    eventually(lambda: running_operations(client) == 0, "the end of the exports")


def time_stops(client, name, timings, label):
    for _ in range(STOPS):
        with timings.time(label):
            client.call("PUT", f"/1.0/instances/{name}/state", {"action": "stop", "force": True})
        client.call("PUT", f"/1.0/instances/{name}/state", {"action": "start"})


def measure():
    daemon, timings = BenchDaemon("dir"), Timings()
    daemon.start().set_up().add_busybox()
    client = daemon.client()
    for number in range(PROJECTS):
        client.call("POST", "/1.0/projects", {"name": f"p{number}"})
        client.call("POST", f"{VOLUMES}?project=p{number}", {"name": "large"})
        (daemon.dir / f"storage-pools/default/custom/p{number}_large/data").write_bytes(os.urandom(16 << 20))
    name = running(client, daemon.name("c"))
    for _ in range(2):
        time_stops(client, name, timings, "alone")
        with stalled_exports(daemon, client):
            time_stops(client, name, timings, "beside_exports")
    found = timings.report()
    for number in range(PROJECTS):
        client.call("DELETE", f"{VOLUMES}/large?project=p{number}")
        client.call("DELETE", f"/1.0/projects/p{number}")
    return {**found, "ratio": round(found["beside_exports"]["median_ms"] / found["alone"]["median_ms"], 2), "left_behind": daemon.finish()}


if __name__ == "__main__":
    report(measure())
