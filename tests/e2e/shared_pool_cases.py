"""What every shared pool must do in a cluster of three. A test class mixes these into a ClusterTest that has the pool and the profile "shared"."""

import signal

from troupe_e2e import eventually

VOLUMES = "/1.0/storage-pools/shared/volumes/custom"
# A boot sector that writes itself to the next sector at each timer tick. Its disk address packet, at 32, has that sector's number at 40.
#   xor ax,ax; mov ds,ax; next: inc word [7c28]; mov si,7c20; mov ax,4300; int 13; sti; hlt; jmp next
SECTOR_WRITER = (bytes.fromhex("31c0 8ed8 ff06287c be207c b80043 cd13 fb f4 ebf0").ljust(32, b"\0") + bytes.fromhex("1000 0100 007c 0000")).ljust(510, b"\0") + b"\x55\xaa"


class SharedPoolCases:
    def identity(self, kind, name):
        """Something of the volume that a copy of it would not have."""
        raise NotImplementedError

    def await_empty(self):
        raise NotImplementedError

    def setUp(self):
        super().setUp()
        self.first, self.second, self.third = self.cluster
        self.name = self.launch("c", self.first)

    def tearDown(self):
        self.mend()
        self.second.must("PATCH", "/1.0", {"config": {"cluster.healing_threshold": ""}})
        for name in self.second.locations():
            self.second.delete(name)
        for name in self.volume_locations():
            self.second.must("DELETE", f"{VOLUMES}/{name}")
        self.await_empty()

    def mend(self):
        self.cluster.heal()
        for one in self.cluster:
            one.process.send_signal(signal.SIGCONT) if one.process and one.process.poll() is None else one.start()
        self.cluster.await_online()
        eventually(lambda: all(one.get(f"/1.0/storage-pools/shared?target={one.member}")["status"] == "Created" for one in self.cluster), "the pools", 120)
        eventually(lambda: not any("running" in one.get("/1.0/operations") for one in self.cluster), "the end of all operations", 120)

    def launch(self, word, at, profiles=("default", "shared"), **more):
        name = self.cluster[0].name(word)
        at.create(name, at.member, start=True, profiles=profiles, **more)
        return name

    def write(self, text, path="/note", name=None):
        self.second.exec(name or self.name, "sh", "-c", f"echo {text} >{path} && dd if=/dev/null of={path} conv=notrunc,fsync")

    def read(self, path="/note", name=None):
        return self.second.exec(name or self.name, "cat", path).stdout.strip()

    def volume(self, name, at):
        at.must("POST", f"{VOLUMES}?target={at.member}", {"name": name})
        return {"type": "disk", "pool": "shared", "source": name, "path": f"/{name}"}

    def attach(self, disk, name=None):
        return self.second.outcome("PATCH", f"/1.0/instances/{name or self.name}", {"devices": {disk["source"]: disk}})

    def volume_locations(self):
        return {each["name"]: each["location"] for each in self.second.get(f"{VOLUMES}?recursion=1") if "/" not in each["name"]}

    def switch_off(self, lost):
        lost.turn("stop", self.name, force=True)
        eventually(lambda: any((one["name"], one["status"]) == (self.name, "Stopped") for one in self.second.get("/1.0/instances?recursion=1")), "the report of the stop")
        lost.kill()
        eventually(lambda: self.second.members()[lost.member]["status"] == "Offline", "its being offline")

    def test_a_move_copies_nothing(self):
        self.write("then")
        self.first.lxc("snapshot", self.name, "one")
        self.write("now")
        before = self.identity("container", self.name)
        for target in (self.second, self.third, self.first, self.second):
            self.first.troupe("move", self.name, "--target", target.member)
            self.assertEqual((self.cluster.runners(self.name), self.read()), ({target}, "now"))
        self.assertEqual(self.identity("container", self.name), before)
        self.first.lxc("restore", self.name, "one")
        self.assertEqual(self.read(), "then")

    def test_a_move_survives_a_kill_of_either_member(self):
        self.assertEqual(self.attach(self.volume("data", self.first)), (200, ""))
        for number, point in enumerate(("instance.depart/volume.release/acted", "instance.arrive/committing", "instance.arrive/committed",
                                        "instance.arrive/instance.take/acted")):
            for path in ("/note", "/data/note"):
                self.write(number, path)
            source = next(one for one in self.cluster if one.member == self.second.locations()[self.name])
            target = self.first if source is self.third else self.third
            killed = source if "depart" in point else target
            killed.must("POST", "/internal/faults", {"arm": point + "=kill"})
            self.second.request("POST", f"/1.0/instances/{self.name}?target={target.member}", {"migration": True})
            killed.process.wait(120)
            self.mend()
            eventually(lambda: self.second.status(self.name) == "Running", f"its start after {point}")
            self.assertEqual([self.read(), self.read("/data/note")], [str(number)] * 2, point)

    def test_a_target_that_returns_late_does_not_take_what_has_gone_back(self):
        self.write("kept")
        self.first.turn("stop", self.name, force=True)
        self.third.must("POST", "/internal/faults", {"arm": "instance.arrive/committed=kill"})
        self.second.request("POST", f"/1.0/instances/{self.name}?target={self.third.member}", {"migration": True})
        self.third.process.wait(120)
        eventually(lambda: self.second.members()[self.third.member]["status"] == "Offline", "its being offline")
        self.launch("other", self.second)  # so that the first member is the emptier one
        self.second.troupe("cluster", "failover", self.third.member, "--yes")
        self.assertEqual(self.second.locations()[self.name], self.first.member)
        self.mend()
        self.second.turn("start", self.name)
        self.assertEqual(self.read(), "kept")

    def test_a_volume_without_a_writer_is_read_on_all_members(self):
        disk = self.volume("data", self.first)
        read_only, other = disk | {"readonly": "true"}, self.launch("other", self.third)
        self.assertEqual(self.attach(disk), (200, ""))
        self.first.lxc("snapshot", self.name, "writes")
        for text in ("one", "two"):
            self.first.exec(self.name, "sh", "-c", f"echo {text} >/data/note")
            self.assertIn("is on cluster member", self.attach(read_only, other)[1])
            self.assertEqual([self.attach(read_only), self.attach(read_only, other)], 2 * [(200, "")])
            self.assertIn("needs readonly=true", self.attach(disk)[1])
            self.assertIn("needs readonly=true", self.first.outcome("PUT", f"/1.0/instances/{self.name}", {"restore": "writes"})[1])
            self.third.turn("restart", other, force=True)
            self.third.stop()
            self.mend()
            self.assertEqual((self.read("/data/note", other), self.volume_locations()), (text, {"data": self.first.member}))
            self.third.lxc("config", "device", "remove", other, "data")
            self.assertEqual(self.attach(disk), (200, ""))
        self.assertEqual([self.attach(read_only), self.attach(read_only, other)], 2 * [(200, "")])
        self.switch_off(self.first)
        self.second.troupe("cluster", "failover", self.first.member, "--yes")
        self.second.turn("start", self.name)
        self.assertEqual([self.read("/data/note", name) for name in (self.name, other)], ["two", "two"])

    def test_a_reader_becomes_the_writer_and_later_readers_see_that(self):
        disk, other = self.volume("data", self.first), self.launch("other", self.third)
        read_only = disk | {"readonly": "true"}
        self.assertEqual([self.attach(read_only), self.attach(read_only, other)], 2 * [(200, "")])
        self.third.exec(other, "sh", "-c", "cd /data; setsid sleep 600 </dev/null >/dev/null 2>&1 &")
        self.first.lxc("config", "device", "remove", self.name, "data")
        self.assertEqual(self.attach(disk, other), (200, ""))
        self.write("one", "/data/note", other)
        self.third.lxc("config", "device", "remove", other, "data")
        self.assertNotIn(" /data ", self.read("/proc/mounts", other))
        self.assertEqual([self.attach(disk), self.attach(read_only), self.attach(read_only, other)], 3 * [(200, "")])
        self.assertEqual(self.read("/data/note", other), "one")

    def test_a_running_vm_keeps_its_disk(self):
        vm = self.first.name("vm")
        self.first.create(vm, self.first.member, type="virtual-machine", config={"boot.mode": "bios", "limits.memory": "64MiB", "migration.stateful": "true"},
                          devices={"root": {"type": "disk", "path": "/", "pool": "shared", "size": "16MiB"}})
        before = self.disk_identity(vm)
        self.write_disk(vm, SECTOR_WRITER)
        self.first.turn("start", vm)

        def written():
            disk = self.read_disk(vm)
            return [number for at in range(512, len(disk), 512) if (number := int.from_bytes(disk[at + 40:at + 42], "little"))]
        eventually(written, "the first write", 120)
        for target, fault in ((self.second, ""), (self.first, "instance.arrive/instance.boot/acted=fail"), (self.first, "")):
            target.must("POST", "/internal/faults", {"arm": fault})
            status, error = self.first.outcome("POST", f"/1.0/instances/{vm}?target={target.member}", {"migration": True, "live": True})
            self.assertEqual((status, target.locations()[vm] == target.member), (400, False) if fault else (200, True), error)
            count = len(written())
            eventually(lambda: len(written()) > count, "more writes", 120)
        self.first.turn("stop", vm, force=True)
        sectors = written()
        self.assertEqual((sectors, self.disk_identity(vm)), (list(range(1, len(sectors) + 1)), before))

    def test_a_backup_stays_behind_and_can_be_downloaded(self):
        self.assertEqual(self.attach(self.volume("data", self.first)), (200, ""))
        urls = f"/1.0/instances/{self.name}/backups", f"{VOLUMES}/data/backups"
        for url in urls:
            self.first.must("POST", url, {"name": "monday"})
        before = [self.third.request("GET", f"{url}/monday/export") for url in urls]
        self.first.troupe("move", self.name, "--target", self.second.member)
        for url in urls:
            self.third.must("POST", f"{url}/monday", {"name": "old"})
        self.assertTrue([self.third.request("GET", f"{url}/old/export") for url in urls] == before and before[0][0] == 200)
        self.assertIn("still stores the backup", self.second.outcome("DELETE", f"/1.0/cluster/members/{self.first.member}")[1])
        self.assertEqual(len(list(self.first.dir.glob("backups/*"))), 2)
        self.first.stop()
        self.cluster.leader()
        self.second.delete(self.name)
        self.second.must("DELETE", f"{urls[1]}/old")
        self.mend()
        eventually(lambda: not list(self.first.dir.glob("backups/*")), "the removal of the files")

    def test_a_volume_goes_to_the_member_that_attaches_it(self):
        disk = self.volume("data", self.third)
        self.third.must("POST", f"{VOLUMES}/data/snapshots", {"name": "empty"})
        before = self.identity("custom", "default_data")
        self.assertEqual(self.attach(disk), (200, ""))
        self.write("kept", "/data/note")
        other = self.launch("other", self.second)
        self.assertIn(f'is on cluster member "{self.first.member}"', self.attach(disk, other)[1])
        self.second.delete(self.name)
        late = self.launch("late", self.third, devices={"data": disk})
        self.assertEqual((self.read("/data/note", late), self.volume_locations()), ("kept", {"data": self.third.member}))
        self.assertEqual(self.identity("custom", "default_data"), before)
        self.second.turn("stop", late, force=True)
        self.second.must("PUT", f"{VOLUMES}/data", {"restore": "empty"})
        self.second.turn("start", late)
        self.assertEqual(self.second.exec(late, "ls", "/data").stdout, "")

    def test_a_volume_follows_its_only_instance(self):
        local = self.launch("local", self.first, ["default"], devices={"own": self.volume("own", self.first)})
        both = self.volume("both", self.first)
        other = self.launch("other", self.first, devices={"both": both})
        for disk in (self.volume("data", self.first), both):
            self.assertEqual(self.attach(disk), (200, ""))
        self.write("kept", "/data/note")
        self.write("kept", "/own/note", local)
        self.assertIn('"both"', self.first.troupe("move", self.name, "--target", self.second.member, check=False).stderr)
        self.second.delete(other)
        self.first.troupe("cluster", "evacuate", self.first.member)
        self.addCleanup(self.first.troupe, "cluster", "restore", self.first.member)
        at = self.second.locations()
        self.assertNotIn(self.first.member, at.values())
        self.assertEqual(self.volume_locations(), {"data": at[self.name], "both": at[self.name], "own": at[local]})
        self.assertEqual([self.read("/data/note"), self.read("/own/note", local)], ["kept"] * 2)

    def test_volumes_fail_over_with_and_without_an_instance(self):
        spare = self.volume("spare", self.first)
        self.assertEqual(self.attach(self.volume("data", self.first)), (200, ""))
        self.write("then", "/data/note")
        self.first.must("POST", f"{VOLUMES}/data/snapshots", {"name": "one"})
        self.write("now", "/data/note")
        self.switch_off(self.first)
        self.second.troupe("cluster", "failover", self.first.member, "--yes")
        self.assertNotIn(self.first.member, self.volume_locations().values())
        self.assertEqual(self.attach(spare), (200, ""))
        self.second.turn("start", self.name)
        self.assertEqual(self.read("/data/note"), "now")
        self.mend()
        self.second.turn("stop", self.name, force=True)
        self.second.must("PUT", f"{VOLUMES}/data", {"restore": "one"})
        self.second.turn("start", self.name)
        self.assertEqual(self.read("/data/note"), "then")
