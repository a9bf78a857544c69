"""What today's clients send, field by field: newer ones send what only newer servers know, and many send back all that they were shown. Each
body here has the fields that its client sends (lxc 6.9, lxd-ui, pylxd 2.4, the Terraform provider 3.0), with the ETag of what that client has read."""

import os
import pathlib
import tempfile
import unittest

from troupe_e2e import DaemonTest, run

BUSYBOX = {"alias": "busybox", "allow_inconsistent": False, "certificate": "", "conversion_options": None, "image_registry": "",
           "override_snapshot_profiles": False, "source_disk_size": 0, "type": "image"}
LXC_INSTANCE = {"architecture": "", "config": {}, "description": "", "devices": {}, "ephemeral": False, "instance_type": "", "profiles": None,
                "restore": "", "start": False, "stateful": False, "type": "container"}
LXC_RENAME = {"Config": None, "Devices": None, "Profiles": None, "allow_inconsistent": False, "container_only": False, "instance_only": False, "live": False,
              "migration": False, "override_snapshot_profiles": False, "pool": "", "project": "", "target": None}

# Who reads a thing, changes one field and sends it back: (client, what is read, what is sent, method, fields sent besides those that were read).
# `None`: whatever GET shows; a list: only these fields of it.
SAVES = [
    ("lxd-ui", "/1.0/instances/{instance}?recursion=2", "/1.0/instances/{instance}", "PUT", {"etag": "x"}, None),
    ("lxd-ui", "/1.0/profiles/p1", "/1.0/profiles/p1", "PUT", {"etag": "x"}, None),
    ("lxd-ui", "/1.0/projects/pr1", "/1.0/projects/pr1", "PUT", {"etag": "x"}, None),
    ("lxd-ui", "/1.0/networks/{bridge}", "/1.0/networks/{bridge}", "PUT", {"etag": "x"}, ["name", "type", "config"]),
    ("lxd-ui", "/1.0/storage-pools/default", "/1.0/storage-pools/default", "PATCH", {}, ["name", "driver"]),
    ("lxd-ui", "/1.0/storage-pools/default/volumes/custom/v1", "/1.0/storage-pools/default/volumes/custom/v1", "PUT", {"etag": "x"}, None),
    ("lxd-ui", "/1.0/auth/groups/g1", "/1.0/auth/groups/g1", "PUT", {}, ["name", "permissions"]),
    ("lxd-ui", "/1.0/storage-pools/default", "/1.0/storage-pools/default", "PUT", {}, None),
    ("pylxd", "/1.0/instances/{instance}", "/1.0/instances/{instance}", "PUT", {}, None),
    ("pylxd", "/1.0/networks/{bridge}", "/1.0/networks/{bridge}", "PUT", {}, ["name", "type", "config"]),
    ("pylxd", "/1.0/profiles/p1", "/1.0/profiles/p1", "PUT", {}, None),
    ("terraform", "/1.0/instances/{instance}", "/1.0/instances/{instance}", "PUT", {},
     ["architecture", "config", "devices", "ephemeral", "profiles", "stateful"]),
    ("terraform", "/1.0/projects/pr1", "/1.0/projects/pr1", "PUT", {}, ["config"]),
    ("terraform", "/1.0/storage-pools/default/volumes/custom/v1", "/1.0/storage-pools/default/volumes/custom/v1", "PUT", {}, ["config"]),
]


class ClientBodiesTest(DaemonTest):
    driver = "dir"

    @classmethod
    def prepare(cls):
        cls.page = tempfile.TemporaryDirectory()
        cls.addClassCleanup(cls.page.cleanup)
        for name, text in (("index.html", "<p>page"), ("assets/a.js", "run()")):
            file = pathlib.Path(cls.page.name, name)
            file.parent.mkdir(exist_ok=True)
            file.write_text(text)
        cls.process_env = {"LXD_UI": cls.page.name}

    @classmethod
    def furnish(cls):
        cls.instance = cls.daemon.name("kept")
        for path, body in [("/1.0/instances", {"name": cls.instance, "source": {"type": "image", "alias": "busybox"}}),
                           ("/1.0/profiles", {"name": "p1"}), ("/1.0/projects", {"name": "pr1"}), ("/1.0/auth/groups", {"name": "g1"}),
                           ("/1.0/storage-pools/default/volumes/custom", {"name": "v1"})]:
            status, error = cls.daemon.outcome("POST", path, body)
            assert status // 100 == 2, (path, error)

    def sends(self, method, path, body, headers=None):
        status, error = self.daemon.outcome(method, path, body, headers)
        self.assertIn(status, (200, 201), f"{method} {path}: {error}")

    def read(self, path):
        """What a client keeps of an answer: the thing, and the ETag as the header has it."""
        reply = run("curl", "-si", "--unix-socket", self.daemon.dir / "unix.socket", f"http://x{path}").stdout
        head, _, _ = reply.partition("\n\n")
        tags = [line.split(":", 1)[1].strip() for line in head.splitlines() if line.lower().startswith("etag:")]
        self.assertEqual(len(tags), 1, f"{path} has no ETag")
        return self.daemon.get(path), tags[0]

    def test_what_was_read_can_be_saved(self):
        for number, (client, shown, path, method, more, fields) in enumerate(SAVES):
            note = f"by {client}, {number}"
            names = {"instance": self.instance, "bridge": self.daemon.bridge}
            shown, path = shown.format(**names), path.format(**names)
            with self.subTest(client=client, path=path):
                thing, etag = self.read(shown)
                body = {**(thing if fields is None else {k: thing[k] for k in fields}), **more, "description": note}
                self.sends(method, path, body, {"If-Match": etag})
                self.assertEqual(self.daemon.get(path)["description"], note)
                status, _ = self.daemon.outcome(method, path, {**body, "description": "late"}, {"If-Match": etag})
                self.assertEqual(status, 412)  # it was changed since

    def test_lxc_launches_in_one_request(self):
        name = self.daemon.name("launched")
        self.sends("POST", "/1.0/instances", {**LXC_INSTANCE, "name": name, "source": BUSYBOX, "start": True})
        self.daemon.note_cards()
        self.assertEqual(self.daemon.status(name), "Running")

    def test_what_cannot_start_is_there_all_the_same(self):
        name = self.daemon.name("lame")
        body = {**LXC_INSTANCE, "name": name, "source": BUSYBOX, "start": True,
                "devices": {"gone": {"type": "unix-char", "source": "/dev/is-not-there", "path": "/dev/x"}}}
        status, error = self.daemon.outcome("POST", "/1.0/instances", body)
        self.assertEqual(status, 400)
        self.assertIn("/dev/is-not-there", error)
        self.assertEqual(self.daemon.status(name), "Stopped")
        self.sends("PUT", f"/1.0/instances/{name}", {**LXC_INSTANCE, "profiles": ["default"]})
        self.sends("PUT", f"/1.0/instances/{name}/state", {"action": "start", "timeout": -1, "force": False, "stateful": False})
        self.daemon.note_cards()

    def test_lxc_copies_with_other_profiles_and_renames(self):
        self.sends("POST", f"/1.0/instances/{self.instance}/snapshots", {"name": "s0", "stateful": False, "expires_at": None, "disk_volumes_mode": ""})
        name = self.daemon.name("copied")
        source = {**BUSYBOX, "alias": "", "type": "copy", "source": self.instance, "base-image": "", "override_snapshot_profiles": True}
        self.sends("POST", "/1.0/instances", {**LXC_INSTANCE, "name": name, "profiles": ["default", "p1"], "source": source})
        self.assertEqual(self.daemon.get(f"/1.0/instances/{name}/snapshots/s0")["profiles"], ["default", "p1"])
        self.assertEqual(self.daemon.get(f"/1.0/instances/{self.instance}/snapshots/s0")["profiles"], ["default"])
        self.sends("POST", f"/1.0/instances/{name}", {**LXC_RENAME, "name": name + "x"})

    def test_null_profiles_are_none_in_a_put_and_the_images_in_a_post(self):
        name = self.daemon.name("null")
        self.sends("POST", "/1.0/instances", {**LXC_INSTANCE, "name": name, "source": {**BUSYBOX, "type": "none"}, "profiles": None, "architecture": "2"})
        self.assertEqual(self.daemon.get(f"/1.0/instances/{name}")["profiles"], ["default"])
        root = {"root": {"type": "disk", "path": "/", "pool": "default", "size": ""}}
        self.sends("PUT", f"/1.0/instances/{name}", {**LXC_INSTANCE, "devices": root, "architecture": "2", "config": {"limits.cpu": ""}})
        now = self.daemon.get(f"/1.0/instances/{name}")
        self.assertEqual((now["profiles"], now["devices"]["root"]), ([], {"type": "disk", "path": "/", "pool": "default"}))
        self.assertNotIn("limits.cpu", now["config"])

    def test_the_ui_makes_volumes_and_networks(self):
        self.sends("POST", "/1.0/storage-pools/default/volumes/custom",
                   {"name": "v2", "type": "custom", "content_type": "filesystem", "project": "default", "pool": "default", "config": {"size": ""}})
        self.assertEqual(self.daemon.get("/1.0/storage-volumes/custom?recursion=1&filter=name eq v2".replace(" ", "%20"))[0]["pool"], "default")
        network = "n" + self.daemon.tag[:13]
        self.sends("POST", "/1.0/networks", {"name": network, "type": "bridge", "description": "", "parent": "", "config":
                   {"security.acls": "", "ipv4.address": "none", "ipv6.address": "none", "dns.domain": ""}})
        addresses = self.daemon.get("/1.0/network-allocations?all-projects=true")
        self.assertIn({"addresses": f"{self.daemon.subnet}.1/24", "used_by": f"/1.0/networks/{self.daemon.bridge}", "type": "network", "hwaddr": "",
                       "network": self.daemon.bridge, "nat": True}, addresses)
        self.assertNotIn("security.acls", self.daemon.get(f"/1.0/networks/{network}")["config"])
        self.sends("DELETE", f"/1.0/networks/{network}", None)

    def test_the_ui_knows_who_it_works_for_and_what_can_be_set(self):
        server = self.daemon.get("/1.0")
        self.assertEqual((server["auth_user_name"], server["auth_user_method"]), ("root", "unix"))
        self.assertRegex(server["environment"]["server_version"], r"^5\.21\.\d+$")  # the Terraform provider takes no less, and nothing longer
        self.assertNotEqual(server["environment"]["troupe_version"], server["environment"]["server_version"])
        keys = self.daemon.get("/1.0/metadata/configuration")["configs"]["instance"]["resource-limits"]["keys"]
        self.assertIn("limits.memory", [name for key in keys for name in key])

    def test_keys_of_pools_and_volumes_are_described(self):
        configs = self.daemon.get("/1.0/metadata/configuration")["configs"]
        keys = {(driver, part): {name: about for key in configs[f"storage-{driver}"][f"{part}-conf"]["keys"] for name, about in key.items()}
                for driver in ("dir", "btrfs") for part in ("pool", "volume")}
        self.assertEqual(set(keys["dir", "pool"]) & set(keys["btrfs", "pool"]), {"source", "size", "user.*", "volume.*", "volatile.fs_uuid", "volatile.initial_source"})
        self.assertEqual(keys["dir", "pool"]["dir.shared"]["type"], "bool")
        self.assertEqual(keys["btrfs", "pool"]["btrfs.mount_options"]["defaultdesc"], "`user_subvol_rm_allowed`")
        self.assertEqual(("size" in keys["dir", "volume"], "security.shifted" in keys["dir", "volume"]), (True, True))
        self.assertEqual([name for some in keys.values() for name, about in some.items() if not about["shortdesc"]], [])

    def test_the_ui_is_served(self):
        answers = {path: self.daemon.request("GET", path, headers={"Accept": "text/html"})
                   for path in ("/ui", "/ui/", "/ui/project/default/instances", "/ui/assets/a.js", "/ui/..%2F..%2Fetc%2Fpasswd", "/ui/%2Fetc%2Fpasswd", "/")}
        page, script = (200, b"<p>page"), (200, b"run()")
        self.assertEqual([answers[path] for path in list(answers)[:4]], [page, page, page, script])
        self.assertEqual([answers[path][0] for path in list(answers)[4:]], [404, 404, 303])
        self.assertEqual(self.daemon.get("/"), ["/1.0"])  # what is no browser

    def test_pylxd_saves_a_certificate(self):
        with tempfile.TemporaryDirectory() as folder:
            pem = pathlib.Path(folder, "crt")
            run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-keyout", os.path.join(folder, "key"),
                "-out", pem, "-subj", "/CN=mine")
            text = "".join(pem.read_text().splitlines()[1:-1])
        self.sends("POST", "/1.0/certificates", {"certificate": text, "type": "client", "name": "mine", "restricted": True, "projects": ["pr1"]})
        path = self.daemon.get("/1.0/certificates")[0]
        thing, etag = self.read(path)
        self.sends("PUT", path, {**thing, "name": "yours"}, {"If-Match": etag})
        self.sends("PUT", path, {**thing, "restricted": False})  # as `lxc config trust edit` does, with the projects left in
        self.assertEqual((self.daemon.get(path)["restricted"], self.daemon.get(path)["projects"]), (False, []))
        self.assertEqual(self.daemon.outcome("PUT", path, {**thing, "restricted": False})[0], 400)  # it never was restricted to them
        self.sends("DELETE", path, None)


if __name__ == "__main__":
    unittest.main()
