"""The overview of a large cluster in Chromium and as a request, beside the list of instances. And what the usage history of many running
containers costs, beside a daemon that keeps none and one scrape of the metrics.

BENCH_MEMBERS, BENCH_INSTANCES and BENCH_RUNNING set the sizes; BENCH_PARTS is some of overview,history.
"""

import json
import os
import pathlib
import sys
import tempfile
import time

from bench_client import BenchDaemon, Client, Timings, parallel, report
from cluster_e2e import Cluster
from ui_stage import play

MEMBERS = int(os.environ.get("BENCH_MEMBERS", 50))
INSTANCES = int(os.environ.get("BENCH_INSTANCES", 1000))
RUNNING = int(os.environ.get("BENCH_RUNNING", 1000))
PARTS = os.environ.get("BENCH_PARTS", "overview,history").split(",")
WINDOW_SECONDS, USUAL_INTERVAL = 10, 60


def create_many(daemon, count, body):
    def work(worker):
        client = Client(daemon.dir / "unix.socket")
        for number in range(worker, count, 8):
            client.call("POST", "/1.0/instances", {"name": daemon.name(f"c{number}"), **body})
    parallel(8, work)


def overview():
    cluster = Cluster(1)
    cluster[0].set_up()
    cluster.form()
    while len(cluster.members) < MEMBERS:
        cluster.join(cluster.add_host())
    create_many(cluster[0], INSTANCES, {"source": {"type": "none"}})
    cluster.await_online()
    timings, client = Timings(), Client(cluster[-1].dir / "unix.socket")
    for _ in range(50):
        for path in ("/1.0/overview", "/1.0/instances?recursion=1"):
            with timings.time(path):
                assert client.raw("GET", path)[0] == 200
    before = sum(map(cpu_seconds, cluster))
    time.sleep(5)
    idle = round((sum(map(cpu_seconds, cluster)) - before) / 5 * 100)
    with tempfile.TemporaryFile() as printed:
        play("overview_bench.mjs", cluster[-1], stdout=printed, members=MEMBERS)
        printed.seek(0)
        found = {"page_ms": json.load(printed), "requests": timings.report(), "idle_cluster_cpu_percent": idle}
    print(found, file=sys.stderr)
    for one in cluster:  # without a majority they would keep the CPUs busy while the others are cleared
        one.kill()
    cluster.close()
    return found


def cpu_seconds(daemon):
    """With the time of threads that have ended."""
    fields = pathlib.Path(f"/proc/{daemon.process.pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def history():
    """Samples every second, and scales the difference to the usual interval."""
    daemon = BenchDaemon("btrfs")
    daemon.start().set_up().add_busybox()
    client = Client(daemon.dir / "unix.socket")
    client.call("PATCH", f"/1.0/networks/{daemon.bridge}", {"config": {"ipv4.address": "none"}})
    create_many(daemon, RUNNING, {"source": {"type": "image", "alias": "busybox"}, "start": True, "config": {"raw.lxc": "lxc.init.cmd=/bin/sleep 1d"}})
    used = {}
    for interval in ("0", "1"):
        client.call("PATCH", "/1.0", {"config": {"metrics.history.interval": interval}})
        time.sleep(2)
        before = cpu_seconds(daemon)
        time.sleep(WINDOW_SECONDS)
        used[interval] = cpu_seconds(daemon) - before
    client.call("PATCH", "/1.0", {"config": {"metrics.history.interval": "0"}})
    before = cpu_seconds(daemon)
    client.raw("GET", "/1.0/metrics")
    sample = (used["1"] - used["0"]) / WINDOW_SECONDS
    found = {"running": RUNNING, "sample_cpu_ms": round(sample * 1000, 1), "cpu_percent": round(sample / USUAL_INTERVAL * 100, 3),
             "idle_cpu_percent": round(used["0"] / WINDOW_SECONDS * 100, 3), "scrape_cpu_ms": round((cpu_seconds(daemon) - before) * 1000, 1),
             "disk_mb": round(sum(file.stat().st_size for file in (daemon.dir / "usage").iterdir()) / 1e6, 1)}
    print(found, file=sys.stderr)
    return {**found, "problems": daemon.finish()}


if __name__ == "__main__":
    report({part.__name__: part() for part in (overview, history) if part.__name__ in PARTS})
