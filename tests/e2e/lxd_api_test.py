"""What the clients of LXD 5.21 and 6, and programs built on them, send and expect."""

import io
import json
import os
import pathlib
import tarfile
import unittest

import yaml
from driver_cases import INSTANCES, VOLUMES, Api, disk_content, members_of, with_members
from stream import Stream
from troupe_e2e import DaemonTest, eventually, run

PEER_API = pathlib.Path(__file__).resolve().parents[1] / "data/peer_api.txt"
SMALL_VM = {"type": "virtual-machine", "config": {"limits.memory": "128MiB", "security.secureboot": "false"}}
BINARY = {"Content-Type": "application/octet-stream"}


class Requests(Api, DaemonTest):
    @classmethod
    def furnish(cls):
        cls.daemon.lxc("storage", "create", "other", "dir")

    def project(self, name, **more):
        self.must("POST", f"/1.0/projects?project={name}", {"name": name, **more})  # as craft-providers does
        self.addCleanup(self.empty_trash)
        self.addCleanup(self.daemon.outcome, "DELETE", f"/1.0/projects/{name}?force=1")
        return f"?project={name}"

    def trash(self):
        return self.daemon.get("/1.0/trash?recursion=1&all-projects=true")

    def empty_trash(self):
        for entry in self.trash():
            self.must("DELETE", f"/1.0/trash/{entry['id']}")

    def test_routes_that_are_not_served_fail(self):
        name = self.create()
        absent = [line.split() for line in PEER_API.read_text().splitlines() if line.endswith(" -")]
        self.assertGreater(len(absent), 20)
        for method, path, _ in absent:
            self.assertIn(self.daemon.request(method, path.replace("*", name), {})[0], (404, 405, 501), f"{method} {path}")

    def test_a_known_field_is_refused_and_an_unknown_one_is_ignored(self):
        backups = f"{INSTANCES}/{self.create()}/backups"
        self.assertIn('"target" is not supported', self.refusal("POST", backups, {"target": {"protocol": "s3"}}))
        self.assertEqual(self.daemon.get(backups), [])
        self.must("POST", backups, {"target": None, "colour": "red"})

    def test_errors_have_the_phrases_that_programs_match(self):
        vm, tenant = self.create({"type": "none"}, start=True, **SMALL_VM), self.project("tenant", config={"restricted": "true"})
        for phrase, *request in (("The profile already exists", "POST", "/1.0/profiles", {"name": "default"}),
                                 ("Privileged containers are forbidden", "POST", "/1.0/profiles" + tenant, {"name": "p", "config": {"security.privileged": "true"}}),
                                 ("Network load balancer not found", "GET", f"/1.0/networks/{self.daemon.bridge}/load-balancers/192.0.2.1"),
                                 ("Instance not found", "GET", f"{INSTANCES}/none"),
                                 ("VM agent isn't currently running", "POST", f"{INSTANCES}/{vm}/exec", {"command": ["true"]})):
            self.assertIn(phrase, self.refusal(*request))

    def test_misspellings_get_suggestions(self):
        name = self.create()
        for wanted, *words in (("limits.memory", "config", "set", name, "limits.memroy=1GiB"), ("4GiB", "config", "set", name, "limits.memory=4G"),
                               ("1536MiB", "config", "set", name, "limits.memory=1.5GiB"), ("size", "config", "device", "set", name, "root", "sise=1GiB"),
                               (name, "start", name + "x")):
            self.assertRegex(self.daemon.troupe(*words, check=False).stderr, f'(?i)did you mean "?{wanted}')

    def test_a_name_that_starts_with_a_digit_is_in_dns(self):
        self.daemon.troupe("launch", "busybox", "3d", "-d", "eth0,boot.priority=1")  # which a container ignores
        self.addCleanup(self.daemon.delete, "3d")
        address = self.daemon.address("3d")
        eventually(lambda: address in self.daemon.exec("3d", "nslookup", "3d.lxd", check=False).stdout, "its name")

    def test_the_owner_of_a_project_directory_is_root_in_the_container(self):
        name, source = self.create(config={"raw.idmap": "uid 1000 0\ngid 1000 0"}, start=True), self.daemon.home / "project"
        source.mkdir()
        os.chown(source, 1000, 1000)
        self.daemon.lxc("config", "device", "add", name, "disk-/root/project", "disk", f"source={source}", "path=/root/project")
        self.daemon.exec(name, "touch", "/root/project/built", "/etc/written")
        self.assertEqual((source / "built").stat().st_uid, 1000)
        self.must("PATCH", f"{INSTANCES}/{name}", {"devices": {"disk-/root/project": None}})
        self.assertNotIn("/root/project", self.daemon.exec(name, "cat", "/proc/mounts").stdout)

    def test_a_move_applies_its_overrides_or_changes_nothing(self):
        name = self.history("monday", "now", profiles=["default"])
        url, move = f"{INSTANCES}/{name}", {"name": name, "migration": True, "pool": "other", "Profiles": []}
        before = self.daemon.get(url)
        self.assertIn("limits.memory", self.refusal("POST", url, {**move, "Config": {"limits.memory": "much"}}))
        self.assertEqual(self.daemon.get(url), before)
        self.must("POST", url, {**move, "Config": {"user.moved": "yes"}})
        moved = self.daemon.get(url)
        self.assertEqual((moved["profiles"], moved["config"]["user.moved"], moved["devices"]["root"]["pool"]), ([], "yes", "other"))
        self.assert_history(name, "monday", "now")

    def test_backups_of_version_2_come_back_with_the_uuid_if_it_is_free(self):
        name = self.history("monday", "now")
        uuid = self.daemon.get(f"{INSTANCES}/{name}")["config"]["volatile.uuid"]
        archive = self.export(f"{INSTANCES}/{name}", version=2)
        self.assertLessEqual({"instance", "volumes", "version"}, yaml.safe_load(members_of(archive)["backup/index.yaml"])["config"].keys())
        self.assertIn("version", self.refusal("POST", f"{INSTANCES}/{name}/backups", {"version": 3}))
        self.daemon.delete(name)
        imported = [self.import_instance(archive) for _ in range(2)]
        self.assertEqual([self.daemon.get(f"{INSTANCES}/{each}")["config"]["volatile.uuid"] == uuid for each in imported], [True, False])
        self.assert_history(imported[0], "monday", "now")
        volume = f"{VOLUMES}/{self.volume(**{'user.owner': 'db'})}"
        self.must("POST", f"{volume}/snapshots", {"name": "monday", "description": "before"})
        again = f"{VOLUMES}/{self.import_volume(self.export(volume, version=2))}"
        self.assertEqual((self.daemon.get(again)["config"]["user.owner"], self.daemon.get(f"{again}/snapshots/monday")["name"]), ("db", "monday"))

    def test_a_snapshot_whose_volumes_are_gone_is_restored(self):
        name, volumes = self.history("monday"), [self.volume(), self.volume()]
        for volume in volumes:
            self.attach(name, volume, f"/{volume}")
        self.snapshot(name, "monday")
        self.write(name, "now")
        for volume in volumes:
            self.daemon.lxc("config", "device", "remove", name, volume)
            self.must("DELETE", f"{VOLUMES}/{volume}")
        self.assertRaises(AssertionError, self.attach, name, volumes[0])
        self.restore(name, "monday")
        for volume in volumes:
            self.assertRegex(self.daemon.lxc("start", name, check=False).stderr, "|".join(volumes))
            self.daemon.lxc("config", "device", "remove", name, volume)
        self.daemon.turn("start", name)
        self.assertEqual(self.read(name), "monday")

    def test_an_application_container_of_incus_runs_as_its_bundle_says(self):
        archive = self.export(f"{INSTANCES}/{self.create()}")
        index = yaml.safe_load(members_of(archive)["backup/index.yaml"])
        index["config"]["container"]["config"]["volatile.container.oci"] = "true"
        process = {"args": ["sleep", "1000"], "env": ["A=b"], "cwd": "/tmp", "user": {"uid": 5, "gid": 6}}
        described = {"backup/index.yaml": index, "backup/container/backup.yaml": index["config"]}
        out = io.BytesIO(with_members(archive, {path: json.dumps(each, default=lambda time: time.isoformat()).encode() for path, each in described.items()}))
        bundle, entry = json.dumps({"process": process}).encode(), tarfile.TarInfo("backup/container/config.json")
        entry.size = len(bundle)
        with tarfile.open(fileobj=out, mode="a") as tar:
            tar.addfile(entry, io.BytesIO(bundle))
        changed = out.getvalue()
        name = self.daemon.name("app")
        self.assertEqual(self.daemon.outcome("POST", INSTANCES, changed, {**BINARY, "X-LXD-name": name}), (200, ""))
        self.daemon.turn("start", name)
        self.assertEqual(self.daemon.exec(name, "sh", "-c", "echo $A $(stat -c %u:%g /proc/1) $(readlink /proc/1/cwd) $(cat /proc/1/comm)").stdout, "b 5:6 /tmp sleep\n")
        self.assertIn("backup/container/config.json", members_of(self.export(f"{INSTANCES}/{name}")))

    def test_a_tarball_becomes_a_volume(self):
        def tarball(path):
            out, entry = io.BytesIO(), tarfile.TarInfo(path)
            entry.size, entry.uid = 6, 33
            with tarfile.open(fileobj=out, mode="w:gz") as tar:
                tar.addfile(entry, io.BytesIO(b"orders"))
            return out.getvalue()
        volume = self.volume(None)
        headers = {**BINARY, "X-LXD-name": volume, "X-LXD-type": "tar"}
        for bad in (tarball("../outside"), tarball("file")[:-30], b"text" * 300):
            self.refusal("POST", VOLUMES, bad, headers)
        self.must("POST", VOLUMES, tarball("./db/file"), headers)
        name = self.create(start=True)
        self.attach(name, volume)
        self.assertEqual(self.daemon.exec(name, "sh", "-c", "stat -c %u:%a /data /data/db/file; cat /data/db/file").stdout, "0:711\n33:644\norders")

    def convert(self, name, upload, **source):
        body = {"name": name, **SMALL_VM, "devices": {"root": {"type": "disk", "path": "/", "pool": "default", "size": "32MiB"}},
                "source": {"type": "conversion", "mode": "push", "conversion_options": ["format"], "source_disk_size": len(upload), **source}}
        _, begun = self.daemon.request("POST", INSTANCES, body)
        self.assertIn('by a "create" operation', self.refusal("POST", INSTANCES, body))
        stream = Stream(self.daemon, begun["operation"], begun["metadata"]["metadata"]["fs"])
        for at in range(0, len(upload), 32768):
            stream.send(upload[at:at + 32768])
        stream.close()
        ended = self.daemon.request("GET", begun["operation"] + "/wait")[1]
        return ended["error"] or ended["metadata"]["err"]

    def test_an_uploaded_disk_image_is_converted(self):
        raw, image, name = self.daemon.home / "raw", self.daemon.home / "image", self.fresh("v")
        raw.write_bytes(disk_content(1))
        for kind in ("qcow2", "vmdk", "vdi", "vhdx", "vpc -o force_size=on", "vmdk -o subformat=streamOptimized", "qcow2 -o extended_l2=on"):
            with self.subTest(kind):
                run("qemu-img", "convert", "-O", *kind.split(), raw, image)
                whole = image.read_bytes()
                self.assertNotEqual(self.convert(name, whole.rstrip(b"\0")[:-4096]), "")
                if kind in ("qcow2", "vmdk"):
                    run("qemu-img", "create", "-f", kind, "-F", kind, "-b", image, image.with_name("changes"))
                    self.assertIn("other files", self.convert(name, image.with_name("changes").read_bytes()))
                    self.assertNotEqual(self.convert(name, whole, source_disk_size=1 << 22), "")
                    self.assertIn(kind, self.convert(name, whole, conversion_options=[]))
                self.assertEqual(self.convert(name, whole), "")
                self.assertTrue(members_of(self.export(f"{INSTANCES}/{name}"))["backup/virtual-machine.img"] == disk_content(1).ljust(32 << 20, b"\0"))
            self.daemon.delete(name, check=False)

    def test_a_forced_deletion_respects_protection_and_keeps_the_data_in_the_trash(self):
        shop, name = self.project("shop", storage="default", network=self.daemon.bridge, config={"features.images": "false"}), self.fresh("c")
        def troupe(*words, **more):
            return self.daemon.troupe("--project", "shop", *words, **more)
        troupe("storage", "volume", "create", "default", "data")
        troupe("profile", "create", "web")
        troupe("launch", "busybox", name, "-c", "security.protection.delete=true")
        troupe("exec", name, "--", "sh", "-c", "printf orders >/root/file")
        for url in ("/1.0/projects/shop?force=1", f"{INSTANCES}/{name}{shop}&force=1"):
            self.assertIn("protect", self.refusal("DELETE", url))
        troupe("config", "unset", name, "security.protection.delete")
        self.assertEqual(troupe("project", "delete", "--force", "shop", stdin="no\n", check=False).returncode, 1)
        self.assertEqual((self.daemon.get(f"{INSTANCES}/{name}{shop}")["status"], len(self.daemon.get(VOLUMES + shop))), ("Running", 1))
        self.daemon.troupe("project", "delete", "--force", "--yes", "shop")
        self.assertNotIn("/1.0/projects/shop", self.daemon.get("/1.0/projects"))
        entries = {entry["name"]: entry["id"] for entry in self.trash()}
        self.assertEqual(entries.keys(), {name, "data"})
        self.must("POST", f"/1.0/trash/{entries[name]}/restore", {"project": "default"})
        self.assertEqual(self.read(name), "orders")
        self.daemon.turn("start", name)
        self.must("DELETE", f"{INSTANCES}/{name}?force=1")
        self.assertEqual(self.daemon.request("GET", f"{INSTANCES}/{name}")[0], 404)

    def test_a_forced_deletion_is_refused_if_the_trash_has_no_room(self):
        self.daemon.lxc("storage", "create", "small", "dir", "size=128MiB")
        self.addCleanup(self.daemon.lxc, "storage", "delete", "small")
        self.must("POST", "/1.0/storage-pools/small/volumes/custom" + self.project("full"), {"name": "data"})
        file = self.daemon.dir / "storage-pools/small/custom/full_data/file"
        run("fallocate", "-l", "128M", file, check=False)
        self.assertIn("nearly full", self.refusal("DELETE", "/1.0/projects/full?force=1"))
        file.unlink()
        run("sync", "-f", file.parent)

    @unittest.skipIf(len(os.sched_getaffinity(0)) < 2, "needs two CPUs")
    def test_containers_get_different_cpus_and_make_way(self):
        def cpus(name):
            return self.daemon.exec(name, "awk", "/Cpus_allowed_list/ { print $2 }", "/proc/1/status").stdout.strip()
        first = self.create(config={"limits.cpu": "1"}, start=True)
        self.daemon.stop()
        self.daemon.start()
        second = self.create(config={"limits.cpu": "1"}, start=True)
        taken = cpus(first)
        self.assertNotEqual(cpus(second), taken)
        self.must("PATCH", f"{INSTANCES}/{second}", {"config": {"limits.cpu": f"{taken}-{taken}"}})
        eventually(lambda: cpus(first) != taken == cpus(second), "another CPU")


if __name__ == "__main__":
    unittest.main(verbosity=2)
