"""What a root disk may hold: the device's `size`, on the pools that can, and its refusal on the others."""

import filecmp
import os
import pathlib
import shutil
import tempfile
import threading
import unittest

from troupe_e2e import DaemonTest, eventually, run


class Sized:
    """What is the same on all of them."""

    def launch(self, word, *options):
        name = self.daemon.launch(word, "busybox", *options)
        self.addCleanup(self.daemon.delete, name, check=False)
        return name

    def fits(self, name, megabytes):
        """Whether the container can write so much; what it wrote goes again."""
        written = self.daemon.exec(name, "sh", "-c", f"dd if=/dev/urandom of=/root/f bs=1M count={megabytes} conv=fsync", check=False)
        self.daemon.exec(name, "rm", "-f", "/root/f")
        return written.returncode == 0

    def limit_in_profile(self, size):
        self.daemon.lxc("profile", "device", "set", "default", "root", f"size={size}")
        self.addCleanup(self.daemon.lxc, "profile", "device", "unset", "default", "root", "size", check=False)

    def test_a_size_holds_from_the_first_start_and_changes_while_it_runs(self):
        name = self.launch("sized", "-d", "root,size=20MiB")
        self.assertFalse(self.fits(name, 40))
        self.daemon.lxc("config", "device", "set", name, "root", "size=80MiB")
        self.assertTrue(self.fits(name, 40))
        self.daemon.lxc("config", "device", "set", name, "root", "size=20MiB")
        self.assertFalse(self.fits(name, 40))
        self.daemon.lxc("config", "device", "unset", name, "root", "size")
        self.assertTrue(self.fits(name, 40))

    def test_the_state_shows_what_the_root_holds(self):
        name = self.launch("used", "-d", "root,size=100MiB")
        self.daemon.exec(name, "sh", "-c", "dd if=/dev/urandom of=/root/f bs=1M count=8 conv=fsync")
        self.daemon.exec(name, "sync")
        used = self.daemon.get(f"/1.0/instances/{name}/state")["disk"]["root"]["usage"]
        self.assertGreater(used, 8 << 20)
        self.assertLess(used, 100 << 20)

    def test_copies_and_restored_snapshots_are_limited_as_their_config_says(self):
        name, copy = self.launch("origin", "-d", "root,size=20MiB"), self.daemon.name("copy")
        self.addCleanup(self.daemon.delete, copy, check=False)
        self.daemon.lxc("snapshot", name, "small")
        self.daemon.lxc("config", "device", "set", name, "root", "size=80MiB")
        self.daemon.lxc("copy", name, copy)
        self.daemon.turn("start", copy)
        self.assertTrue(self.fits(copy, 40))
        self.daemon.lxc("restore", name, "small")
        self.assertFalse(self.fits(name, 40))

    def test_a_profiles_size_is_in_force_from_the_next_start(self):
        name = self.launch("profiled")
        self.limit_in_profile("20MiB")
        self.daemon.turn("restart", name, force=True)
        self.assertFalse(self.fits(name, 40))

    def test_nonsense_is_refused(self):
        name = self.launch("nonsense")
        for size in ("-1", "20 MiB x", "1e3", "20\n"):
            root = {"root": {"type": "disk", "path": "/", "pool": "default", "size": size}}
            self.assertEqual(self.daemon.outcome("PATCH", f"/1.0/instances/{name}", {"devices": root})[0], 400, size)


class OnBtrfs(Sized, DaemonTest):
    driver = "btrfs"

    def crowd(self, count, call):
        answers = []
        threads = [threading.Thread(target=lambda n=number: answers.append(call(n))) for number in range(count)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        return answers

    def test_a_volume_over_its_limit_can_grow_and_be_saved_and_deleted(self):
        name, troupe = self.launch("full", "-d", "root,size=80MiB"), self.daemon.troupe
        volume, archive = self.daemon.dir / "storage-pools/default/containers" / name, self.daemon.dir.parent / "full.tar"
        written = self.daemon.exec(name, "sh", "-c", "dd if=/dev/urandom of=/big bs=1M count=40 conv=fsync 2>/dev/null; sync; md5sum /big").stdout

        def resize(megabytes):
            self.daemon.lxc("config", "device", "set", name, "root", f"size={megabytes}MiB")

        for has_nested in (False, True):
            if has_nested:
                run("btrfs", "subvolume", "create", volume / "rootfs/nested")
            resize(20)
            self.assertFalse(self.fits(name, 1))
            troupe("snapshot", name, "full")
            for form in ([], ["--optimized-storage"])[:1 if has_nested else 2]:
                troupe("export", name, archive, "--compression", "none", *form)
                larger = {"Content-Type": "application/octet-stream", "X-LXD-name": name + "-back", "X-LXD-devices": "root=size%3D80MiB"}
                self.assertEqual(self.daemon.outcome("POST", "/1.0/instances", archive.read_bytes(), larger), (200, ""))
                self.assertTrue(filecmp.cmp(volume / "rootfs/big", f"{volume}-back/rootfs/big", shallow=False), form)
                troupe("delete", name + "-back")
                archive.unlink()
            troupe("restart", name, "--force")
            troupe("restore", name, "full")
            self.assertFalse(self.fits(name, 1))
            troupe("copy", name, name + "-copy")
            troupe("move", name + "-copy", name + "-moved")
            troupe("delete", name + "-moved", name + "/full")
            resize(80)
            self.assertEqual((self.daemon.exec(name, "md5sum", "/big").stdout, self.fits(name, 20)), (written, True))

    def test_a_copy_is_refreshed_from_a_source_that_has_outgrown_it(self):
        name, copy = self.launch("growing", "-d", "root,size=20MiB"), self.daemon.name("outgrown")
        self.addCleanup(self.daemon.delete, copy, check=False)
        self.daemon.troupe("copy", name, copy)
        self.daemon.lxc("config", "device", "set", name, "root", "size=100MiB")
        written = self.daemon.exec(name, "sh", "-c", "dd if=/dev/urandom of=/big bs=1M count=40 conv=fsync 2>/dev/null; sync; md5sum /big").stdout
        self.daemon.troupe("copy", name, copy, "--refresh")
        volume = self.daemon.dir / "storage-pools/default/containers" / copy
        self.assertIn(f" {20 << 20} ", run("btrfs", "qgroup", "show", "--raw", "-rf", volume).stdout)
        self.daemon.troupe("copy", name, copy, "--refresh", "-d", "root,size=60MiB", "-c", "user.note=set")
        self.assertEqual(self.daemon.get(f"/1.0/instances/{copy}")["config"]["user.note"], "set")
        self.daemon.turn("start", copy)
        self.assertEqual((self.daemon.exec(copy, "md5sum", "/big").stdout, self.fits(copy, 30)), (written, False))

    def test_the_copy_of_a_vm_grows_with_its_source_within_the_projects_limit(self):
        name, copy, troupe = self.daemon.name("vm"), self.daemon.name("vm-copy"), self.daemon.troupe
        self.addCleanup(self.daemon.delete, name, check=False)
        troupe("create", "--empty", "--vm", name, "-d", "root,size=40MiB")
        troupe("project", "create", "standby", "features.profiles=false", "limits.disk=100MiB")
        self.addCleanup(troupe, "project", "delete", "standby")
        self.addCleanup(troupe, "delete", "--project", "standby", copy)
        for client, size, fits in ((troupe, 40, True), (troupe, 60, True), (self.daemon.lxc, 80, True), (troupe, 200, False)):
            troupe("config", "device", "set", name, "root", f"size={size}MiB")
            done = client("copy", name, copy, "--refresh", "--target-project", "standby", check=False)
            self.assertEqual((done.returncode == 0, "limit" in done.stderr), (fits, not fits), done.stderr)
            disk = self.daemon.dir / f"storage-pools/default/virtual-machines/standby_{copy}/root.img"
            recorded = self.daemon.get(f"/1.0/instances/{copy}?project=standby")["devices"]["root"]["size"]
            self.assertEqual((disk.stat().st_size >> 20, recorded), (min(size, 80), f"{min(size, 80)}MiB"))

    def test_a_count_that_the_kernel_has_given_up_is_repeated(self):
        name, pool = self.launch("uncounted", "-d", "root,size=20MiB"), self.daemon.dir / "storage-pools/default"
        run("btrfs", "quota", "rescan", "-w", pool)
        group = "0/" + run("btrfs", "inspect-internal", "rootid", pool / "containers" / name).stdout.strip()
        run("btrfs", "qgroup", "create", "1/1", pool)
        run("btrfs", "qgroup", "assign", "--no-rescan", group, "1/1", pool, check=False)
        is_inconsistent = lambda: "WARNING" in run("btrfs", "qgroup", "show", "--sync", pool).stderr
        self.assertTrue(is_inconsistent())
        self.daemon.get(f"/1.0/instances/{name}/state")
        eventually(lambda: not is_inconsistent(), "the rescan")
        self.assertFalse(self.fits(name, 40))

    def test_a_projects_disk_is_shared_out_exactly_by_parallel_creates_and_changes(self):
        project = self.daemon.name("disk")
        config = {"features.images": "false", "features.profiles": "false", "limits.disk": "100MiB"}
        self.assertEqual(self.daemon.outcome("POST", "/1.0/projects", {"name": project, "config": config})[0], 201)
        self.addCleanup(self.daemon.outcome, "DELETE", f"/1.0/projects/{project}")
        of = f"?project={project}"
        root = lambda size: {"root": {"type": "disk", "path": "/", "pool": "default", "size": size}}
        create = lambda name, **more: self.daemon.outcome("POST", f"/1.0/instances{of}", {"name": name, "source": {"type": "none"}, **more})
        names = lambda: [url.rsplit("/", 1)[1].split("?")[0] for url in self.daemon.get(f"/1.0/instances{of}")]
        self.addCleanup(lambda: [self.daemon.outcome("DELETE", f"/1.0/instances/{name}{of}") for name in names()])
        self.assertEqual(create("no-size")[0], 400)
        answers = self.crowd(200, lambda n: create(f"d{n}", devices=root("10MiB")))
        self.assertEqual(sorted({status for status, _ in answers}), [200, 403], answers[:3])
        self.assertEqual(len(names()), 10)
        resources = self.daemon.get(f"/1.0/projects/{project}/state")["resources"]
        self.assertEqual(resources["disk"], {"Limit": 100 << 20, "Usage": 100 << 20})
        first, *others = names()
        self.assertEqual(self.daemon.outcome("DELETE", f"/1.0/instances/{first}{of}")[0], 200)
        grow = lambda n: self.daemon.outcome("PATCH", f"/1.0/instances/{others[n]}{of}", {"devices": root("15MiB")})
        self.assertEqual(sum(status == 200 for status, _ in self.crowd(9, grow)), 2)

    def project(self, word, *settings):
        """Returns `troupe` for a new project, whose profile has a root disk of 20MiB."""
        name = self.daemon.name(word)
        self.daemon.troupe("project", "create", name, "features.images=false", *settings)
        self.addCleanup(self.daemon.outcome, "DELETE", f"/1.0/projects/{name}?force=true")
        troupe = lambda *words, **more: self.daemon.troupe("--project", name, *words, **more)
        troupe("profile", "device", "add", "default", "root", "disk", "path=/", "pool=default", "size=20MiB")
        return name, troupe

    def refuses(self, client, *words, saying):
        done = client(*words, check=False)
        self.assertNotEqual(done.returncode, 0, words)
        self.assertIn(saying, done.stderr)

    def test_a_size_of_zero_does_not_lift_the_limit_of_a_project(self):
        name, free, archive = self.daemon.name("bounded"), self.daemon.name("free"), self.daemon.home / "free.tar.gz"
        project, troupe = self.project("zero", "limits.disk=50MiB")
        lxc = lambda *words, **more: self.daemon.lxc("--project", project, *words, **more)
        source, unlimited = self.project("unlimited")
        troupe("launch", "busybox", name)
        troupe("storage", "volume", "create", "default", "data", "size=5MiB")
        unlimited("create", "--empty", free, "-d", "root,size=0")
        unlimited("storage", "volume", "create", "default", "free", "size=0")
        unlimited("export", free, archive)
        for client, words in ((troupe, ("create", "--empty", "new", "-d", "root,size=0")),
                              (lxc, ("config", "device", "override", name, "root", "size=00GiB")),
                              (troupe, ("profile", "device", "set", "default", "root", "size=0B")),
                              (troupe, ("import", archive)),
                              (lxc, ("storage", "volume", "create", "default", "new", "size=0")),
                              (troupe, ("storage", "volume", "set", "default", "data", "size=0")),
                              (unlimited, ("copy", free, "new", "--target-project", project)),
                              (unlimited, ("move", free, "--target-project", project)),
                              (unlimited, ("storage", "volume", "copy", "default/free", "default/new", "--target-project", project)),
                              (troupe, ("project", "set", source, "limits.disk.pool.default=1GiB"))):
            self.refuses(client, *words, saying="above 0")
        unlimited("delete", free)
        self.refuses(troupe, "project", "set", source, "limits.disk=1GiB", saying='Storage volume "free"')
        self.assertNotEqual(troupe("exec", name, "--", "dd", "if=/dev/urandom", "of=/f", "bs=1M", "count=40", "conv=fsync", check=False).returncode, 0)
        self.assertEqual(self.daemon.get(f"/1.0/projects/{project}/state")["resources"]["disk"]["Usage"], 25 << 20)

    def test_a_size_below_the_contents_does_not_lift_the_limit_of_a_project(self):
        name, data = self.daemon.name("filled"), self.daemon.home / "data"
        project, troupe = self.project("lowered", "limits.disk=100MiB")
        data.write_bytes(os.urandom(8 << 20))
        troupe("create", "busybox", name)
        troupe("file", "push", data, f"{name}/root/data")
        troupe("storage", "volume", "create", "default", "data", "size=20MiB")
        troupe("storage", "volume", "file", "push", data, "default", "data/data")
        for words in (("config", "device", "override", name, "root", "size=4MiB"), ("copy", name, "small", "-d", "root,size=4MiB"),
                      ("storage", "volume", "set", "default", "data", "size=4MiB")):
            self.refuses(troupe, *words, saying="more than its size")
        troupe("delete", "--trash", name)
        self.refuses(troupe, "trash", "restore", name, *(f"--device=root,{key}" for key in ("type=disk", "path=/", "pool=default", "size=4MiB")), saying="more than its size")
        troupe("trash", "restore", name)
        self.assertEqual(self.daemon.get(f"/1.0/projects/{project}/state")["resources"]["disk"]["Usage"], 40 << 20)
        troupe("storage", "volume", "file", "push", data, "default", "data/more")  # the former limit is back
        troupe("config", "device", "override", name, "root", "size=15MiB")
        troupe("file", "pull", f"{name}/root/data", self.daemon.home / "pulled")
        self.assertTrue((self.daemon.home / "pulled").read_bytes() == data.read_bytes())

    def test_a_sum_does_not_wrap_around(self):
        _, troupe = self.project("wrap", "limits.processes=100")
        troupe("profile", "set", "default", "limits.processes=50")
        for name in "ab":
            troupe("create", "--empty", name)
        self.refuses(troupe, "create", "--empty", "c", "-c", f"limits.processes={2**64 - 50}", saying="Reached the limit")
        self.refuses(troupe, "profile", "set", "default", f"limits.processes={2**63}", saying="Reached the limit")

    def test_a_soft_limit_does_not_lift_the_memory_of_a_project(self):
        name, soft = self.daemon.name("soft"), "limits.memory.enforce=soft"
        project, troupe = self.project("memory", "limits.memory=128MiB")
        source, unlimited = self.project("overcommitted")
        unlimited("create", "busybox", name, "-c", "limits.memory=64MiB", "-c", "limits.memory.swap=false", "-c", soft)
        troupe("create", "--empty", "hard", "-c", "limits.memory=64MiB")
        for words in (("config", "set", "hard", soft), ("profile", "set", "default", soft), ("project", "set", source, "limits.memory=1GiB"),
                      ("create", "--empty", "new", "-c", "limits.memory=64MiB", "-c", soft)):
            self.refuses(troupe, *words, saying="must be hard")

        unlimited("copy", name, name, "--target-project", project)  # it keeps the key, like an instance of an earlier release
        troupe("start", name)
        allocate = lambda size: troupe("exec", name, "--", "dd", "if=/dev/zero", "of=/dev/null", f"bs={size}", "count=1", check=False).returncode == 0
        self.assertEqual((allocate("20M"), allocate("200M")), (True, False))
        troupe("config", "set", name, "limits.processes=100")
        troupe("project", "set", project, "limits.instances=5")
        warned = lambda: [one["last_message"] for one in self.daemon.get("/1.0/warnings?recursion=1") if project in one["entity_url"] and one["status"] == "new"]
        self.assertIn(name, eventually(warned, "the warning")[0])
        troupe("config", "unset", name, "limits.memory.enforce")
        eventually(lambda: not warned(), "the end of the warning")

    def test_a_pool_has_a_limit_of_its_own_in_a_project(self):
        project, other = self.daemon.name("pools"), self.daemon.name("other")
        self.daemon.lxc("storage", "create", other, "btrfs", "size=256MiB")
        self.addCleanup(self.daemon.lxc, "storage", "delete", other, check=False)
        config = {"features.images": "false", "features.profiles": "false", "limits.disk.pool.default": "50MiB"}
        self.assertEqual(self.daemon.outcome("POST", "/1.0/projects", {"name": project, "config": config})[0], 201)
        self.addCleanup(self.daemon.outcome, "DELETE", f"/1.0/projects/{project}")
        of = f"?project={project}"
        root = lambda pool, size: {"root": {"type": "disk", "path": "/", "pool": pool, "size": size}}
        create = lambda name, *where: self.daemon.outcome("POST", f"/1.0/instances{of}", {"name": name, "source": {"type": "none"}, "devices": root(*where)})[0]
        for name in ("a", "b", "c"):
            self.addCleanup(self.daemon.outcome, "DELETE", f"/1.0/instances/{name}{of}")
        self.assertEqual(create("a", "default", "30MiB"), 200)
        self.assertEqual(create("b", "default", "30MiB"), 403)
        self.assertEqual(create("b", other, "30MiB"), 200)
        move = {"name": "b", "migration": True, "pool": "default"}
        self.assertEqual(self.daemon.outcome("POST", f"/1.0/instances/b{of}", move)[0], 403)
        self.assertEqual(self.daemon.outcome("PATCH", f"/1.0/instances/a{of}", {"devices": root("default", "20MiB")})[0], 200)
        self.assertEqual(self.daemon.outcome("POST", f"/1.0/instances/b{of}", move)[0], 200)
        volume = lambda size: self.daemon.outcome("POST", f"/1.0/storage-pools/default/volumes/custom{of}", {"name": "v", "config": {"size": size}})[0]
        self.assertEqual(volume("1MiB"), 403)
        self.assertEqual(self.daemon.get(f"/1.0/projects/{project}/state")["resources"]["disk.pool.default"], {"Limit": 50 << 20, "Usage": 50 << 20})


class OnProjects(Sized, DaemonTest):
    """A dir pool on a file system with project quotas."""

    driver = "dir"
    make = ("mkfs.ext4", "-q", "-O", "quota,project", "-E", "quotatype=prjquota")

    @classmethod
    def prepare(cls):
        if not shutil.which(cls.make[0]):
            raise unittest.SkipTest(f"{cls.make[0]} is not installed")
        place = pathlib.Path(tempfile.mkdtemp(prefix="troupe-quota-", dir="/var/tmp"))
        cls.addClassCleanup(shutil.rmtree, place)
        disk, cls.pool = place / "disk.img", place / "pool"
        cls.pool.mkdir()
        run("truncate", "-s", "600M", disk)
        run(*cls.make, disk)
        if run("mount", "-o", "loop,prjquota", disk, cls.pool, check=False).returncode != 0:
            raise unittest.SkipTest("this kernel has no project quotas")
        cls.addClassCleanup(run, "umount", cls.pool)
        cls.pool_config = f"{{source: {cls.pool}}}"

    def quotas(self):
        """Projects that have a limit or hold something, but for 0, which is everything else."""
        report = run("repquota", "-P", "-n", "-v", self.pool).stdout
        return [line.split()[0] for line in report.splitlines() if line.startswith("#") and not line.startswith("#0 ")]

    def test_a_guest_sees_its_limit_and_nothing_stays_of_it(self):
        name = self.launch("seen", "-d", "root,size=64MiB")
        blocks = int(self.daemon.exec(name, "df", "-k", "/").stdout.splitlines()[-1].split()[-5])
        self.assertEqual(blocks, 64 << 10)
        self.assertTrue(self.quotas())
        self.daemon.delete(name)
        self.assertEqual(self.quotas(), [])

    def test_root_of_a_privileged_container_is_held_too(self):
        self.assertFalse(self.fits(self.launch("privileged", "-d", "root,size=20MiB", "-c", "security.privileged=true"), 40))

    def test_a_volumes_size_holds(self):
        name = self.launch("user")
        self.daemon.lxc("storage", "volume", "create", "default", "bounded", "size=20MiB")
        self.addCleanup(self.daemon.lxc, "storage", "volume", "delete", "default", "bounded", check=False)
        self.daemon.lxc("storage", "volume", "attach", "default", "bounded", name, "/srv")
        self.addCleanup(self.daemon.lxc, "storage", "volume", "detach", "default", "bounded", name, check=False)
        written = self.daemon.exec(name, "dd", "if=/dev/urandom", "of=/srv/f", "bs=1M", "count=40", "conv=fsync", check=False)
        self.assertNotEqual(written.returncode, 0)


class OnXfsProjects(OnProjects):
    make = ("mkfs.xfs", "-q")


class OnDir(DaemonTest):
    driver = "dir"

    def test_a_size_that_the_pool_cannot_enforce_raises_a_warning(self):
        self.daemon.launch("sized", "busybox", "-d", "root,size=20MiB")
        eventually(lambda: "does not enforce sizes" in str(self.daemon.get("/1.0/warnings?recursion=1")), "the warning")

    def test_such_a_size_does_not_satisfy_the_limit_of_a_project(self):
        self.daemon.lxc("project", "create", "limited", "-c", "limits.disk=1GiB", "-c", "features.images=false", "-c", "features.profiles=false")
        self.addCleanup(self.daemon.lxc, "project", "delete", "limited")  # which must be empty
        for words in (("init", "busybox", "c1", "-d", "root,size=20MiB"), ("storage", "volume", "create", "default", "v", "size=20MiB")):
            self.assertIn("cannot limit the size", self.daemon.lxc("--project", "limited", *words, check=False).stderr)


if __name__ == "__main__":
    unittest.main()
