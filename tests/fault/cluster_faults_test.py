"""Random faults of a cluster under load: kill -9, cut cables, frozen daemons and full disks, also of several members at once. A checker
then reads what the clients were told, and what each member has.

TROUPE_SEED repeats the faults of a run (when each one meets which request is up to the scheduler); TROUPE_ROUNDS is their number.
"""

import collections
import contextlib
import http.client
import itertools
import os
import pathlib
import random
import signal
import sys
import threading
import time
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "e2e"))
from cluster_e2e import ClusterTest  # noqa: E402
from event_stream import EventStream, Refused  # noqa: E402
from troupe_e2e import eventually  # noqa: E402

SEED = int(os.environ.get("TROUPE_SEED", random.randrange(1_000_000)))
ROUNDS = int(os.environ.get("TROUPE_ROUNDS", 4))
GONE = (OSError, EOFError, http.client.HTTPException, AssertionError, Refused)  # how a client sees a member go


class RandomFaults(ClusterTest):
    count = 4
    bare = True
    formed = False

    @classmethod
    def furnish(cls):
        for one in cls.cluster:  # a disk of its own for the database, which can be filled
            one.stop()
            one.host.run("mount", "-t", "tmpfs", "-o", "size=2G,mode=700", "database", one.dir / "database")
            one.start()
        cls.cluster[0].set_up().add_busybox()
        cls.cluster.form()
        cls.cluster[0].lxc("config", "set", "cluster.offline_threshold", "2")
        cls.traveller = cls.cluster[0].name("traveller")
        cls.cluster[0].create(cls.traveller, start=True, config={"boot.host_shutdown_timeout": "0"})
        cls.cluster.add_shared_pool()
        cls.survivor = cls.cluster[0].name("survivor")  # nobody starts it again but the cluster
        cls.cluster[0].create(cls.survivor, start=True, profiles=["default", "shared"])
        cls.cluster[0].lxc("config", "set", "cluster.healing_threshold", "10")

    # --- the faults

    @contextlib.contextmanager
    def killed(self, member):
        member.kill()
        yield
        member.start()

    @contextlib.contextmanager
    def frozen(self, member):
        member.process.send_signal(signal.SIGSTOP)
        yield
        member.process.send_signal(signal.SIGCONT)

    @contextlib.contextmanager
    def cut_off(self, member):
        self.cluster.cut(member)
        yield
        self.cluster.heal()

    @contextlib.contextmanager
    def full_disk(self, member):
        resize = lambda size, **more: member.host.run("sh", "-c", f'mount -o remount,size={size} "$0"', member.dir / "database", **more)
        resize('$(($(df -k --output=used "$0" | tail -1)))k', check=False)  # fails if it has grown meanwhile
        yield
        resize("2G")

    # --- the clients

    def keep_doing(self, step, pause):
        def loop():
            while not self.over.wait(pause):
                with contextlib.suppress(*GONE):
                    step()
        self.clients.append(threading.Thread(target=loop, daemon=True))
        self.clients[-1].start()

    def make_profile(self, member):
        name = f"p{next(self.numbers)}"
        status, error = member.outcome("POST", "/1.0/profiles", {"name": name})
        if status == 201:
            self.made.add(name)
        elif "nothing was changed" in error:
            self.not_made.add(name)

    def move_traveller(self):
        via, to = random.choices(self.cluster.members, k=2)
        via.outcome("PUT", f"/1.0/instances/{self.traveller}/state", {"action": "start"})
        self.moves += via.outcome("POST", f"/1.0/instances/{self.traveller}?target={to.member}", {"migration": True})[0] == 200

    def watch_instances(self):
        self.most_runners = max(self.most_runners, *(len(self.cluster.runners(name)) for name in (self.traveller, self.survivor)))

    def subscribe(self, member):
        with EventStream(member.dir, 1, durable="checker", since="beginning", filter=">", type="lifecycle,operation,security") as stream:
            for frame in stream:
                if "origin" in frame:
                    origin, number = map(int, frame["origin"].split(":"))
                    what = (frame["metadata"].get("action"), frame["metadata"].get("source"), frame["timestamp"])
                    if self.heard[member][origin].setdefault(number, what) != what:
                        self.contradictions.append((member.member, origin, number))
                    stream.acknowledge(frame["cursor"])

    # --- the run

    def begin_clients(self):
        self.over, self.clients, self.numbers = threading.Event(), [], itertools.count()
        self.made, self.not_made, self.contradictions, self.moves, self.most_runners = set(), set(), [], 0, 0
        self.heard = {one: collections.defaultdict(dict) for one in self.cluster}
        self.addCleanup(self.over.set)
        self.watch_instances()
        for one in self.cluster:
            self.keep_doing(lambda one=one: self.make_profile(one), 0.2)
            self.keep_doing(lambda one=one: self.subscribe(one), 0.1)
        self.keep_doing(self.move_traveller, 1)
        self.keep_doing(self.watch_instances, 0.5)

    def test_nothing_is_lost_or_done_twice(self):
        print(f"TROUPE_SEED={SEED}", file=sys.stderr)
        dice = random.Random(SEED)
        self.begin_clients()
        for _ in range(ROUNDS):
            with contextlib.ExitStack() as faults:
                for member in dice.sample(self.cluster.members, dice.choice([1, 1, 1, 2, 4])):
                    faults.enter_context(dice.choice([self.killed, self.frozen, self.cut_off, self.full_disk])(member))
                time.sleep(dice.choices([0.1, 0.5, 1.5, 3, 7, 13], [35, 35, 20, 6, 1, 3])[0])
            time.sleep(dice.uniform(0, 0.8))
            self.assertEqual([one.member for one in self.cluster if one.process.poll() is not None], [], "ended by itself")
        self.over.set()
        for client in self.clients:
            client.join()
        self.cluster.await_online()
        eventually(lambda: not any("running" in one.get("/1.0/operations") for one in self.cluster), "the end of all operations", 120)
        self.cluster.await_online()
        self.check_changes()
        self.check_instances()
        healed = sum(action == "instance-healed" for some in self.heard[self.cluster[0]].values() for action, _, _ in some.values())
        print(f"{ROUNDS} rounds: {len(self.made)} changes made, {len(self.not_made)} refused, {self.moves} moves, {healed} takeovers", file=sys.stderr)

    def check_changes(self):
        profiles = self.cluster[0].get("/1.0/profiles")
        names = {url.split("/")[-1] for url in profiles} - {"default", "shared"}
        self.assertTrue(self.made)
        self.assertEqual((self.made - names, self.not_made & names), (set(), set()), "acknowledged and lost; refused and made")
        for one in self.cluster:
            self.assertEqual(one.get("/1.0/profiles"), profiles, one.member)
            told = lambda: collections.Counter(source.split("/")[-1] for some in self.heard[one].values() for action, source, _ in some.values() if action == "profile-created" and not source.endswith("/shared"))
            eventually(lambda: told().keys() >= names or self.read_on(one), f"an event for each change at {one.member}", 60)
            self.assertEqual(told(), collections.Counter(names), "each change once")
            for origin, some in self.heard[one].items():
                self.assertEqual(list(some), list(range(min(some), max(some) + 1)), f"the events of member {origin} at {one.member}")
                own = self.heard[self.cluster[origin - 1]][origin]
                self.assertEqual([number for number, what in some.items() if own.get(number, what) != what], [], "the same events everywhere")
        self.assertEqual(self.contradictions, [], "a number that was given twice")

    def read_on(self, member):
        with contextlib.suppress(TimeoutError):
            self.subscribe(member)

    def check_instances(self):
        first = self.cluster[0]
        self.assertEqual(self.most_runners, 1)
        eventually(lambda: first.status(self.traveller) == "Running" or first.lxc("start", self.traveller, check=False).returncode == 0, "its start")
        first.exec(self.traveller, "true")
        self.assertEqual([one.member for one in self.cluster if self.traveller in one.volumes()], [first.locations()[self.traveller]])
        eventually(lambda: first.exec(self.survivor, "true", check=False).returncode == 0, "the instance on shared storage")
        self.assertEqual([one.member for one in self.cluster if self.survivor in one.volumes(pool="shared")], [first.locations()[self.survivor]])


if __name__ == "__main__":
    unittest.main()
