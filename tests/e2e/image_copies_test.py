"""Images between two daemons, as the stock client copies them: public and private, pulled, pushed and relayed, and launched from."""

import http.client
import json
import os
import unittest

from identities import context_of
from migration_test import Pair
from troupe_e2e import BIN, eventually, run


class ImageCopiesTest(Pair):
    drivers = ("dir", "dir")

    def setUp(self):
        self.fingerprint = self.near.get("/1.0/images/aliases/busybox")["target"]
        self.addCleanup(self.far.request, "DELETE", f"/1.0/images/{self.fingerprint}")

    def lxc(self, *args):
        return self.client.lxc(*args).stdout.strip()

    def test_a_private_image_is_copied_in_every_mode(self):
        for mode in ("pull", "push", "relay"):
            with self.subTest(mode):
                self.lxc("image", "copy", "near:busybox", "far:", "--mode", mode, "--alias", f"by-{mode}", "--copy-aliases")
                image = self.far.get(f"/1.0/images/{self.fingerprint}")
                self.assertFalse(image["cached"])
                self.assertEqual({alias["name"] for alias in image["aliases"]}, {f"by-{mode}", "busybox"})
                self.assertEqual(self.far.outcome("DELETE", f"/1.0/images/{self.fingerprint}"), (200, ""))

    def test_our_own_client_copies_a_private_image(self):
        run(BIN / "troupe", "image", "copy", "near:busybox", "far:", env=self.client.env)
        self.assertFalse(self.far.get(f"/1.0/images/{self.fingerprint}")["public"])

    def test_a_container_is_launched_from_another_servers_private_image(self):
        name = self.far.name("there")
        self.lxc("launch", "near:busybox", f"far:{name}")
        self.addCleanup(self.far.lxc, "delete", "-f", name)
        self.far.note_cards()
        self.assertEqual(self.far.exec(name, "echo", "here").stdout, "here\n")
        self.assertTrue(self.far.get(f"/1.0/images/{self.fingerprint}")["cached"])

    def test_both_clients_create_a_vm_from_a_vms_image_without_being_told(self):
        files = self.near.home
        (files / "metadata.yaml").write_text(f"architecture: {os.uname().machine}\ncreation_date: 1\n")
        run("qemu-img", "create", "-f", "qcow2", files / "rootfs.img", "8M")
        run("tar", "-C", files, "-cf", files / "vm.tar", "metadata.yaml", "rootfs.img")
        self.near.lxc("image", "import", files / "vm.tar", "--alias", "empty-vm")
        aliases = {alias["name"]: alias for alias in self.near.get("/1.0/images/aliases?recursion=1")}
        self.assertEqual((aliases["busybox"]["type"], aliases["empty-vm"]["type"]), ("container", "virtual-machine"))
        fingerprint = aliases["empty-vm"]["target"]
        for program in ("lxc", BIN / "troupe"):
            for image, remote in (("empty-vm", "near"), (fingerprint[:12], "near"), ("empty-vm", "far")):
                with self.subTest(program=program, image=image, remote=remote):
                    server = getattr(self, remote)
                    name = server.name("typed")
                    run(program, "init" if program == "lxc" else "create", f"near:{image}", f"{remote}:{name}", env=self.client.env)
                    created = server.get(f"/1.0/instances/{name}")
                    server.lxc("delete", name)
                    self.assertEqual(created["type"], "virtual-machine")

    def test_a_project_that_inherits_its_images_is_a_source(self):
        for one in (self.near, self.far):
            one.lxc("project", "create", "inherits", "-c", "features.images=false", "-c", "features.profiles=false")
            self.addCleanup(one.lxc, "project", "delete", "inherits")
        self.lxc("init", "near:busybox", "far:c", "--project", "inherits")
        self.addCleanup(self.far.lxc, "delete", "c", "--project", "inherits")
        self.assertEqual(self.far.get("/1.0/instances/c?project=inherits")["config"]["volatile.base_image"], self.fingerprint)

    def test_a_public_image_is_found_by_its_alias(self):
        self.near.lxc("image", "alias", "create", "open", self.fingerprint)
        self.addCleanup(self.near.lxc, "image", "alias", "delete", "open")
        self.assertEqual(self.near.outcome("PATCH", f"/1.0/images/{self.fingerprint}", {"public": True}), (200, ""))
        self.addCleanup(self.near.outcome, "PATCH", f"/1.0/images/{self.fingerprint}", {"public": False})
        self.lxc("image", "copy", "near:open", "far:", "--auto-update", "--alias", "followed")
        self.assertEqual(self.far.get(f"/1.0/images/{self.fingerprint}")["update_source"]["alias"], "open")

    def test_a_secret_opens_one_image_and_nothing_else(self):
        status, answer = self.far.request("POST", "/1.0/images", {"source": {"mode": "push", "fingerprint": self.fingerprint}})
        self.assertEqual(status, 202)
        secret = answer["metadata"]["metadata"]["secret"]
        ask = lambda method, path, body=None, **headers: self.stranger(method, path, body, headers)
        self.assertEqual(ask("POST", "/1.0/images", b"x", **{"X-LXD-secret": secret + "x", "X-LXD-fingerprint": self.fingerprint}), 403)
        self.assertEqual(ask("POST", "/1.0/images", b"x", **{"X-LXD-secret": secret, "X-LXD-fingerprint": "0" * 64}), 403)
        self.assertEqual(ask("POST", "/1.0/instances", b"{}", **{"X-LXD-secret": secret}), 403)
        another = json.dumps({"source": {"mode": "push", "fingerprint": "0" * 64}})
        self.assertEqual(ask("POST", "/1.0/images", another, **{"X-LXD-secret": secret}), 403)
        image = self.near.request("GET", f"/1.0/images/{self.fingerprint}/export")[1]
        self.assertEqual([ask("POST", "/1.0/images", image, **{"X-LXD-secret": secret, "X-LXD-fingerprint": self.fingerprint}) for _ in range(2)], [202, 403])
        eventually(lambda: self.far.get("/1.0/images"), "the image")

    def stranger(self, method, path, body, headers):
        """The status of a request to the far daemon by somebody whom it does not know."""
        connection = http.client.HTTPSConnection("127.0.0.1", self.far.port, context=context_of(), timeout=60)
        self.addCleanup(connection.close)
        connection.request(method, path, body, headers)
        return connection.getresponse().status


if __name__ == "__main__":
    unittest.main()
