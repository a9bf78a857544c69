"""Custom volumes together with the instances that use them, and with the server."""

import signal
import unittest

from troupe_e2e import DaemonTest, eventually


class VolumeUsers(DaemonTest):
    driver = "btrfs"

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.daemon.lxc("storage", "create", "second", "dir")

    def storage(self, *words, **more):
        return self.daemon.lxc("storage", "volume", *words, **more)

    def path(self, name, pool="default"):
        return f"/1.0/storage-pools/{pool}/volumes/custom/{name}"

    def launch(self, word, *volumes):
        """Each volume, POOL/NAME, is created and mounted at /NAME by a device of that name."""
        name = self.daemon.launch(word)
        self.addCleanup(self.daemon.delete, name, check=False)
        for pool, volume in (each.split("/") for each in volumes):
            self.storage("create", pool, volume)
            self.storage("attach", pool, volume, name, volume, "/" + volume)
        return name

    def sh(self, name, script):
        return self.daemon.exec(name, "sh", "-c", script).stdout.strip()

    def snapshots(self, volume, pool="default"):
        return [url.split("/")[-1] for url in self.daemon.get(self.path(volume, pool) + "/snapshots")]

    def refused(self, words, *request):
        status, problem = self.daemon.outcome(*request)
        self.assertGreaterEqual(status, 400, request)
        self.assertIn(words, problem)

    def test_a_rename_does_not_disturb_running_instances(self):
        one, two = self.launch("one", "default/old"), self.launch("two")
        self.daemon.lxc("profile", "create", "data")
        self.storage("attach-profile", "default", "old", "data", "old", "/old")
        self.daemon.lxc("profile", "add", two, "data")
        self.daemon.lxc("snapshot", one, "before")
        for name in (one, two):  # a replug would lose this mount
            self.sh(name, "mkdir -p /old/inner; mount -t tmpfs none /old/inner; echo kept >/old/inner/mark")
        self.sh(one, "echo text >/old/file")
        self.storage("rename", "default", "old", "new")
        for url in (f"/1.0/instances/{one}", f"/1.0/instances/{one}/snapshots/before", "/1.0/profiles/data"):
            self.assertEqual(self.daemon.get(url)["devices"]["old"]["source"], "new")
        self.storage("create", "default", "old")
        self.daemon.stop(signal.SIGKILL)
        self.daemon.start()
        for name in (one, two):
            self.daemon.lxc("config", "set", name, "limits.processes=500")
            self.assertEqual(self.sh(name, "cat /old/inner/mark /old/file"), "kept\ntext")

        self.refused("running instance", "POST", self.path("new"), {"name": "new", "pool": "second"})
        self.daemon.lxc("profile", "remove", two, "data")
        self.assertEqual(self.sh(two, "grep -c ' /old' /proc/mounts || true"), "0")
        self.daemon.turn("stop", one, force=True)
        self.storage("move", "default/new", "second/moved")
        self.assertEqual(self.daemon.get("/1.0/profiles/data")["devices"]["old"]["pool"], "second")
        self.daemon.turn("start", one)
        self.assertEqual(self.sh(one, "cat /old/file"), "text")

    def test_a_rename_follows_the_projects_that_share_the_volume(self):
        disk = {"type": "disk", "pool": "default", "source": "common", "path": "/common"}
        self.storage("create", "default", "common")
        for project, own in (("sharing", "false"), ("apart", "true")):
            self.daemon.lxc("project", "create", project, "-c", f"features.storage.volumes={own}")
            if own == "true":
                self.storage("create", "default", "common", "--project", project)
            self.assertEqual(self.daemon.outcome("PATCH", f"/1.0/profiles/default?project={project}", {"devices": {"d": disk}}), (200, ""))
        self.refused("in use", "POST", self.path("common"), {"name": "other", "project": "apart"})
        self.storage("rename", "default", "common", "renamed")
        sources = [self.daemon.get(f"/1.0/profiles/default?project={each}")["devices"]["d"]["source"] for each in ("sharing", "apart")]
        self.assertEqual(sources, ["renamed", "common"])

    def test_a_refresh_replaces_content_and_snapshots(self):
        name = self.launch("refresher", "default/source")
        self.sh(name, "echo one >/source/file; touch /source/gone")
        for snapshot in ("kept", "deleted", "again"):
            self.storage("snapshot", "default", "source", snapshot)
        self.storage("copy", "default/source", "second/copy", "--refresh")
        self.storage("set", "second", "copy", "user.own=1")
        self.sh(name, "echo two >/source/file; rm /source/gone")
        for snapshot in ("deleted", "again"):
            self.storage("delete", "default", f"source/{snapshot}")
        self.storage("snapshot", "default", "source", "again")
        self.daemon.troupe("storage", "volume", "copy", "default/source", "second/copy", "--refresh", "--volume-only")
        self.assertEqual(self.snapshots("copy", "second"), ["kept", "deleted", "again"])
        self.storage("copy", "default/source", "second/copy", "--refresh")
        self.assertEqual(self.snapshots("copy", "second"), ["kept", "again"])
        self.assertEqual(self.daemon.get(self.path("copy", "second"))["config"], {"user.own": "1"})
        self.storage("restore", "second", "copy", "again")
        self.storage("attach", "second", "copy", name, "/copy")
        self.assertEqual(self.sh(name, "ls /copy; cat /copy/file"), "file\ntwo")

        def refresh(pool, target):
            source = {"type": "copy", "pool": "default", "name": "source", "refresh": True}
            return "POST", f"/1.0/storage-pools/{pool}/volumes/custom", {"name": target, "source": source}
        self.storage("create", "second", "disk", "--type=block", "size=1MiB")
        self.refused("running instance", *refresh("second", "copy"))
        self.refused("from itself", *refresh("default", "source"))
        self.refused("same content type", *refresh("second", "disk"))

    def test_a_refresh_grows_a_disk_in_another_project(self):
        self.daemon.lxc("project", "create", "standby")
        self.storage("create", "default", "large", "--type=block", "size=2MiB")
        self.storage("create", "default", "small", "--type=block", "size=1MiB", "--project", "standby")
        self.storage("copy", "default/large", "default/small", "--refresh", "--target-project", "standby")
        self.assertEqual(self.daemon.get(self.path("small") + "?project=standby")["config"]["size"], "2MiB")

    def test_a_snapshot_includes_the_exclusive_volumes_at_one_moment(self):
        name, other = self.launch("whole", "default/a", "second/b", "default/shared"), self.launch("other")
        self.storage("attach", "default", "shared", other, "/shared")
        url, everything = f"/1.0/instances/{name}", ("--disk-volumes", "all-exclusive")
        self.sh(name, "(while [ ! -e /stop ]; do for f in /log /a/log /b/log; do echo >>$f; done; done) >/dev/null 2>&1 &")
        eventually(lambda: self.sh(name, "ls /b") == "log", "the first round of the writer")
        self.daemon.troupe("snapshot", name, "all", *everything)
        self.sh(name, "touch /stop /a/later /b/later /shared/later")
        self.daemon.lxc("snapshot", name, "root")
        self.assertEqual([self.snapshots("a"), self.snapshots("b", "second"), self.snapshots("shared")], [["snap0"], ["snap0"], []])
        self.storage("rename", "default", "a", "c")
        self.storage("rename", "default", "c/snap0", "c/named")

        def restore(snapshot, mode="all-exclusive"):
            return "PUT", url, {"restore": snapshot, "restore_disk_volumes_mode": mode}
        self.refused("only the root disk", *restore("root"))
        self.refused("must be", *restore("all", "some"))
        self.storage("attach", "second", "b", other, "/b")
        self.refused("shared with another instance", *restore("all"))
        self.storage("detach", "second", "b", other)
        self.daemon.troupe("restore", name, "all", *everything)
        self.assertEqual(self.sh(name, "ls /a/* /b/* /shared/*").split(), ["/a/log", "/b/log", "/shared/later"])
        rounds = [int(each) for each in self.sh(name, "stat -c %s /log /a/log /b/log").split()]
        self.assertLessEqual(max(rounds) - min(rounds), 1, rounds)

        self.storage("delete", "second", "b/snap0")
        self.refused("no longer exists", *restore("all"))
        self.daemon.troupe("snapshot", "delete", name, "all", *everything)
        self.assertEqual(self.snapshots("c"), [])


if __name__ == "__main__":
    unittest.main()
