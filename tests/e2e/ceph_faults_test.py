"""Rounds of random faults in a cluster on Ceph, while a container writes numbered, synced blocks. TROUPE_ROUNDS and TROUPE_SEED choose them."""

import collections
import contextlib
import os
import random
import shutil
import signal
import sys
import unittest

from ceph_e2e import PROGRAM, Ceph
from cluster_e2e import SUBNET, ClusterTest, living_processes, read_process
from event_stream import EventStream
from troupe_e2e import eventually

PATIENCE = int(os.environ.get("TROUPE_PATIENCE", "300"))
# Each block is a line of 512 bytes. The host is told of it after it has been synced.
WRITER = """n=0
while n=$((n+1)); printf '%511d\\n' $n >>/blocks.{round} && dd if=/dev/null of=/blocks.{round} conv=notrunc,fsync; do
  echo $n >>/told/{round}; usleep 100000
done"""


class Faults(ClusterTest):
    program = PROGRAM

    @classmethod
    def furnish(cls):
        cls.cluster.switch.ip(f"address add {SUBNET}.250/24 dev whole")
        cls.ceph = Ceph(f"{SUBNET}.250", cls.cluster.switch.enter)
        cls.addClassCleanup(cls.ceph.close)
        cls.cluster.add_ceph_pool(cls.ceph, "shared")
        cls.cluster[0].lxc("config", "set", "cluster.offline_threshold", "3")

    def setUp(self):
        super().setUp()
        self.name, self.told, self.copies = self.cluster[0].name("writer"), self.cluster[0].home / "told", {}
        self.told.mkdir()
        self.told.chmod(0o777)
        self.cluster[0].create(self.name, self.cluster[0].member, start=True, profiles=["shared"], config={"cluster.evacuate": "migrate"},
                               devices={"told": {"type": "disk", "source": str(self.told), "path": "/told"}})

    # Each fault returns what ends it.

    def kill(self, lost):
        lost.kill()
        return lost.start

    def partition(self, lost):
        self.cluster.cut(lost)
        return self.cluster.heal

    def freeze(self, lost):
        """The daemon, its container and its Ceph clients."""
        parents = living_processes()
        frozen = lost.processes(among=parents) | {pid for pid in parents if f"{self.ceph.name}.exports/{lost.member}/" in read_process(pid, "cmdline")}
        while children := {pid for pid, parent in parents.items() if parent in frozen} - frozen:
            frozen |= children

        def send(number):
            for pid in frozen & living_processes().keys():
                with contextlib.suppress(ProcessLookupError):
                    os.kill(pid, number)
        send(signal.SIGSTOP)
        self.addCleanup(send, signal.SIGCONT)
        return lambda: (send(signal.SIGCONT), frozen.clear())

    def restore(self, lost):
        """The member comes back with the database that it had when this fault hit it last."""
        lost.kill()
        database, older = lost.dir / "database", self.copies.get(lost)
        self.copies[lost] = lost.home / f"copy.{os.urandom(4).hex()}"
        shutil.copytree(database, self.copies[lost])
        if older:
            shutil.rmtree(database)
            older.rename(database)
        return lost.start

    def acknowledged(self, round):
        return (self.told / str(round)).read_text().split()

    def start_writer(self, at, round):
        at.exec(self.name, "sh", "-c", 'rm -f "$1"; setsid sh -c "$0" </dev/null >/dev/null 2>&1 &', WRITER.format(round=round), f"/blocks.{round - 2}")
        eventually(lambda: len(self.acknowledged(round)) >= 3, "its writes", PATIENCE)

    def fail_over(self, lost):
        near = next(one for one in self.cluster if one != lost)
        eventually(lambda: near.members()[lost.member]["status"] == "Offline", "its being offline", PATIENCE)
        # On a busy host, a healthy member can miss the short threshold too.
        eventually(lambda: near.troupe("cluster", "failover", lost.member, "--yes", check=False) and near.locations()[self.name] != lost.member, "the failover", PATIENCE)
        heir = next(one for one in self.cluster if one.member == near.locations()[self.name])
        eventually(lambda: heir.status(self.name) == "Running", "its start", PATIENCE)
        return heir

    def await_rest(self, holder):
        self.cluster.await_online()
        eventually(lambda: self.cluster.runners(self.name) == {holder}, "the end of the old container", PATIENCE)
        eventually(lambda: all(one.get(f"/1.0/storage-pools/shared?target={one.member}")["status"] == "Created" for one in self.cluster), "the pools", PATIENCE)

    def new_takeovers(self, reader):
        """The members that have reported a takeover since the last call, read by a cursor that changes its member."""
        found = []
        with EventStream(reader.dir, PATIENCE, since=self.cursor, cursors="portable", type="lifecycle") as stream:
            for frame in stream:
                self.assertNotEqual(frame["type"], "gap")
                self.cursor = frame.get("cursor", self.cursor)
                if frame["type"] == "bookmark":
                    return found
                if frame["type"] == "lifecycle" and frame["metadata"]["action"] == "instance-healed":
                    found.append(frame["location"])

    def test_one_writer_no_lost_block_and_each_event_once(self):
        seed = int(os.environ.get("TROUPE_SEED", "1"))
        choices, counts = random.Random(seed), collections.Counter()
        holder, self.cursor = self.cluster[0], "beginning"
        self.start_writer(holder, 0)
        for round in range(int(os.environ.get("TROUPE_ROUNDS", "20"))):
            fault = choices.choice([self.kill, self.partition, self.freeze, self.restore])
            where = f"seed {seed}, round {round}: {fault.__name__} of {holder.member}"
            print(where, file=sys.stderr, flush=True)
            end_fault = fault(holder)
            holder = self.fail_over(holder)
            self.start_writer(holder, round + 1)
            end_fault()
            self.await_rest(holder)
            # The old writer has ended. A block that it acknowledged after the takeover would be missing here.
            blocks, told = holder.exec(self.name, "cat", f"/blocks.{round}").stdout.split(), self.acknowledged(round)
            self.assertEqual(blocks[:len(told)], told, where)
            self.assertLessEqual(len(blocks), len(told) + 1, where)
            reader = choices.choice(self.cluster.members)
            self.assertEqual(eventually(lambda: self.new_takeovers(reader), f"the event in {where}", PATIENCE), [holder.member], where)
            counts.update({fault.__name__: 1, "blocks": len(told)})
        print(dict(counts), file=sys.stderr)
        holder.delete(self.name)
        eventually(lambda: not self.ceph.catalog("shared", ("map/", "fenced/")), "the end of all mappings", PATIENCE)


if __name__ == "__main__":
    unittest.main()
