"""Three worker processes that are killed at random handle every event at least once. TROUPE_ROUNDS is the number of events."""

import asyncio
import concurrent.futures
import os
import random
import struct
import subprocess
import sys
import time

from python_package import ROOT, install, main, needs_bus, troupe
from troupe_e2e import DaemonTest, eventually

EVENTS = int(os.environ.get("TROUPE_ROUNDS", 5000))
SEED = int(os.environ.get("TROUPE_SEED", random.randrange(1 << 32)))
EVENTS_PER_KILL = 500


class OverRest(DaemonTest):
    bare = True
    socket = "unix.socket"

    def setUp(self):
        super().setUp()
        self.env, self.file = install(self.daemon.home / "root"), self.daemon.home / "handled"
        self.file.touch()
        self.since = self.now()
        self.first = self.last_number() + 1

    def now(self):
        return asyncio.run(troupe.Client(str(self.daemon.dir / "unix.socket")).now())

    def last_number(self):
        return int(self.now().rpartition(":")[2])

    def produce(self, count):
        """Returns when the log has that many new events."""
        while self.last_number() < self.first + count:
            for _ in range(50):
                self.assertEqual(self.daemon.outcome("PATCH", "/1.0/profiles/default", {"description": os.urandom(8).hex()}), (200, ""))

    def start_worker(self):
        worker = subprocess.Popen([sys.executable, ROOT / "tests/e2e/event_worker.py", self.daemon.dir / self.socket, self.since, self.file], env=self.env)
        self.addCleanup(worker.wait)
        self.addCleanup(worker.kill)
        return worker

    def handled(self):
        """Pairs of an event's number and attempt."""
        return list(struct.iter_unpack("<II", self.file.read_bytes()))

    def kill_at_random(self, workers):
        chance = random.Random(SEED)
        for count in sorted(chance.sample(range(EVENTS), EVENTS // EVENTS_PER_KILL)):
            eventually(lambda: self.file.stat().st_size > 8 * count, f"{count} handled events")
            victim = workers.pop(chance.randrange(len(workers)))
            self.assertIsNone(victim.poll(), "a worker has ended by itself")
            victim.kill()
            workers.append(self.start_worker())

    def test_every_event_is_handled_at_least_once(self):
        print(f"TROUPE_SEED={SEED}", flush=True)
        self.produce(EVENTS // 2)  # with a backlog, a killed worker has unacknowledged events
        started, wanted = time.monotonic(), set(range(self.first, self.first + EVENTS))
        with concurrent.futures.ThreadPoolExecutor() as threads:
            producer = threads.submit(self.produce, EVENTS)
            self.kill_at_random([self.start_worker() for _ in range(3)])
            producer.result()
        eventually(lambda: wanted <= dict(self.handled()).keys(), "every event")
        eventually(lambda: self.daemon.get("/1.0/events/subscriptions/jobs")["lag"] == 0, "all acknowledgements")
        handled = self.handled()
        repeats, again = len(handled) - len(dict(handled)), sum(attempt > 1 for _, attempt in handled)
        print(f"{EVENTS} events, {EVENTS // EVENTS_PER_KILL} kills, {again} delivered again, {repeats} handled twice, {time.monotonic() - started:.1f} s")
        self.assertLess(repeats, EVENTS // 2, "the workers do not share the events")


@needs_bus
class OverBus(OverRest):
    socket = "bus.socket"


if __name__ == "__main__":
    main()
