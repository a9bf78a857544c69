"""Ansible's own modules for LXD (community.general), unmodified, on the unix socket: each task changes something once, and nothing
when it is repeated."""

import json
import os
import pathlib
import shutil
import sys
import unittest

from identities import Identity, free_port
from pages import examples_of, on_this_host
from troupe_e2e import DaemonTest, run

BUILD = pathlib.Path(__file__).resolve().parents[2] / "build"
PLACES = [BUILD / "ansible", *map(pathlib.Path, sys.path)]
MODULE = "ansible_collections/community/general/plugins/modules/lxd_container.py"
COLLECTIONS = next((place for place in PLACES if (place / MODULE).exists()), None)


@unittest.skipUnless(shutil.which("ansible-playbook") and COLLECTIONS, "needs ansible-core and the collection community.general")
class AnsibleTest(DaemonTest):
    def play(self, *tasks):
        """The results of the tasks, in order."""
        folder = self.daemon.home / "ansible"
        folder.mkdir(exist_ok=True)
        steps = [{**task, "register": f"r{at}", "ignore_errors": True} for at, task in enumerate(tasks)]
        names = ", ".join(f"r{at}" for at in range(len(tasks)))
        show = {"ansible.builtin.debug": {"msg": {"results": "{{ [" + names + "] }}"}}}
        (folder / "book.json").write_text(json.dumps([{"hosts": "localhost", "gather_facts": False, "tasks": [*steps, show]}]))
        said = self.playbook(folder / "book.json")
        results = json.JSONDecoder().raw_decode(said, said.rindex("ok: [localhost] => ") + len("ok: [localhost] => "))[0]["msg"]["results"]
        for result in results:
            self.assertFalse(result.get("failed"), result)
        return results

    def playbook(self, file):
        """Runs it in its own folder and returns what Ansible prints."""
        settings = {"ANSIBLE_COLLECTIONS_PATH": str(COLLECTIONS), "ANSIBLE_PYTHON_INTERPRETER": "/usr/bin/python3", "HOME": str(file.parent),
                    "ANSIBLE_PIPELINING": "true", "ANSIBLE_NOCOLOR": "true"}
        return run("env", "-C", file.parent, "ansible-playbook", "-i", "localhost,", "-c", "local", file, env={**os.environ, **settings}).stdout

    def task(self, module, **options):
        return {f"community.general.{module}": {"url": f"unix:{self.daemon.dir}/unix.socket", **options}}

    def container(self, name, **options):
        return self.task("lxd_container", name=name, ignore_volatile_options=True, **options)

    def changes(self, *tasks):
        """The results of each task's first run. Each is run twice, and the second time changes nothing. All in one playbook: to start one takes longest."""
        results = self.play(*(task for task in tasks for _ in range(2)))
        self.assertEqual([result["changed"] for result in results], [True, False] * len(tasks), results)
        return results[::2]

    def test_the_life_of_a_container(self):
        name = self.daemon.name("an")
        self.addCleanup(self.daemon.delete, name, check=False)
        source = {"type": "image", "alias": "busybox"}
        first, _ = self.changes(
            self.container(name, state="started", source=source, profiles=["default"], config={"limits.processes": "100", "user.by": "ansible"},
                           wait_for_ipv4_addresses=True, timeout=60),
            self.container(name, state="started", config={"limits.processes": "200", "user.by": "ansible"},
                           devices={"null": {"type": "unix-char", "source": "/dev/null", "path": "/dev/other"}}))
        self.assertTrue(first["addresses"]["eth0"][0].startswith(self.daemon.subnet), first)
        self.assertEqual(self.daemon.status(name), "Running")
        record = self.daemon.get(f"/1.0/instances/{name}")
        self.assertEqual((record["config"]["limits.processes"], list(record["devices"])), ("200", ["null"]))
        self.play(self.container(name, state="restarted", force_stop=True), self.container(name, state="frozen"))
        self.assertEqual(self.daemon.status(name), "Frozen")
        found = self.changes(self.container(name, state="started"), self.container(name, state="stopped", force_stop=True), self.container(name, state="absent"))
        self.assertEqual([each["old_state"] for each in found], ["frozen", "started", "stopped"])
        self.assertEqual(self.daemon.request("GET", f"/1.0/instances/{name}")[0], 404)

    def test_the_life_of_a_profile(self):
        name, other = self.daemon.name("web"), self.daemon.name("www")
        present = lambda memory: self.task("lxd_profile", name=name, state="present", description="Web", config={"limits.memory": memory},
                                           devices={"tmp": {"type": "disk", "source": "tmpfs:", "path": "/cache"}})
        self.changes(present("64MiB"), present("128MiB"))
        self.assertEqual(self.daemon.get(f"/1.0/profiles/{name}")["config"], {"limits.memory": "128MiB"})
        self.play(self.task("lxd_profile", name=name, new_name=other, state="present"))
        self.assertEqual(self.daemon.get(f"/1.0/profiles/{other}")["description"], "Web")
        self.changes(self.task("lxd_profile", name=other, state="absent"))

    def test_the_life_of_a_project(self):
        name, other = self.daemon.name("pro"), self.daemon.name("ject")
        config = {"features.images": "false", "features.profiles": "false", "limits.instances": "3"}
        self.play(self.task("lxd_project", name=name, state="present", description="One", config=config))
        config = self.daemon.get(f"/1.0/projects/{name}")["config"]  # the module compares all of it, defaults too
        same, _, _ = self.play(self.task("lxd_project", name=name, state="present", description="One", config=config),
                               self.task("lxd_project", name=name, state="present", description="Two", config={**config, "limits.instances": "5"}),
                               self.task("lxd_project", name=name, new_name=other, state="present"))
        self.assertFalse(same["changed"])
        self.assertEqual(self.daemon.get(f"/1.0/projects/{other}")["config"]["limits.instances"], "5")
        self.assertEqual(self.daemon.request("GET", f"/1.0/projects/{name}")[0], 404)
        self.changes(self.task("lxd_project", name=other, state="absent"))

    def test_the_examples_of_the_page(self):
        folder, port, name = self.daemon.home / "page", free_port(), self.daemon.name("page")
        folder.mkdir()
        self.addCleanup(self.daemon.delete, name, check=False)
        self.daemon.lxc("config", "set", "core.https_address", f"127.0.0.1:{port}")
        self.addCleanup(self.daemon.lxc, "config", "unset", "core.https_address")
        Identity(folder, "client")
        shutil.copy(self.daemon.dir / "server.crt", folder)
        token = self.daemon.lxc_out("config", "trust", "add", "--name", "program").splitlines()[-1]
        self.addCleanup(lambda: [self.daemon.request("DELETE", url) for url in self.daemon.get("/1.0/certificates")])
        here, there = examples_of("how-to/integrations.md", "yaml")
        books = {"here.yml": on_this_host(here, **{"/var/lib/troupe": self.daemon.dir, "name: web": f"name: {name}"}),
                 "there.yml": on_this_host(there, **{"10.0.0.1:8443": f"127.0.0.1:{port}", "TOKEN": token})}
        for file, text in books.items():
            (folder / file).write_text(text)
            self.assertIn("changed=1 ", self.playbook(folder / file), file)
            self.assertIn("changed=0 ", self.playbook(folder / file), file)
        self.assertEqual(self.daemon.status(name), "Running")
        self.assertEqual(self.daemon.get("/1.0/profiles/small")["config"], {"limits.memory": "256MiB"})


if __name__ == "__main__":
    unittest.main(verbosity=2)
