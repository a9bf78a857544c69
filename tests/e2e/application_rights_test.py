"""Application containers give nobody more than their entitlements do."""

import unittest

from https_e2e import RolesTest
from identities import Identity
from oci_registry import RegistryTest

PROJECT = "/1.0/projects/default"


class Rights(RolesTest, RegistryTest):
    def ask(self, entitlements, method, path, body):
        """The error, for a new identity that has these entitlements on the project or, as pairs, on an instance."""
        name = f"user{len(self.daemon.get(self.GROUPS))}"
        self.group(name, *(("instance", *each) if isinstance(each, tuple) else ("project", PROJECT, each) for each in ["can_view", "can_view_images", "can_view_profiles", *entitlements]))
        who = Identity(self.folder, name)
        self.must("POST", f"{self.IDENTITIES}/tls", {"name": name, "certificate": who.base64, "groups": [name]})
        status, reply = self.call(method, path, body, who)
        ended = self.daemon.request("GET", f"{reply['operation']}/wait")[1] if status == 202 else reply
        return ended["error"] or (ended["metadata"] or {}).get("err", "")

    def image(self, alias, **config):
        self.daemon.troupe("image", "copy", self.registry.push(alias, **config), "local:", "--alias", alias)
        return {"type": "image", "alias": alias}

    def test_an_images_volume_needs_the_right_to_create_volumes(self):
        body = {"name": self.daemon.name("volume"), "source": self.image("volume", Volumes={"/data": {}})}
        self.assertIn("can_create_storage_volumes", self.ask(["can_create_instances"], "POST", "/1.0/instances", body))
        self.assertEqual(self.daemon.get("/1.0/storage-pools/default/volumes/custom"), [])
        self.assertEqual(self.ask(["can_create_instances", "can_create_storage_volumes", "can_view_storage_volumes"], "POST", "/1.0/instances", body), "")

    def test_a_command_needs_can_exec(self):
        name = self.launch("command", self.registry.push("command"))
        url = f"/1.0/instances/{name}"
        for key in ("oci.entrypoint", "oci.command", "image.oci.entrypoint", "image.oci.command"):
            self.assertIn("can_exec", self.ask([(url, "can_view"), (url, "can_edit")], "PATCH", url, {"config": {key: "id"}}))
        self.assertNotIn("id", self.instance(name)["config"].values())

    def test_an_update_needs_the_entitlements_of_its_steps(self):
        name, body = self.launch("update", self.registry.push("old")), {"source": self.image("new", Env=["V=new"]), "timeout": 1}
        url, needed = f"/1.0/instances/{name}", {"can_view", "can_edit", "can_update_state", "can_manage_snapshots"}
        for missing in sorted(needed - {"can_view"}):
            self.assertIn("not authorized" if missing == "can_edit" else missing, self.ask([(url, each) for each in needed - {missing}], "POST", f"{url}/update", body))
        self.assertEqual((self.sh(name, "echo $V"), self.daemon.get(f"{url}/snapshots")), ("", []))
        self.assertEqual(self.ask([(url, each) for each in needed], "POST", f"{url}/update", body), "")
        self.assertEqual(self.sh(name, "echo $V"), "new")


if __name__ == "__main__":
    unittest.main(verbosity=2)
