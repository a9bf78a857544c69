"""Backups of a cluster's database, and members that start from an old copy of theirs."""

import os
import shutil
import signal
import unittest

from cluster_e2e import ClusterTest
from troupe_e2e import eventually


def copy_database(member):
    member.process.send_signal(signal.SIGSTOP)
    shutil.copytree(member.dir / "database", member.home / "copy", dirs_exist_ok=True)
    member.process.send_signal(signal.SIGCONT)


def put_copy_back(member):
    member.kill()
    shutil.rmtree(member.dir / "database")
    shutil.move(member.home / "copy", member.dir / "database")


def profiles(member):
    return {url.rpartition("/")[2] for url in member.get("/1.0/profiles")}


def note_of(member, name):
    return member.request("GET", f"/1.0/instances/{name}/files?path=/note")[1]


class OldCopies(ClusterTest):
    bare = True

    def check_events_pass(self, word):
        """A member's events stay in its own log until it has skipped the numbers that it used before, so each try emits new ones."""
        for one in self.cluster:
            one.lxc("profile", "create", f"{word}-{one.member}")
        wanted = {f"/1.0/profiles/{word}-{one.member}" for one in self.cluster}

        def have_arrived():
            for one in self.cluster:
                one.must("PATCH", f"/1.0/profiles/{word}-{one.member}", {"description": os.urandom(8).hex()})
            return all(wanted <= {frame["metadata"].get("source") for some in one.events().values() for _, frame in some} for one in self.cluster)
        eventually(have_arrived, "events of all members at each member")

    def test_one_member(self):
        leader = self.cluster.leader()
        member = next(one for one in self.cluster if one is not leader)
        for restarts in (0, 1, 2):
            copy_database(member)
            for number in range(restarts + 1):
                if number:
                    member.kill()
                    member.start()
                for more in range(3):
                    member.lxc("profile", "create", f"since-{restarts}-{number}-{more}")
            put_copy_back(member)
            member.start().lxc("profile", "create", f"after-{restarts}")
            self.assertEqual(profiles(member), profiles(leader), restarts)
            self.assertIn("started from an old copy", member.lxc_out("query", "/1.0/warnings?recursion=1"), restarts)
            self.check_events_pass(f"one{restarts}")

    def test_all_members_from_copies_of_different_ages(self):
        m1, m2, m3 = self.cluster
        for one in self.cluster:
            copy_database(one)
            for more in range(3):
                one.lxc("profile", "create", f"after-{one.member}-{more}")
        for one in self.cluster:
            put_copy_back(one)
        m1.start(), m2.start()
        for number in range(20):
            eventually(lambda: m1.lxc("profile", "create", f"new-{number}", check=False).returncode == 0, "a change")
        m3.start()
        saved, = eventually(lambda: list((m3.dir / "database").glob("replaced-*.backup")), "the resynchronization")
        eventually(lambda: profiles(m3) == profiles(m1), "the same profiles")
        eventually(lambda: str(saved) in m1.lxc_out("query", "/1.0/warnings?recursion=1"), "the warning")
        self.assertIn("profile default/after-m2-0", m3.troupe("cluster", "restore", "--file", saved, "--dry-run").stdout, "what only m3 had")
        self.check_events_pass("all")


class Backups(ClusterTest):
    @classmethod
    def furnish(cls):
        cls.cluster.add_shared_pool()

    def setUp(self):
        super().setUp()
        self.m1, self.m2, self.m3 = self.cluster
        self.file = self.m1.home / "cluster.backup"

    def restore(self, *args, **more):
        return self.m2.troupe("cluster", "restore", "--file", self.file, *args, **more)

    def test_a_file_that_is_no_whole_backup_is_refused(self):
        self.m1.troupe("cluster", "backup", self.file)
        self.assertEqual(self.file.stat().st_mode & 0o777, 0o600)
        whole = self.file.read_bytes()
        for content, reason in ((b"", "not a cluster backup"), (b"name: x\n", "not a cluster backup"), (whole[:-1], "damaged"), (whole[:30], "damaged"),
                                (whole.replace(b"\n", b"\r\n"), "damaged"), (whole[:-9] + b"x" + whole[-8:], "damaged")):
            self.file.write_bytes(content)
            self.assertIn(reason, self.restore("--yes", check=False).stderr)

    def test_configuration_comes_back_and_data_stays(self):
        m1 = self.m1
        m1.lxc("profile", "create", "before")
        m1.lxc("network", "create", "old0", "ipv4.address=10.88.1.1/24", "ipv6.address=none")
        m1.create("kept", "m3", profiles=["default", "before"], config={"limits.cpu": "1"})
        m1.must("POST", "/1.0/backup-jobs", {"name": "nightly", "config": {"repository": str(m1.home / "repository"), "password": "secret"}})
        m1.create("deleted", "m3")
        self.m3.troupe("cluster", "backup", self.file)
        m1.must("DELETE", "/1.0/backup-jobs/nightly")
        m1.lxc("profile", "create", "after")
        m1.lxc("profile", "create", "needed")
        m1.must("PATCH", "/1.0/instances/kept", {"profiles": ["default", "after"], "config": {"limits.cpu": "2"}})
        m1.create("newer", "m2", profiles=["default", "needed"])
        m1.lxc("profile", "delete", "before")
        m1.lxc("network", "delete", "old0")
        m1.lxc("network", "create", "new0", "ipv4.address=10.88.2.1/24", "ipv6.address=none")
        m1.lxc("config", "set", "user.later=yes")
        m1.lxc("delete", "deleted")
        self.assertIn("  network default/old0\n  profile default/before\n", self.restore("--dry-run").stdout)
        self.assertNotIn("before", profiles(m1))
        said = self.restore("--yes").stdout
        self.assertIn("the data is gone:\n  instance default/deleted\n", said)
        self.assertIn('profile default/needed: Profile "needed" is currently in use by instance "newer"', said)
        self.assertIn("nightly: it is paused", said)
        self.assertEqual(self.m2.get("/1.0/backup-jobs/nightly")["config"]["paused"], "true")
        m1.must("DELETE", "/1.0/backup-jobs/nightly")
        kept = self.m2.get("/1.0/instances/kept")
        self.assertEqual((kept["profiles"], kept["config"]["limits.cpu"], m1.locations()), (["default", "before"], "1", {"kept": "m3", "newer": "m2"}))
        for one in self.cluster:
            eventually(lambda: profiles(one) == {"default", "shared", "before", "needed"} and "user.later" not in one.get("/1.0")["config"], "the records")
            bridges = one.host.run("ip", "-br", "link", "show", "type", "bridge").stdout
            self.assertEqual(("old0" in bridges, "new0" in bridges), (True, False), one.member)
        for name in m1.locations():
            m1.delete(name)
        m1.lxc("network", "delete", "old0")

    def test_the_databases_of_all_members_are_lost(self):
        m1, m2, m3 = self.cluster
        running, shared = m1.name("running"), m1.name("shared")
        m1.lxc("project", "create", "shop", "-c", "features.profiles=false")
        m1.lxc("cluster", "group", "create", "fast")
        m1.lxc("cluster", "group", "assign", "m3", "default,fast")
        m1.lxc("storage", "volume", "create", "default", "data", "--target", "m2")
        m1.create(running, "m2", start=True, devices={"data": {"type": "disk", "pool": "default", "source": "data", "path": "/data"}})
        m1.create(shared, "m3", profiles=["default", "shared"])
        for name in (running, shared):
            m1.must("POST", f"/1.0/instances/{name}/files?path=/note", name.encode())
        m1.lxc("snapshot", shared, "one")
        eventually(lambda: all(list(m1.home.glob(f"share/*/.labels/{kind}/*")) for kind in ("containers", "snapshots")) and list(m2.dir.glob(f"storage-pools/default/.labels/*/{running}")), "the labels")
        state = lambda: (m1.locations(), profiles(m1), m1.get("/1.0/projects"), m1.members()["m3"]["groups"], m1.get("/1.0")["environment"]["certificate"],
                         m1.get(f"/1.0/instances/{running}/state")["pid"], m1.get(f"/1.0/instances/{shared}/snapshots"), m1.get(f"/1.0/networks/{m1.bridge}")["config"])
        before = state()
        m1.troupe("cluster", "backup", self.file)
        for one in self.cluster:
            one.kill()
        for one in self.cluster:
            shutil.rmtree(one.dir / "database")
            one.start()
        self.assertIn("create one with the members' old names", self.restore("--yes", check=False).stderr)
        m3.must("PUT", "/1.0/cluster", {"server_name": "m3", "server_address": m3.https, "enabled": True})  # the members get other numbers
        for one in (m2, m1):
            self.cluster.join(one, m3)
        self.restore("--yes")
        eventually(lambda: m1.get("/1.0")["environment"]["certificate"] == before[4], "the certificate")
        self.assertEqual(state(), before)
        self.assertEqual([note_of(m1, name) for name in (running, shared)], [running.encode(), shared.encode()])
        m1.exec(running, "touch", "/data/works")
        m1.must("POST", f"/1.0/instances/{shared}?target=m1", {"migration": True})
        for name in (running, shared):
            m1.delete(name)


if __name__ == "__main__":
    unittest.main()
