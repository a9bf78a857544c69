"""Beside NATS JetStream with file storage, with the same events: the replay by one reader, and live delivery to 500.

Troupe's readers use the bus on its unix socket, and those of NATS TCP on loopback. Troupe's live events come from real changes with synced
commits; NATS gets them as plain publications, which it does not sync: those of 16 changes at a time, as Troupe's client has in flight, or all in one burst.
Figures are medians of events a second, summed over the readers.
"""

import itertools
import json
import os
import socket
import statistics
import subprocess
import time

from bench_client import report, troupe_e2e
from event_stream import EventStream
from sinks_test import NatsServer

OPERATIONS, LIVE_OPERATIONS, READERS, ROUNDS = int(os.environ.get("BENCH_OPERATIONS", "20000")), 1000, 500, 5
LANES = 16


def change_profiles(daemon, count):
    subprocess.run([troupe_e2e.BIN / "bus_load", daemon.dir / "bus.socket", "submit", str(count), str(LANES)], stdout=subprocess.DEVNULL, check=True)


def stored_events(daemon):
    with EventStream(daemon.dir, since="beginning", filter=">", type="lifecycle,operation", changes=1) as stream:
        return [json.dumps(one, separators=(",", ":")) for one in itertools.takewhile(lambda frame: frame["type"] != "bookmark", stream)]


def publish(nats, subject, bodies):
    """Returns when the last one is acknowledged."""
    lines = [f"PUB {subject} {'done ' if number == len(bodies) else ''}{len(body)}\r\n{body}\r\n" for number, body in enumerate(bodies, 1)]
    with socket.create_connection(("127.0.0.1", nats.port)) as connection, connection.makefile("rb") as replies:
        connection.sendall(('CONNECT {"verbose":false}\r\nSUB done 1\r\n' + "".join(lines)).encode())
        reply = next(line for line in replies if line.startswith(b"{"))
        assert "error" not in json.loads(reply), reply


def rate(target, readers, events, produce=None):
    command = [troupe_e2e.BIN / "bench_subscribers", *target, str(readers), str(events), "live" if produce else "replay"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as program:
        assert program.stdout.readline() == "ready\n"
        ready = time.monotonic_ns()
        if produce:
            produce()
        start, end = map(int, program.stdout.readline().split())
    return readers * events * 1e9 / (end - (ready if produce else start))


def medians(measure):
    troupe, jetstream = (round(statistics.median(each)) for each in zip(*(measure() for _ in range(ROUNDS))))
    return {"troupe": troupe, "jetstream": jetstream, "ratio": round(troupe / jetstream, 2)}


def compare(daemon, nats):
    ours, theirs = ("bus", f"unix:{daemon.dir}/bus.socket"), ("nats", f"127.0.0.1:{nats.port}")
    change_profiles(daemon, OPERATIONS)
    before = len(stored_events(daemon))
    change_profiles(daemon, LIVE_OPERATIONS)
    events = stored_events(daemon)
    live = events[before:]
    publish(nats, "$JS.API.STREAM.CREATE.events", ['{"name":"events","subjects":["events.>"],"storage":"file"}'])
    for first in range(0, len(events), 5000):
        publish(nats, "events.all", events[first:first + 5000])

    def deliver(count, produce, publish_all):
        nats.stop()  # with the consumers of the last round
        our_rate = rate(ours, READERS, count, produce)
        nats.start()
        return our_rate, rate(theirs, READERS, count, publish_all)

    def deliver_stream():
        step = len(live) // LIVE_OPERATIONS * LANES
        return deliver(len(live), lambda: change_profiles(daemon, LIVE_OPERATIONS),
                       lambda: [publish(nats, "events.all", live[first:first + step]) for first in range(0, len(live), step)])

    def deliver_against_burst():
        return deliver(len(live), lambda: change_profiles(daemon, LIVE_OPERATIONS), lambda: publish(nats, "events.all", live))

    return {"events": len(events), "replay": medians(lambda: [rate(each, 1, len(events)) for each in (ours, theirs)]),
            "live_events": len(live), "delivery_to_500": medians(deliver_stream), "delivery_to_500_against_burst": medians(deliver_against_burst)}


def main():
    daemon = troupe_e2e.Daemon("dir").start()
    nats = NatsServer(daemon.home, "-js").start()
    try:
        report(compare(daemon, nats))
    finally:
        nats.stop()
        daemon.close()


if __name__ == "__main__":
    main()
