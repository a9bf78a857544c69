"""Virtual machines beside containers: backups, publishing, the guest API, templates, and what their firmware is told."""
import hashlib
import json
import os
import pathlib
import re
import shutil
import tarfile
import time
import unittest

from backup_file import HEADERS, archive, description, hollow, link
from machine_e2e import BOOT_SECONDS, MachineTest
from troupe_e2e import BIN, eventually, run

TEMPLATES = {"/boot/made": {"when": ["create"], "create_only": False, "template": "made.tpl", "properties": {"word": "of the image"}},
             "/etc/started": {"when": ["start"], "create_only": False, "template": "started.tpl", "properties": {}},
             "/etc/hostname": {"when": ["start"], "create_only": True, "template": "started.tpl", "properties": {}}}
HELLO = b"by a BIOS\r\n"
# Says HELLO on the first serial port and stops: mov si, text / lodsb / test al, al / jz end / mov dx, 0x3f8 / out dx, al / jmp / hlt.
SECTOR = (b"\xfc\x31\xc0\x8e\xd8\xbe\x18\x7c\xac\x84\xc0\x74\x06\xba\xf8\x03\xee\xeb\xf5\xf4\xeb\xfd\x90\x90" + HELLO + b"\0").ljust(510, b"\0") + b"\x55\xaa"


# Our agent gives way to QEMU's, in a guest whose clock is wrong and whose power button does nothing.
BEGIN = """cd /run/ga
mkdir -p /sbin /var/run
mv shutdown /sbin/
ln -s /bin/busybox /sbin/hwclock
echo exit >/etc/acpi/PWRF/00000080
killall troupe-agent
date -s 2001-01-01
for port in /sys/class/virtio-ports/*; do
  [ "$(cat $port/name)" = org.qemu.guest_agent.0 ] && break
done
exec ./ld-linux-x86-64.so.2 --library-path . ./qemu-ga -p /dev/${port##*/} -t /run -f /run/ga.pid -F/run/ga/hook"""


class Machine(MachineTest):
    options = None

    def forget(self, name):
        self.addCleanup(self.daemon.delete, name, check=False)
        return name

    def disk(self, name):
        return self.daemon.dir / f"storage-pools/default/virtual-machines/{name}/root.img"

    def word(self, disk):
        """What a machine has written to its disk, which is a FAT file system: without booting it."""
        return run("mtype", "-i", disk, "::/word").stdout.strip()

    def write(self, name, word):
        self.daemon.exec(name, "sh", "-c", f"echo {word} >/boot/word; sync")

    def kept_files(self):
        count = lambda folder: len(list((self.daemon.dir / folder).iterdir())) if (self.daemon.dir / folder).is_dir() else 0
        return {folder: count(folder) for folder in ("backups", "spool", "storage-pools/default/virtual-machines",
                                                     "storage-pools/default/snapshots", "storage-pools/default/.incomplete")}


class Images(Machine):
    """One machine that everything is seen of, in the order of its life."""

    def guest(self, name, method, path, body=""):
        """(status, text) of a request from inside."""
        request = f"{method} {path} HTTP/1.1\r\nHost: x\r\nConnection: close\r\nContent-Length: {len(body)}\r\n\r\n{body}"
        said = self.daemon.exec(name, "/run/talk", "/dev/lxd/sock", stdin=request).stdout
        head, _, text = said.partition("\n\n")
        return int(head.split()[1]), text

    def make(self, name):
        """With templates, and all that a firmware and an agent can be told."""
        self.daemon.lxc("init", "busybox-vm", name, "--vm", "-c", "limits.memory=384MiB", "-c", "agent.nic_config=true", "-c", "user.color=blue",
                        "-c", "smbios11.io.test=a, b", "-c", "limits.cpu.pin_strategy=auto", "-c", "limits.cpu=2", "-d", "eth0,name=lan0")
        url = f"/1.0/instances/{name}/metadata"
        kind = {"Content-Type": "application/octet-stream"}
        for template, text in (("made.tpl", b"{{ trigger }} {{ properties.word }}"),
                               ("started.tpl", b"{{ instance.type }} {{ config_get('user.color', 'none') }}")):
            self.assertEqual(self.daemon.outcome("POST", f"{url}/templates?path={template}", text, kind), (200, ""))
        self.assertEqual(self.daemon.outcome("PUT", url, {**self.daemon.get(url), "templates": TEMPLATES}), (200, ""))
        self.daemon.turn("start", name)
        self.daemon.note_cards()
        self.wait_for_agent(name)

    def check_inside(self, name):
        inside = lambda *words: self.daemon.exec(name, *words).stdout
        self.assertEqual(inside("cat", "/boot/made", "/etc/started"), "create of the imagevirtual-machine blue")
        self.assertEqual(inside("ls", "/sys/class/net").split(), ["lan0", "lo"])
        self.assertIn("io.test=a, b", inside("strings", "/sys/firmware/dmi/tables/DMI"))
        ports = inside("sh", "-c", "cat /sys/class/virtio-ports/*/name").split()
        self.assertEqual(sorted(ports), ["com.canonical.lxd", "com.redhat.spice.0", "org.linuxcontainers.incus", "org.linuxcontainers.lxd", "org.qemu.guest_agent.0", "troupe.agent.0"])
        self.assertEqual(inside("ls", "/sys/block").count("sr"), 3)  # the config drive and the two agent CDs
        pid = self.daemon.get(f"/1.0/instances/{name}/state")["pid"]
        threads = [task for task in pathlib.Path(f"/proc/{pid}/task").iterdir() if re.search("/(TCG|KVM)", (task / "comm").read_text())]
        self.assertTrue(threads)
        for thread in threads:  # emulated ones may share a thread
            self.assertEqual(len(os.sched_getaffinity(int(thread.name))), 1 if os.cpu_count() > 1 else os.cpu_count())

    def check_guest_api(self, name):
        self.daemon.lxc("file", "push", "--mode=0755", BIN / "unix_talk", f"{name}/run/talk")
        self.assertEqual(self.guest(name, "GET", "/1.0/config/user.color"), (200, "blue"))
        self.assertEqual(json.loads(self.guest(name, "GET", "/1.0")[1])["instance_type"], "virtual-machine")
        self.assertIn("lan0", self.guest(name, "GET", "/1.0/devices")[1])
        self.assertEqual(self.guest(name, "GET", "/1.0/config/volatile.uuid")[0], 403)
        listed = self.daemon.exec(name, "ls", "-l", "/dev/lxd/sock").stdout
        self.assertTrue(listed.startswith("srw-------"), listed)
        self.assertEqual(self.guest(name, "PATCH", "/1.0", '{"state": "Ready"}')[0], 200)
        self.assertEqual(self.daemon.status(name), "Ready")
        # Events come as they happen, also through a daemon that began anew.
        self.daemon.stop()
        self.daemon.start()
        self.wait_for_agent(name)
        eventually(lambda: self.daemon.exec(name, "test", "-S", "/dev/lxd/sock", check=False).returncode == 0, "the guest API again")
        self.daemon.exec(name, "sh", "-c", "printf 'GET /1.0/events HTTP/1.1\\r\\nHost: x\\r\\n\\r\\n' | /run/talk /dev/lxd/sock >/run/heard 2>&1 &")
        heard = lambda: self.daemon.exec(name, "cat", "/run/heard").stdout
        eventually(lambda: "200" in heard(), "the beginning of the events")
        self.daemon.lxc("config", "set", name, "user.color=red")
        eventually(lambda: '"value":"red"' in heard(), "the event")

    def check_archive(self, file, names):
        with tarfile.open(file) as tar:
            self.assertEqual([n for n in tar.getnames() if "templates/" not in n and "boot/" not in n], names)
        self.assertLess(file.stat().st_size, 100 << 20, "holes of a disk of ten gigabytes are not in it")

    def digest(self, path):
        """Of what the disk says, not of how it lies."""
        sum = hashlib.sha256()
        with open(path, "rb") as disk:
            at, end = 0, disk.seek(0, os.SEEK_END)
            while at < end:
                try:
                    data = disk.seek(at, os.SEEK_DATA)
                except OSError:
                    break
                at = disk.seek(data, os.SEEK_HOLE)
                disk.seek(data)
                for block in range(data, at, 4096):
                    bytes_ = disk.read(min(4096, at - block))
                    if any(bytes_):
                        sum.update(block.to_bytes(8, "big") + bytes_)
        return sum.hexdigest(), end

    def test_a_machine_goes_everywhere_a_container_goes(self):
        name = self.forget(self.daemon.name("vm"))
        self.make(name)
        self.check_inside(name)
        self.check_guest_api(name)
        self.write(name, "then")
        self.daemon.lxc("snapshot", name, "one")
        self.write(name, "now")
        plain, streams = self.daemon.home / "plain.tar.gz", self.daemon.home / "streams.tar"
        refused = self.daemon.outcome("POST", "/1.0/images", {"source": {"type": "instance", "name": name}})
        self.assertIn("must be stopped", refused[1])
        before = self.kept_files()
        self.daemon.lxc("export", name, streams, "--optimized-storage", "--compression", "none")  # it runs meanwhile
        self.daemon.turn("stop", name, force=True)
        self.daemon.lxc("export", name, plain, "--compression", "gzip-1")
        self.assertEqual(self.kept_files(), before)
        tree = lambda at: [at, f"{at}/metadata.yaml", f"{at}/templates", f"{at}/boot", f"{at}/qemu.nvram", f"{at}.img"]
        whole, one = "backup/virtual-machine", "backup/virtual-machine-snapshots/one"
        self.check_archive(plain, ["backup/index.yaml", f"{whole}/backup.yaml", *tree(one), *tree(whole)])
        self.check_archive(streams, ["backup/index.yaml", "backup/optimized_header.yaml", f"{one}.bin", f"{whole}.bin"])
        known = self.digest(self.disk(name))

        self.daemon.lxc("publish", name, "--alias", "ours", "os=ours")
        self.daemon.lxc("publish", f"{name}/one", "--alias", "older")
        self.assertEqual(self.kept_files(), before)
        image = self.daemon.get("/1.0/images/" + self.daemon.get("/1.0/images/aliases/ours")["target"])
        self.assertEqual((image["type"], image["properties"]["os"]), ("virtual-machine", "ours"))
        self.assertLess(image["size"], 100 << 20)
        old = self.daemon.get(f"/1.0/instances/{name}")
        self.daemon.lxc("delete", name)

        self.daemon.lxc("import", plain)
        new = self.daemon.get(f"/1.0/instances/{name}")
        for field in ("type", "profiles", "devices", "created_at", "architecture"):
            self.assertEqual(new[field], old[field], field)
        self.assertEqual(self.digest(self.disk(name)), known)
        self.assertLess(self.disk(name).stat().st_blocks * 512, 300 << 20)
        self.assertEqual(self.word(self.disk(name)), "now")
        self.daemon.lxc("restore", name, "one")
        self.assertEqual(self.word(self.disk(name)), "then")

        other = self.forget(self.daemon.name("streams"))
        self.daemon.lxc("import", streams, other)
        self.assertEqual(self.word(self.disk(other)), "now")
        self.assertLess(self.disk(other).stat().st_blocks * 512, 300 << 20)
        self.assertIn("C", run("lsattr", self.disk(other)).stdout.split()[0], "written in place, as every disk")
        self.daemon.lxc("restore", other, "one")
        self.assertEqual(self.word(self.disk(other)), "then")

        self.daemon.lxc("storage", "create", "other", "dir")
        elsewhere = self.forget(self.daemon.name("elsewhere"))
        self.daemon.lxc("import", plain, elsewhere, "-s", "other")
        disk = self.daemon.dir / f"storage-pools/other/virtual-machines/{elsewhere}/root.img"
        self.assertEqual(self.digest(disk), known)
        self.daemon.lxc("restore", elsewhere, "one")
        self.assertEqual(self.word(disk), "then")
        self.daemon.lxc("delete", elsewhere)

        copy, older = self.forget(self.daemon.name("published")), self.forget(self.daemon.name("older"))
        self.daemon.lxc("init", "older", older, "--vm")
        self.assertEqual(self.word(self.disk(older)), "then")
        self.daemon.lxc("launch", "ours", copy, "--vm", "-c", "security.secureboot=false", "-c", "limits.memory=384MiB", "-c", "security.devlxd=false")
        self.daemon.note_cards()
        self.wait_for_agent(copy)
        self.assertEqual(self.daemon.exec(copy, "cat", "/boot/word").stdout.strip(), "now")
        self.assertEqual(self.daemon.exec(copy, "cat", "/boot/made").stdout, "create of the image", "its templates came along")
        self.assertNotEqual(self.daemon.exec(copy, "test", "-e", "/dev/lxd/sock", check=False).returncode, 0)
        self.daemon.lxc("config", "set", copy, "security.devlxd=true")
        eventually(lambda: self.daemon.exec(copy, "test", "-S", "/dev/lxd/sock", check=False).returncode == 0, "the guest API")
        self.daemon.lxc("config", "set", copy, "security.agent.metrics=false")
        self.assertEqual(self.daemon.get(f"/1.0/instances/{copy}/state")["processes"], -1)
        self.check_qemu_agent(copy)

    def check_qemu_agent(self, name):
        """Without our agent, QEMU's own does its part. What it does inside is written to the serial port, or to the disk."""
        folder = self.daemon.home / "ga"
        folder.mkdir()
        for file in {"/usr/sbin/qemu-ga", *re.findall(r"(/\S+) \(", run("ldd", "/usr/sbin/qemu-ga").stdout)}:
            shutil.copy(file, folder)
        for file, text in {"hook": "echo hook $1 $(date +%Y) >/dev/ttyS0", "shutdown": "echo $* >/boot/word; sync; poweroff", "begin": BEGIN}.items():
            (folder / file).write_text(f"#!/bin/sh\n{text}\n")
            (folder / file).chmod(0o755)
        self.daemon.lxc("file", "push", "-r", folder, f"{name}/run/")
        # Our agent may be gone before it has told that this was begun.
        self.daemon.exec(name, "sh", "-c", "setsid /run/ga/begin </dev/null >/dev/null 2>&1 &", check=False)
        state = lambda: self.daemon.get(f"/1.0/instances/{name}/state")
        eventually(lambda: self.daemon.exec(name, "true", check=False).returncode != 0, "the end of our agent")
        self.daemon.lxc("config", "unset", name, "security.agent.metrics")
        eventually(lambda: "lo" in state()["network"], "a report of QEMU's agent")
        self.assertIn(self.daemon.address(name), self.daemon.lxc_out("list", "-c", "4", "-f", "csv", name))
        self.assertGreater(state()["memory"]["usage"], 0)
        self.daemon.lxc("pause", name)
        self.daemon.turn("start", name)
        self.daemon.lxc("snapshot", name, "held")
        said = lambda: self.daemon.lxc_out("console", "--show-log", name)
        year = time.strftime("%Y")
        eventually(lambda: f"hook thaw {year}" in said(), "writes that were held, and a clock that was set")
        self.assertIn(f"hook freeze {year}", said())
        self.daemon.turn("stop", name)
        self.assertEqual(self.word(self.disk(name)).split()[:2], ["-h", "-P"])


class Archives(Machine):
    """What needs no machine that runs."""

    def machine_backup(self, name, *entries, beside=(), **changes):
        index = description(name, type="virtual-machine", **changes)
        whole = {"name": name, "backend": "dir", "pool": "default", "type": "virtual-machine", "optimized": False, "config": index}
        return archive([("backup/index.yaml", json.dumps(whole).encode()), *beside, ("backup/virtual-machine", None), *entries])

    def test_hostile_backups_are_refused(self):
        name = self.daemon.name("crafted")
        secret = self.daemon.dir / "secret"
        secret.write_text("untouched")
        self.addCleanup(secret.unlink)
        disk = ("backup/virtual-machine.img", b"d" * 4096)
        of = lambda *entries, **more: self.machine_backup(name, *entries, **more)
        other = json.dumps(description(name, type="virtual-machine", config={"raw.qemu": "-S"})).encode()
        cases = {
            "no disk": of(),
            "a disk that is a link": of(link("backup/virtual-machine.img", str(secret))),
            "a disk that is a hard link": of(link("backup/virtual-machine.img", str(secret), tarfile.LNKTYPE)),
            "a disk that is a device": of(link("backup/virtual-machine.img", "", tarfile.BLKTYPE)),
            "two disks": of(disk, disk),
            "a disk without end": of(hollow("backup/virtual-machine.img", 1 << 50)),
            "a disk of nobody": of(disk, ("backup/virtual-machine-snapshots/one.img", b"x")),
            "a tree of nobody": of(disk, ("backup/virtual-machine-snapshots/one/metadata.yaml", b"x")),
            "a container beside": of(disk, ("backup/container/rootfs/x", b"x")),
            "metadata that is a link": of(disk, link("backup/virtual-machine/metadata.yaml", str(secret))),
            "templates that are a link": of(disk, link("backup/virtual-machine/templates", str(self.daemon.dir))),
            "too many variables": of(disk, ("backup/virtual-machine/qemu.nvram", bytes(5 << 20))),
            "another description": of(disk, beside=[("backup/virtual-machine/backup.yaml", other)]),
            "two types": of(disk).replace(b'"type": "virtual-machine", "profiles"', b'"type": "container",       "profiles"'),
            "a container's key": of(disk, config={"security.privileged": "true"}),
            "a disk larger than it may be": of(disk, devices={"root": {"type": "disk", "path": "/", "pool": "default", "size": "1KiB"}}),
        }
        before, instances = self.kept_files(), self.daemon.get("/1.0/instances")
        for what, data in cases.items():
            with self.subTest(what):
                status, problem = self.daemon.outcome("POST", "/1.0/instances", data, HEADERS)
                self.assertEqual(status // 100, 4, (what, problem))
                eventually(lambda: self.kept_files() == before, f"{what}: nothing left behind: {self.kept_files()} {before}", 10)
                self.assertEqual((self.daemon.get("/1.0/instances"), secret.read_text()), (instances, "untouched"), what)
        self.forget(name)
        good = of(disk, link("backup/virtual-machine/qemu.nvram", "OVMF_VARS.fd"), ("backup/virtual-machine/agent.key", b"of LXD"))
        self.assertEqual(self.daemon.outcome("POST", "/1.0/instances", good, HEADERS), (200, ""), "the one that is well")
        self.assertEqual(sorted(each.name for each in self.disk(name).parent.iterdir()), ["root.img"])
        with open(self.disk(name), "rb") as made:
            self.assertEqual((made.read(4097), made.seek(0, os.SEEK_END)), (b"d" * 4096 + b"\0", 10 << 30), "as large as a new one")

    def test_a_disk_that_speaks_of_other_files_shows_none(self):
        name, copy, declared = (self.forget(self.daemon.name(each)) for each in ("backed", "copy", "declared"))
        path = self.daemon.home / "backed.qcow2"
        secret = self.daemon.home / "secret"
        secret.write_bytes(b"secret" * 1000)
        run("qemu-img", "create", "-f", "qcow2", "-b", secret, "-F", "raw", path)
        said = path.read_bytes()
        of = self.machine_backup(name, ("backup/virtual-machine.img", said))
        self.assertEqual(self.daemon.outcome("POST", "/1.0/instances", of, HEADERS), (200, ""))
        self.daemon.lxc("publish", name, "--alias", "backed")
        self.daemon.lxc("init", "backed", copy, "--vm")
        self.daemon.troupe("image", "import", path, "--format", "raw", "--alias", "declared")
        self.daemon.lxc("init", "declared", declared, "--vm")
        for each in (name, copy, declared):
            with open(self.disk(each), "rb") as disk:
                content = disk.read(1 << 20)
            self.assertEqual(content, said.ljust(1 << 20, b"\0"), "raw, whatever it says of itself")
        metadata = self.daemon.home / "metadata.tar"
        metadata.write_bytes(archive([("metadata.yaml", b"architecture: x86_64\ncreation_date: 1\n")]))
        before = (self.kept_files(), self.daemon.get("/1.0/images"))
        refused = self.daemon.lxc("image", "import", metadata, path, check=False)
        self.assertIn("has a backing file", refused.stderr)
        extent = self.daemon.home / "extent.vmdk"
        extent.write_text(f'# Disk DescriptorFile\nversion=1\nCID=1\nparentCID=ffffffff\ncreateType="monolithicFlat"\nRW 8 FLAT "{secret}" 0\n')
        for disk, *more in ((extent,), (path,), (path, "--format", "vmdk"), (path, "--format", "nbd")):
            self.assertNotEqual(self.daemon.troupe("image", "import", disk, *more, check=False).returncode, 0, (disk, more))
        self.assertEqual((self.kept_files(), self.daemon.get("/1.0/images")), before)

    def test_disks_of_others_become_images(self):
        raw = self.daemon.home / "disk.raw"
        word = self.daemon.home / "word"
        word.write_text("kept")
        run("mkfs.vfat", "-C", raw, 20000)
        run("mcopy", "-i", raw, word, "::/word")
        before = self.kept_files()
        for end, format in (("raw", "raw"), ("vmdk", "vmdk"), ("vdi", "vdi"), ("vhd", "vpc")):
            with self.subTest(format):
                disk = self.daemon.home / f"from-{end}.{end}"
                run("qemu-img", "convert", "-f", "raw", "-O", format, raw, disk)
                self.daemon.troupe("image", "import", disk)
                name = self.forget(self.daemon.name(end))
                self.daemon.lxc("init", f"from-{end}", name, "--vm")
                self.assertEqual(self.word(self.disk(name)), "kept")
                self.daemon.lxc("delete", name)
        self.assertEqual(self.kept_files(), before)
        image = self.daemon.get("/1.0/images/" + self.daemon.get("/1.0/images/aliases/from-vdi")["target"])
        self.assertEqual((image["type"], image["properties"]["description"]), ("virtual-machine", "from-vdi"))

    def test_a_machine_boots_as_it_did_before_there_was_uefi(self):
        name = self.forget(self.daemon.name("bios"))
        self.daemon.lxc("init", "--empty", "--vm", name, "-c", "security.csm=true")
        with open(self.disk(name), "r+b") as disk:
            disk.write(SECTOR)
        said = self.daemon.lxc("start", name, check=False)
        self.assertIn("needs security.secureboot=false", said.stderr)
        for keys in (["security.secureboot=false"], ["security.csm=", "security.secureboot=", "boot.mode=bios"]):
            self.daemon.lxc("config", "set", name, *keys)
            self.daemon.turn("start", name)
            eventually(lambda: HELLO.decode().strip() in self.daemon.lxc_out("console", "--show-log", name), "a word of the boot sector", BOOT_SECONDS)
            self.daemon.turn("stop", name, force=True)
        for key in ("boot.debug_edk2=true", "raw.qemu.conf=[x]", "boot.mode=else", "limits.cpu.pin_strategy=some"):
            self.assertNotEqual(self.daemon.lxc("config", "set", name, key, check=False).returncode, 0, key)


if __name__ == "__main__":
    unittest.main(verbosity=2)
