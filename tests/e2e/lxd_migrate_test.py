"""LXD's own `lxd-migrate` turns a directory tree into a container, and a raw disk into a VM."""

import random
import shutil
import subprocess
import unittest

from identities import free_port
from troupe_e2e import COMMAND_SECONDS, DaemonTest, require, run
from volume_tree import describe, differences, root_of, tree_of


class LxdMigrate(DaemonTest):
    @classmethod
    def prepare(cls):
        require(shutil.which("lxd-migrate"), "lxd-migrate")

    @classmethod
    def furnish(cls):
        cls.address = f"127.0.0.1:{free_port()}"
        cls.daemon.lxc("config", "set", "core.https_address", cls.address)

    def migrate(self, *answers):
        """The program drops what it has read ahead, so each answer waits for its question."""
        token = self.daemon.lxc_out("config", "trust", "add", "--name", "migrate").splitlines()[-1]
        dialogue = [("server URL", f"https://{self.address}"), ("ok (y/n)", "y"), ("authentication mechanism above", "1"), ("certificate token", token), *answers,
                    ("options above", "1")]
        with subprocess.Popen(["timeout", str(COMMAND_SECONDS), "lxd-migrate"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                              env=self.daemon.env, bufsize=0) as program:
            for question, answer in dialogue:
                printed = b""
                while question.encode() not in printed.rpartition(b"\n")[2]:
                    printed += program.stdout.read(4096) or self.fail(f"no question {question!r} in {printed}")
                program.stdin.write(f"{answer}\n".encode())
            printed = program.stdout.read()
        self.assertEqual(program.returncode, 0, printed)

    def test_a_tree_becomes_a_container(self):
        model, name, tree = self.daemon.name("model"), self.daemon.name("machine"), self.daemon.home / "tree"
        self.daemon.lxc("init", "busybox", model)
        with root_of(self.daemon, model) as root:
            run("cp", "-a", root, tree)
        (tree / "root/file").write_text("moved in")
        self.migrate(("virtual-machine (2)", "1"), ("Name of the new", name), ("root filesystem", tree), ("additional filesystem mounts", "no"))
        self.assertEqual(differences(tree_of(self.daemon, name), describe(tree)), [])
        self.daemon.turn("start", name)
        self.assertEqual(self.daemon.exec(name, "cat", "/root/file").stdout, "moved in")

    def test_a_raw_disk_becomes_a_vm(self):
        name, disk = self.daemon.name("vm"), self.daemon.home / "disk.raw"
        disk.write_bytes(random.Random(1).randbytes(8 << 20))
        self.migrate(("virtual-machine (2)", "2"), ("Name of the new", name), ("disk, partition", disk), ("Secure Boot", "no"))
        [stored] = (self.daemon.dir / "storage-pools/default").glob(f"*/{name}/root.img")
        with stored.open("rb") as file:
            self.assertEqual(file.read(8 << 20), disk.read_bytes())


if __name__ == "__main__":
    unittest.main(verbosity=2)
