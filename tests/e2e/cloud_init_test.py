"""Debian's cloud-init in containers: what it is told, by the seed that an image's templates write and by the guest API, and when it begins anew."""

import fcntl
import hashlib
import io
import json
import sys
import tarfile
import unittest

from kept_images import KEPT, UNREACHABLE
from troupe_e2e import DaemonTest, run

SKIPPED = 77  # what ctest takes for "was not run"
BUILD_SECONDS, BOOT_SECONDS = 780, 240
SEED = "/var/lib/cloud/seed/nocloud-net"
# Left out: what takes time, or needs an SSH server.
SETTINGS = "locale: false\nssh_genkeytypes: []\n"
MAKE = ["mmdebstrap", "--variant=minbase", "--mode=root", "--include=systemd-sysv,dbus,iproute2,cloud-init,openssh-client",
        *(f"--dpkgopt=path-exclude=/usr/share/{folder}/*" for folder in ("doc", "man", "locale", "i18n", "zoneinfo")),
        "--customize-hook=chroot \"$1\" systemctl enable systemd-networkd", "--customize-hook=chroot \"$1\" systemctl mask systemd-binfmt",
        f"--customize-hook=printf '{SETTINGS}' >\"$1/etc/cloud/cloud.cfg.d/99_test.cfg\"", "bookworm"]


def either(part, otherwise):
    """The newer key if it is set, else the older one, as images write it."""
    return (f'{{% if config_get("cloud-init.{part}", "") == "" %}}{{{{ config_get("user.{part}", {otherwise}) }}}}'
            f'{{% else %}}{{{{- config_get("cloud-init.{part}", "") }}}}{{% endif %}}\n')


# As Ubuntu's images and those of LXD's image server have them.
TEMPLATES = {
    "meta": '#cloud-config\ninstance-id: {{ container.name }}\nlocal-hostname: {{ container.name }}\n{{ config_get("user.meta-data", "") }}\n',
    "user": either("user-data", "properties.default"),
    "vendor": either("vendor-data", "properties.default"),
    "network": '{%- if config_get("cloud-init.network-config", "") == "" and config_get("user.network-config", "") == "" -%}\n'
               'version: 1\nconfig:\n  - type: physical\n    name: {% if instance.type == "virtual-machine" %}enp5s0{% else %}eth0{% endif %}\n'
               '    subnets:\n      - type: {% if config_get("user.network_mode", "") == "link-local" %}manual{% else %}dhcp{% endif %}\n'
               '        control: auto\n{%- else -%}\n' + either("network-config", '""') + "{%- endif %}\n",
}
FILES = {"meta": "meta-data", "user": "user-data", "vendor": "vendor-data", "network": "network-config"}


def image_root():
    """The image's files, made once for all runs."""
    KEPT.mkdir(exist_ok=True)
    root = KEPT / f"cloud-{hashlib.sha256(repr(MAKE).encode()).hexdigest()[:12]}.tar"
    with open(KEPT / "cloud-lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not root.exists():
            for old in KEPT.glob("cloud-*.tar"):
                old.unlink()
            run(*MAKE, KEPT / "cloud-new.tar", timeout=BUILD_SECONDS)
            (KEPT / "cloud-new.tar").rename(root)
    return root


def write_metadata(path):
    rows = {f"{SEED}/{FILES[word]}": {"when": ["create", "copy"], "template": f"cloud-init-{word}.tpl", "properties": {"default": "#cloud-config\n{}"}}
            for word in TEMPLATES}
    files = {"metadata.yaml": json.dumps({"architecture": "x86_64", "creation_date": 1, "properties": {"os": "Debian"}, "templates": rows}),
             **{f"templates/cloud-init-{word}.tpl": text for word, text in TEMPLATES.items()}}
    with tarfile.open(path, "w") as archive:
        for name, text in files.items():
            entry = tarfile.TarInfo(name)
            entry.size = len(text)
            archive.addfile(entry, io.BytesIO(text.encode()))


class CloudInitTest(DaemonTest):
    bare = True

    @classmethod
    def furnish(cls):
        cls.daemon.set_up()
        write_metadata(cls.daemon.home / "metadata.tar")
        cls.daemon.lxc("image", "import", cls.daemon.home / "metadata.tar", image_root(), "--alias", "cloud")

    def make(self, word, config):
        name = self.daemon.name(word)
        self.addCleanup(self.daemon.delete, name, check=False)
        self.daemon.lxc("init", "cloud", name, *(f"--config={key}={value}" for key, value in config.items()))
        return name

    def inside(self, name, script):
        return self.daemon.exec(name, "sh", "-c", script, timeout=BOOT_SECONDS).stdout.strip()

    def start(self, name, how="start"):
        """Where cloud-init has got its data from, once it is through."""
        self.daemon.lxc(how, name, timeout=BOOT_SECONDS)
        self.daemon.note_cards()
        result = json.loads(self.inside(name, "until [ -e /run/cloud-init/result.json ]; do sleep 0.2; done; cat /run/cloud-init/result.json"))["v1"]
        self.assertEqual(result["errors"], [], self.inside(name, "cat /var/log/cloud-init-output.log"))
        return result["datasource"]

    def instance_id(self, name):
        return self.inside(name, "cat /var/lib/cloud/data/instance-id")

    def keys(self, name, user):
        return sorted(self.inside(name, f"cat ~{user}/.ssh/authorized_keys").splitlines())

    def test_the_seed_that_templates_write_is_done_once_and_anew_in_a_copy(self):
        address = f"{self.daemon.subnet}.77"
        first = self.make("seed", {
            "cloud-init.user-data": "#cloud-config\nusers:\n- default\n- name: ada\n  ssh_authorized_keys:\n  - ssh-ed25519 AAAA ada\n"
                                    "write_files:\n- {path: /etc/written, content: '0123', permissions: '0640'}\nruncmd:\n- echo ran >>/var/ran\n",
            "cloud-init.vendor-data": "#cloud-config\nruncmd: [echo vendor >>/var/ran]\nfinal_message: by the vendor\n",
            "cloud-init.network-config": f"version: 2\nethernets:\n  eth0:\n    addresses: [{address}/24]\n",
            "cloud-init.ssh-keys.more": "ada:ssh-ed25519 BBBB more", "cloud-init.ssh-keys.bob": "bob:ssh-ed25519 CCCC bob"})
        self.assertIn("DataSourceNoCloud", self.start(first))
        self.assertEqual(self.inside(first, "cat /var/ran; cat /etc/written; stat -c ' %a' /etc/written"), "ran\n0123 640")
        self.assertEqual(self.keys(first, "ada"), ["ssh-ed25519 AAAA ada", "ssh-ed25519 BBBB more"])
        self.assertEqual(self.keys(first, "bob"), ["ssh-ed25519 CCCC bob"])
        self.assertIn("by the vendor", self.inside(first, "cat /var/log/cloud-init-output.log"))
        self.assertEqual(self.daemon.address(first), address)
        self.start(first, "restart")
        self.assertEqual(self.inside(first, "cat /var/ran"), "ran")
        self.assertEqual(self.instance_id(first), first)

        self.daemon.turn("stop", first, force=True)
        second = self.daemon.name("copy")
        self.addCleanup(self.daemon.delete, second, check=False)
        self.daemon.lxc("copy", first, second)
        self.start(second)
        self.assertEqual(self.inside(second, "cat /var/ran; hostname"), f"ran\nran\n{second}")
        self.assertEqual(self.instance_id(second), second)

    def test_the_guest_api_tells_it_of_changes(self):
        name = self.make("api", {
            "user.user-data": "#cloud-config\nruncmd:\n- echo one >>/var/ran\n", "user.meta-data": "local-hostname: named\n",
            "user.network-config": "version: 1\nconfig:\n- {type: physical, name: eth0, subnets: [{type: dhcp}]}\n",
            "cloud-init.ssh-keys.me": "root:ssh-ed25519 AAAA me", "cloud-init.ssh-keys.too": "debian:ssh-ed25519 BBBB too"})
        self.daemon.request("POST", f"/1.0/instances/{name}/files?path=/etc/cloud/cloud.cfg.d/90_source.cfg", b"datasource_list: [LXD, None]\n")
        self.assertIn("DataSourceLXD", self.start(name))
        self.assertTrue(self.daemon.address(name).startswith(self.daemon.subnet))
        self.assertEqual(self.inside(name, "hostname"), "named")
        self.assertEqual((self.keys(name, "root"), self.keys(name, "debian")), (["ssh-ed25519 AAAA me"], ["ssh-ed25519 BBBB too"]))
        self.assertIn("sudo", self.inside(name, "id debian"))  # the image's own user is as without these keys
        before = self.instance_id(name)
        self.start(name, "restart")
        self.assertEqual((self.inside(name, "cat /var/ran"), self.instance_id(name)), ("one", before))
        self.daemon.lxc("config", "set", name, "cloud-init.user-data=#cloud-config\nruncmd:\n- echo two >>/var/ran\n")
        self.start(name, "restart")
        self.assertEqual(self.inside(name, "cat /var/ran"), "one\ntwo")
        self.assertNotEqual(self.instance_id(name), before)


if __name__ == "__main__":
    try:
        image_root()
    except AssertionError as failed:
        if not any(words in str(failed) for words in UNREACHABLE):
            raise
        print("Skipped: Debian's mirror is not reachable")
        sys.exit(SKIPPED)
    unittest.main(verbosity=2)
