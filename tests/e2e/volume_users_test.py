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
        self.addCleanup(self.daemon.outcome, "PUT", "/1.0/profiles/data", {"devices": {}})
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
        self.daemon.troupe("storage", "volume", "move", "default/new", "second/moved")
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
                self.addCleanup(self.storage, "delete", "default", "common", "--project", project)
            profile = f"/1.0/profiles/default?project={project}"
            self.assertEqual(self.daemon.outcome("PATCH", profile, {"devices": {"d": disk}}), (200, ""))
            self.addCleanup(self.daemon.outcome, "PUT", profile, {"devices": {}})
        self.refused("in use", "POST", self.path("common"), {"name": "other", "project": "apart"})
        self.storage("rename", "default", "common", "renamed")
        sources = [self.daemon.get(f"/1.0/profiles/default?project={each}")["devices"]["d"]["source"] for each in ("sharing", "apart")]
        self.assertEqual(sources, ["renamed", "common"])

    def test_a_rename_is_refused_where_a_profile_names_several_volumes(self):
        self.daemon.lxc("project", "create", "mixed", "-c", "features.profiles=false", "-c", "features.images=false")
        self.daemon.lxc("profile", "create", "twins")
        self.addCleanup(self.daemon.lxc, "profile", "delete", "twins")
        for project, volume in (("default", "twin"), ("mixed", "twin"), ("mixed", "stranger")):
            self.storage("create", "default", volume, "--project", project)
        self.addCleanup(self.storage, "delete", "default", "twin", "--project", "mixed")
        self.addCleanup(self.storage, "delete", "default", "stranger", "--project", "mixed")
        self.storage("attach-profile", "default", "twin", "twins", "/twin")
        self.daemon.lxc("init", "--empty", "user", "-p", "default", "-p", "twins", "--project", "mixed")
        self.addCleanup(self.daemon.lxc, "delete", "user", "--project", "mixed")
        self.refused("different volumes", "POST", self.path("twin"), {"name": "stranger"})
        self.refused("different volumes", "POST", self.path("twin") + "?project=mixed", {"name": "free"})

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
        self.addCleanup(self.storage, "delete", "default", "small", "--project", "standby")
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

    def files(self, *path):
        return sorted(each.name for each in self.daemon.dir.joinpath(*path).glob("*"))

    def test_images_and_backups_move_into_volumes_and_back(self):
        name = self.launch("saved", "second/used")
        self.sh(name, "mkdir /used/images; touch /used/images/own")
        backup, inside = f"/1.0/instances/{name}/backups", ("storage-pools", "second", "custom")
        self.assertEqual(self.daemon.outcome("POST", backup, {"name": "b", "compression_algorithm": "none"}), (200, ""))
        images, backups = self.files("images"), self.files("backups")
        self.assertTrue(images and backups)
        for pool, volume in (("second", "images"), ("second", "backups"), ("default", "images")):
            self.storage("create", pool, volume)

        def use(images, backups=""):
            return "PATCH", "/1.0", {"config": {"storage.images_volume": images, "storage.backups_volume": backups}}
        self.addCleanup(self.daemon.outcome, *use(""))
        self.refused("POOL/VOLUME", *use("images"))
        self.refused("no storage volume", *use("second/missing"))
        self.refused("different volumes", *use("second/images", "second/images"))
        self.refused("in use", *use("second/used"))
        self.storage("detach", "second", "used", name)
        self.refused("not empty", *use("second/images", "second/used"))
        self.assertEqual(self.files(*inside, "default_used", "images"), ["own"])
        self.assertEqual(self.files(*inside, "default_images"), [])

        self.assertEqual(self.daemon.outcome(*use("second/images", "second/backups")), (200, ""))
        self.assertEqual(self.files("images") + self.files("backups"), [])
        self.assertEqual(self.files(*inside, "default_images", "images"), images)
        self.assertEqual(self.daemon.request("GET", backup + "/b/export")[0], 200)
        volume = self.path("images", "second")
        self.assertEqual(self.daemon.get(volume)["used_by"], ["/1.0"])
        disk = {"type": "disk", "pool": "second", "source": "images", "path": "/images"}
        copy = {"name": "stolen", "source": {"type": "copy", "pool": "second", "name": "images"}}
        for request in (("DELETE", volume), ("POST", volume, {"name": "other"}), ("POST", volume + "/snapshots", {}),
                        ("POST", volume + "/backups", {}), ("POST", "/1.0/storage-pools/second/volumes/custom", copy),
                        ("PATCH", f"/1.0/instances/{name}", {"devices": {"images": disk}})):
            self.refused("in use by the server", *request)

        # The volumes are missing when the daemon starts, and come back later.
        custom, away = self.daemon.dir.joinpath(*inside), self.daemon.dir / "away"
        self.daemon.stop()
        away.mkdir()
        for each in ("default_images", "default_backups"):
            (custom / each).rename(away / each)
        self.daemon.start()
        export = f"/1.0/images/{images[0]}/export"
        self.refused("is unavailable", "GET", export)
        self.refused("is unavailable", "POST", backup, {"name": "lost"})
        self.refused("is unavailable", *use(""))
        self.assertEqual(self.files("images") + self.files("backups"), [])
        for each in ("default_images", "default_backups"):
            (away / each).rename(custom / each)
        self.assertEqual([self.daemon.request("GET", url)[0] for url in (export, backup + "/b/export")], [200, 200])

        self.assertEqual(self.daemon.outcome(*use("default/images")), (200, ""))
        self.assertEqual(self.files(*inside, "default_images") + self.files(*inside, "default_backups"), [])
        self.assertEqual(self.daemon.outcome(*use("")), (200, ""))
        self.assertEqual((self.files("images"), self.files("backups")), (images, backups))
        self.storage("delete", "default", "images")

    def test_snapshots_have_a_size(self):
        name = self.launch("sized", "second/walked")
        self.daemon.lxc("config", "device", "override", name, "root", "size=200MiB")
        self.sh(name, "for f in /file /walked/file; do dd if=/dev/urandom of=$f bs=1M count=3; done; sync")
        self.daemon.troupe("snapshot", name, "s", "--disk-volumes", "all-exclusive")
        self.sh(name, "rm /file /walked/file; sync")
        url = f"/1.0/instances/{name}/snapshots"
        eventually(lambda: self.daemon.get(url + "/s")["size"] >= 3 << 20, "the size of the snapshot")
        self.assertGreaterEqual(self.daemon.get(url + "?recursion=1")[0]["size"], 3 << 20)
        for volume in (self.path("walked%2Fsnap0", "second"), f"/1.0/storage-pools/default/volumes/container/{name}%2Fs"):
            self.assertGreaterEqual(self.daemon.get(volume + "/state")["usage"]["used"], 3 << 20)


if __name__ == "__main__":
    unittest.main()
