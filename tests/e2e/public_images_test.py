"""Images and servers in the shape of the public ones: architecture aliases, 32-bit containers, templates, long product lists."""

import io
import json
import os
import pathlib
import re
import struct
import tarfile
import unittest

from image_server import ARCHITECTURES, split_image
from remote_images_test import StreamsTest

HOST = os.uname().machine
SEED = "/var/lib/cloud/seed/nocloud-net"
LIST = "/streams/v1/images.json"

# The constructs that distrobuilder's and Ubuntu's templates use.
TEMPLATES = {
    "hostname.tpl": "{{ container.name }}\n",
    "user.tpl": '{%- if config_get("cloud-init.user-data", properties.default) == properties.default -%}\n'
                '{{ config_get("user.user-data", properties.default) }}\n{%- else -%}\n{{- config_get("cloud-init.user-data", "") }}\n{%- endif %}\n',
    "network.tpl": '{%- if config_get("cloud-init.network-config", "") == "" -%}\n'
                   'name: {% if instance.type == "virtual-machine" %}enp5s0{% else %}eth0{% endif %}\n'
                   '{%- else -%}\n{{- config_get("cloud-init.network-config", "") -}}\n{%- endif %}\n',
}
METADATA = f"""architecture: %s
creation_date: 1765716206
expiry_date: 4102444800
properties: {{description: "%s"}}
templates:
  /etc/hostname: &first
    when: [create, copy]
    create_only: false
    template: hostname.tpl
    properties: {{}}
    uid: ""
  {SEED}/user-data:
    <<: *first
    template: user.tpl
    properties:
      default: |-
        #cloud-config
        {{}}
  {SEED}/network-config: {{<<: *first, template: network.tpl}}
"""


def metadata(architecture, mark):
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w:xz") as archive:
        for name, text in {"metadata.yaml": METADATA % (architecture, mark), **{f"templates/{k}": v for k, v in TEMPLATES.items()}}.items():
            entry = tarfile.TarInfo(name)
            entry.size = len(text)
            archive.addfile(entry, io.BytesIO(text.encode()))
    return out.getvalue()


def i386_program(call):
    """A 32-bit program that makes this system call, with zeros for its arguments, and exits with the errno."""
    code = b"\xb8" + struct.pack("<I", call) + b"\xcd\x80\xf7\xd8\x89\xc3\xb8\x01\0\0\0\xcd\x80"  # mov, int, neg, mov, exit
    base, headers = 0x8048000, 52 + 32
    size = headers + len(code)
    return (b"\x7fELF\1\1\1" + bytes(9) + struct.pack("<HHIIIIIHHHHHH", 2, 3, 1, base + headers, 52, 0, 0, 52, 32, 1, 0, 0, 0)
            + struct.pack("<8I", 1, 0, base, base, size, size, 5, 0x1000) + code)


class ArchitecturesTest(StreamsTest):
    driver = "dir"

    def offer(self, alias, arch):
        return self.streams.add_split(f"{alias}:{arch}", alias, "20240101_01:00", metadata(arch, alias), self.rootfs, arch=arch)

    def launch(self, word, image, *options):
        self.addCleanup(self.daemon.delete, self.daemon.name(word), check=False)
        return self.daemon.launch(word, image, *options)

    def new_name(self, word):
        self.addCleanup(self.daemon.delete, self.daemon.name(word), check=False)
        return self.daemon.name(word)

    def architecture(self, name):
        return self.daemon.get(f"/1.0/instances/{name}")["architecture"]

    def test_an_image_with_debians_name_launches_again(self):
        fingerprint = self.offer("debian/12", ARCHITECTURES[HOST])
        self.must_create("first", alias="debian/12")
        name = self.launch("second", "streams:debian/12")
        self.assertEqual((self.daemon.get(f"/1.0/images/{fingerprint}")["architecture"], self.architecture(name)), (HOST, HOST))
        self.assertEqual(self.daemon.exec(name, "cat", "/etc/hostname", f"{SEED}/user-data", f"{SEED}/network-config").stdout,
                         f"{name}\n#cloud-config\n{{}}\nname: eth0\n")

    def test_uploads_requests_and_settings_may_use_aliases(self):
        alias, files = ARCHITECTURES[HOST], [self.folder / "metadata.tar.xz", self.folder / "root.tar.gz"]
        for file, content in zip(files, (metadata(alias, "uploaded"), self.rootfs)):
            file.write_bytes(content)
        self.daemon.lxc("image", "import", *files, "--alias", "uploaded")
        name = self.new_name("asked")
        body = {"name": name, "architecture": alias, "source": {"type": "image", "alias": "uploaded"}}
        self.assertEqual(self.daemon.outcome("POST", "/1.0/instances", body), (200, ""))
        self.assertEqual(self.daemon.outcome("PATCH", f"/1.0/instances/{name}", {"architecture": alias}), (200, ""))
        self.assertEqual(self.architecture(name), HOST)
        self.assertIn("cannot be changed", self.daemon.outcome("PATCH", f"/1.0/instances/{name}", {"architecture": "ppc64el"})[1])
        self.daemon.lxc("config", "set", f"images.default_architecture={alias}")
        self.addCleanup(self.daemon.lxc, "config", "unset", "images.default_architecture")
        self.must_create("default")
        self.offer("foreign", "ppc64el")
        self.assertIn("another architecture (ppc64le)", self.create("foreign", alias="foreign/ppc64el")[2])

    @unittest.skipUnless(HOST == "x86_64", "needs x86_64")
    def test_a_variant_is_chosen_only_by_name(self):
        variant, plain = self.offer("26.04", "amd64v3"), self.offer("26.04", "amd64")
        for word, alias, wanted in (("plain", "26.04", plain), ("named", "26.04/x86_64", plain), ("variant", "26.04/amd64v3", variant)):
            name = self.must_create(word, alias=alias)
            self.assertEqual(self.daemon.get(f"/1.0/instances/{name}")["config"]["volatile.base_image"], wanted)

    @unittest.skipUnless(HOST == "x86_64", "needs x86_64")
    def test_a_32_bit_container_has_its_personality_and_its_policy(self):
        self.assertEqual(self.daemon.get("/1.0")["environment"]["architectures"], ["x86_64", "i686"])
        self.offer("old", "i386")
        program = self.folder / "open_by_handle_at"
        program.write_bytes(i386_program(342))
        # With intercepted calls, commands enter the container by another path.
        for word, key, denied in (("plain", "user.none=1", True), ("watched", "security.syscalls.intercept.mknod=true", True),
                                  ("open", "security.syscalls.deny_default=false", False)):
            with self.subTest(word):
                name = self.launch(word, "streams:old/i386", "-c", key)
                self.assertEqual(self.daemon.exec(name, "uname", "-m").stdout, "i686\n")
                init = self.daemon.get(f"/1.0/instances/{name}/state")["pid"]
                self.assertEqual(pathlib.Path(f"/proc/{init}/personality").read_text(), "00000008\n")
                self.daemon.lxc("file", "push", "--mode=0755", program, f"{name}/probe")
                self.assertEqual(self.daemon.exec(name, "/probe", check=False).returncode == 38, denied)

    @unittest.skipUnless(HOST == "x86_64", "needs x86_64")
    def test_copies_backups_and_restores_keep_the_architecture(self):
        self.offer("older", "i386")
        name, copy, imported = self.must_create("original", alias="older/i686"), self.new_name("copy"), self.new_name("imported")
        url = f"/1.0/instances/{name}"
        self.assertEqual(self.daemon.outcome("POST", url + "/snapshots", {"name": "then"}), (200, ""))
        self.daemon.lxc("export", name, self.folder / "backup", "--compression", "zstd -T0 -1")
        self.assertEqual((self.folder / "backup").read_bytes()[:4], b"\x28\xb5\x2f\xfd")
        self.daemon.lxc("import", self.folder / "backup", imported)
        self.assertEqual(self.daemon.outcome("POST", url + "/rebuild", {"source": {"type": "image", "alias": "busybox"}}), (200, ""))
        self.assertEqual(self.architecture(name), "x86_64")
        body = {"name": copy, "source": {"type": "copy", "source": f"{name}/then"}}
        self.assertEqual(self.daemon.outcome("POST", "/1.0/instances", body), (200, ""))
        self.assertEqual(self.daemon.outcome("PUT", url, {"restore": "then"}), (200, ""))
        self.assertEqual([self.architecture(each) for each in (name, copy, imported)], ["i686"] * 3)
        body = {"name": "vm", "type": "virtual-machine", "architecture": "i686", "source": {"type": "none"}}
        self.assertIn("does not run on this host", self.daemon.outcome("POST", "/1.0/instances", body)[1])


class ProductListsTest(StreamsTest):
    driver = "dir"

    def test_a_list_is_fetched_once_for_many_aliases(self):
        for word in ("one", "two"):
            self.another(word)
        for word in ("one", "two"):
            self.must_create(word, alias=word)
        self.assertEqual(self.streams.count(LIST), 1)
        self.assertIn("has no container image", self.create("typo", alias="typo")[2])
        self.assertEqual((self.streams.count(LIST), self.streams.sent.count(LIST)), (2, 1))

        self.streams.products["one:1:amd64:default"]["aliases"] = "one,newer"  # the index stays the same
        self.streams.publish()
        self.must_create("newer", alias="newer")

    def test_a_list_that_names_removed_files_is_not_used_again(self):
        for word in ("warm", "gone"):
            self.another(word)
        self.streams.products["gone:1:amd64:default"]["aliases"] = "gone,back"
        self.streams.publish()
        self.must_create("warm", alias="warm")
        self.streams.add_split("gone:1:amd64:default", "", "20240202_01:00", *split_image(self.image, "replaced"))
        self.streams.faults["/gone/.*20240101"] = lambda handler, _: handler.reply(404, b"")
        self.assertIn("status 404", self.create("gone", alias="gone")[2])
        self.must_create("back", alias="back")

    def test_a_long_list_is_read_and_leaves_no_memory_behind(self):
        self.another("needle")
        self.must_create("warm")
        known = self.streams.products["needle:1:amd64:default"]
        version = {**next(iter(known["versions"].values())), "pubname": "x" * 3000}
        filler = json.dumps({**known, "aliases": "hay", "versions": {f"20230101.{i}": version for i in range(100)}})
        products = "".join(f'"hay{i}": {filler},' for i in range(110)) + f'"needle": {json.dumps(known)}'
        self.addCleanup(self.streams.publish)
        self.streams.files[LIST] = f'{{"products": {{{products}}}}}'.encode()
        self.streams.files["/streams/v1/index.json"] += b"\n"
        self.assertGreater(len(self.streams.files[LIST]), 32 << 20)
        status = pathlib.Path(f"/proc/{self.daemon.process.pid}/status")
        memory = lambda: int(re.search(r"RssAnon:\s+(\d+) kB", status.read_text())[1]) >> 10
        before = memory()
        self.must_create("needle", alias="needle")
        for alias in ("f", "none"):  # "f" is also the beginning of many fingerprints
            self.create(f"other-{alias}", alias=alias)
        self.assertLess(memory() - before, 8)

    def test_a_hostile_list_is_refused(self):
        self.addCleanup(self.streams.publish)
        for text in (b"[" * 100_000, b'{"products": {"a": {"b": [' + b"0," * 1_100_000 + b"0]}}}"):
            self.streams.files[LIST] = text
            self.assertIn("too large or nested too deep", self.create("hostile", alias="hostile")[2])


if __name__ == "__main__":
    unittest.main()
