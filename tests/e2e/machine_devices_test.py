"""Devices of virtual machines: custom volumes as disks, cold and hot; folders; cards, a TPM, processors; a machine that boots from a CD."""
import hashlib
import os
import pathlib
import signal
import socket
import subprocess
import time
import unittest

from machine_e2e import BOOT_SECONDS, MachineTest
from troupe_e2e import eventually, run

MIB = 1 << 20


class Devices(MachineTest):
    options = None

    @classmethod
    def furnish(cls):
        super().furnish()
        cls.vm = cls.daemon.name("vm")
        cls.daemon.lxc("init", "busybox-vm", cls.vm, "--vm", "-c", "limits.memory=384MiB", "-c", "boot.profile=micro")  # which boots in a third

    def path(self, name):
        return f"/1.0/storage-pools/default/volumes/custom/{name}"

    def attach(self, volume, *to, check=True):
        return self.daemon.lxc("storage", "volume", "attach", "default", volume, *to, check=check)

    def inside(self, *command, name=None, **more):
        return self.daemon.exec(name or self.vm, *command, **more).stdout

    def sizes(self):
        """Of the disks inside, by their serial numbers, in bytes. Linux asks CDs for no such number."""
        return dict(line.split() for line in self.inside("sh", "-c", """
for disk in /sys/block/sd*; do
  echo "$(tail -c +5 $disk/device/vpd_pg80) $(($(cat $disk/size) * 512)):${disk##*/}"
done""").splitlines())

    def disk(self, name):
        """Its name in the machine's /dev, once it is there."""
        return eventually(lambda: self.sizes().get(f"lxd_{name}"), f"{name} inside").split(":")[1]

    def import_iso(self, name, content, **headers):
        return self.daemon.outcome("POST", "/1.0/storage-pools/default/volumes/custom", content,
                                   {"Content-Type": "application/octet-stream", "X-LXD-type": "iso", "X-LXD-name": name, **headers})

    def test_a_block_volume(self):
        self.daemon.lxc("storage", "volume", "create", "default", "cold", "--type=block", "size=64MiB")
        self.daemon.lxc("storage", "volume", "create", "default", "hot", "--type=block")
        shown = self.daemon.get(self.path("hot"))
        self.assertEqual((shown["content_type"], shown["config"]), ("block", {}))
        self.attach("cold", self.vm)
        self.running()
        self.assertEqual(self.sizes()["lxd_cold"].split(":")[0], str(64 * MIB))
        second = lambda: self.daemon.lxc("config", "device", "add", self.vm, "second", "disk", "pool=default", "source=hot")
        second()
        self.assertEqual(self.disk("second")[:2], "sd")
        self.assertEqual(self.sizes()["lxd_second"].split(":")[0], str(10240 * MIB))

        cold = "/dev/" + self.disk("cold")
        write = lambda word: self.inside("sh", "-c", f"echo {word} >{cold}; sync")
        read = lambda: self.inside("head", "-n", "1", cold).strip()
        write("first")
        self.daemon.lxc("storage", "volume", "snapshot", "default", "cold", "one")
        for names in (("cold", "renamed"), ("renamed", "cold")):
            self.daemon.lxc("storage", "volume", "rename", "default", *names)
        self.assertEqual(("/dev/" + self.disk("cold"), read()), (cold, "first"))
        write("second")
        self.daemon.lxc("storage", "volume", "set", "default", "cold", "size", "96MiB")  # live
        eventually(lambda: self.sizes()["lxd_cold"].startswith(str(96 * MIB)), "its growth inside")
        self.assertIn("cannot shrink", self.daemon.lxc("storage", "volume", "set", "default", "cold", "size", "1MiB", check=False).stderr)
        self.assertIn("in use", self.daemon.lxc("storage", "volume", "restore", "default", "cold", "one", check=False).stderr)
        self.daemon.lxc("config", "device", "override", self.vm, "root", "size=11GiB")  # the machine's own disk, live
        eventually(lambda: self.sizes()["lxd_root"].startswith(str(11 << 30)), "the growth of its root disk")

        other = self.daemon.name("other")
        self.daemon.lxc("init", "--empty", "--vm", other, "-c", "security.secureboot=false")
        self.attach("cold", other)
        self.assertIn("another virtual machine uses the disk", self.daemon.lxc("start", other, check=False).stderr)
        self.daemon.lxc("storage", "volume", "copy", "default/cold/one", "default/copied")
        self.daemon.lxc("storage", "volume", "detach", "default", "cold", self.vm)
        eventually(lambda: "lxd_cold" not in self.sizes(), "its end inside")
        self.daemon.lxc("storage", "volume", "restore", "default", "cold", "one")
        self.attach("cold", self.vm)
        cold = "/dev/" + self.disk("cold")
        self.assertEqual((read(), self.sizes()["lxd_cold"].split(":")[0]), ("first", str(96 * MIB)))
        self.attach("copied", self.vm)
        self.assertEqual(self.inside("head", "-n", "1", "/dev/" + self.disk("copied")).strip(), "first")

        self.daemon.lxc("storage", "volume", "set", "default", "hot", "security.shared", "true")
        self.daemon.lxc("storage", "volume", "detach", "default", "hot", self.vm, "second")
        second()
        self.daemon.lxc("storage", "volume", "detach", "default", "cold", other)
        self.attach("hot", other)
        self.daemon.turn("start", other)
        self.daemon.delete(other)

    @staticmethod
    def answers(address):
        return run("busybox", "ping", "-c", "1", "-W", "2", address, check=False).returncode == 0

    def running(self):
        if self.daemon.status(self.vm) != "Running":
            self.daemon.turn("start", self.vm)
        self.wait_for_agent(self.vm)

    def servers(self):
        """Processes that serve folders to our machines."""
        return [pid for pid in os.listdir("/proc") if pid.isdigit() and self.is_server(pid, self.vm)]

    @staticmethod
    def is_server(pid, vm):
        try:
            with open(f"/proc/{pid}/comm") as comm, open(f"/proc/{pid}/cgroup") as group:
                return comm.read().strip() == "virtiofsd" and vm in group.read()
        except OSError:
            return False

    def test_folders(self):
        """Of the host and of a pool; seen on both sides, whoever began and whatever happened to the daemon."""
        here = self.daemon.home / "folder"
        (here / "deep").mkdir(parents=True)
        (here / "word").write_text("from the host")
        (self.daemon.home / "secret").write_text("x")
        (here / "link").symlink_to(self.daemon.home / "secret")
        self.daemon.lxc("storage", "volume", "create", "default", "data")
        if self.daemon.status(self.vm) == "Running":
            self.daemon.turn("stop", self.vm, force=True)
        self.daemon.lxc("config", "device", "add", self.vm, "host", "disk", f"source={here}", "path=/mnt/the host", "shift=true")
        self.running()
        read = lambda path: self.inside("cat", path)
        eventually(lambda: self.daemon.exec(self.vm, "test", "-e", "/mnt/the host/word", check=False).returncode == 0, "the folder inside")
        self.assertEqual(read("/mnt/the host/word"), "from the host")
        self.assertNotEqual(self.daemon.exec(self.vm, "cat", "/mnt/the host/link", check=False).returncode, 0)
        self.inside("sh", "-c", "cd '/mnt/the host'; echo inside >deep/answer; chown 1000:1001 deep/answer; chmod 640 deep/answer")
        answer = here / "deep/answer"
        self.assertEqual((answer.read_text(), answer.stat().st_uid, answer.stat().st_gid, answer.stat().st_mode & 0o777), ("inside\n", 1000, 1001, 0o640))

        self.attach("data", self.vm, "files", "/data")  # while it runs
        self.inside("sh", "-c", "echo kept >/data/word; chown 5:6 /data/word")
        container = self.daemon.launch("beside")
        self.attach("data", container, "files", "/data")
        self.assertEqual(self.inside("sh", "-c", "cat /data/word; stat -c %u:%g /data/word", name=container), "kept\n5:6\n")
        self.daemon.delete(container)
        self.daemon.lxc("config", "device", "add", self.vm, "fixed", "disk", f"source={here}", "path=/fixed", "readonly=true")
        self.assertEqual(read("/fixed/word"), "from the host")
        self.assertIn("Read-only", self.daemon.exec(self.vm, "touch", "/fixed/x", check=False).stderr)
        self.assertEqual(len(self.servers()), 3)
        for pid in self.servers():  # none has any right over the host
            with open(f"/proc/{pid}/status") as status, open(f"/proc/{pid}/uid_map") as users:
                self.assertNotIn("Uid:\t0", status.read())
                self.assertNotEqual(users.read().split()[1], "0")

        self.daemon.stop(signal.SIGKILL)
        self.daemon.start()
        self.wait_for_agent(self.vm)
        self.assertEqual(read("/data/word"), "kept\n")
        with_somebody = "cd /data; sleep 600 >/dev/null 2>&1 & echo $!"
        pid = self.inside("sh", "-c", with_somebody).strip()
        refused = self.daemon.lxc("config", "device", "remove", self.vm, "files", check=False)
        self.assertIn("is in use inside the VM", refused.stderr)
        self.inside("kill", pid)
        eventually(lambda: self.daemon.lxc("config", "device", "remove", self.vm, "files", check=False).returncode == 0, "the end of /data")
        self.daemon.lxc("config", "device", "remove", self.vm, "fixed")
        self.assertNotIn("virtiofs /data", read("/proc/mounts"))
        eventually(lambda: len(self.servers()) == 1, "the end of who served them")

        self.daemon.exec(self.vm, "reboot", check=False)  # from inside
        eventually(lambda: self.daemon.exec(self.vm, "cat", "/mnt/the host/word", check=False).stdout == "from the host", "the folder again", BOOT_SECONDS)
        self.daemon.turn("stop", self.vm, force=True)
        eventually(lambda: not self.servers(), "the end of all")
        self.daemon.lxc("config", "device", "set", self.vm, "host", f"source={here}/word")
        self.assertIn("is not a directory", self.daemon.lxc("start", self.vm, check=False).stderr)
        self.daemon.lxc("config", "device", "set", self.vm, "host", "source=/none", "required=false")
        self.daemon.turn("start", self.vm)
        self.daemon.turn("stop", self.vm, force=True)
        self.daemon.lxc("config", "device", "remove", self.vm, "host")

    def test_disks_are_bounded(self):
        """By what they do: each of these would take a fraction of its least time without the limit."""
        self.daemon.lxc("storage", "volume", "create", "default", "slow", "--type=block", "size=32MiB")
        self.running()
        device = lambda *words: self.daemon.lxc("config", "device", *words)
        device("add", self.vm, "slow", "disk", "pool=default", "source=slow", "io.bus=nvme", "limits.read=4MB", "limits.write=20iops")
        disk = "/dev/" + eventually(lambda: self.inside("sh", "-c", "cd /sys/block; ls -d nvme* 2>/dev/null || :").strip(), "the disk inside")
        self.assertTrue(self.is_direct("slow"))
        took = lambda words: int(self.inside("sh", "-c", f"""
now() {{ read up idle </proc/uptime; echo ${{up%.*}}${{up#*.}}; }}
from=$(now); dd {words} 2>/dev/null; echo $(($(now) - from))""")) / 100
        self.assertGreater(took(f"if={disk} of=/dev/null bs=64k count=192 iflag=direct"), 2)
        self.assertGreater(took(f"if=/dev/zero of={disk} bs=4k count=50 oflag=direct"), 1.5)
        device("set", self.vm, "slow", "limits.read=", "limits.write=", "limits.max=50iops")
        self.assertGreater(took(f"if={disk} of=/dev/null bs=4k count=150 iflag=direct"), 2)
        device("set", self.vm, "slow", "io.cache=writeback", "io.bus=virtio-scsi")
        self.assertEqual(self.disk("slow")[:2], "sd")
        self.assertFalse(self.is_direct("slow"))
        device("remove", self.vm, "slow")

    def is_direct(self, volume):
        """Whether QEMU goes past the host's cache to that volume."""
        process = pathlib.Path("/proc") / str(self.daemon.get(f"/1.0/instances/{self.vm}/state")["pid"])
        flags = [int((process / "fdinfo" / fd.name).read_text().split()[3], 8) for fd in (process / "fd").iterdir() if f"_{volume}/" in os.readlink(fd)]
        self.assertTrue(flags)
        return all(flag & os.O_DIRECT for flag in flags)

    def cards(self):
        return set(self.inside("ls", "/sys/class/net").split())

    def new_card(self, before):
        """That it is up is the second thing that its DHCP client does: the first is to take all addresses away."""
        card = eventually(lambda: self.cards() - before, "the card inside").pop()
        eventually(lambda: ",UP" in self.inside("ip", "link", "show", "dev", card), "the card's beginning")
        return card

    def test_cards_are_bounded_and_filtered(self):
        self.running()
        bridge, host, net = f"vb{os.getpid():x}", f"vl{os.getpid():x}", f"10.{200 + os.getpid() % 50}.78"
        run("ip", "link", "add", bridge, "type", "bridge")
        self.addCleanup(run, "ip", "link", "delete", bridge, check=False)
        run("ip", "addr", "add", f"{net}.1/24", "dev", bridge)
        run("ip", "link", "set", bridge, "up")
        device = lambda verb, *options: self.daemon.lxc("config", "device", verb, self.vm, "lan", *options)
        before = self.cards()
        self.addCleanup(self.daemon.lxc, "config", "device", "remove", self.vm, "lan", check=False)
        device("add", "nic", "nictype=bridged", f"parent={bridge}", f"host_name={host}", "limits.max=4Mbit")
        card = self.new_card(before)
        for address in ("2", "3"):
            self.inside("ip", "addr", "add", f"{net}.{address}/24", "dev", card)

        def reaches(address):
            run("ip", "neigh", "flush", "dev", bridge)  # what the last try has left there would answer instead
            return self.answers(f"{net}.{address}")

        eventually(lambda: reaches(2), "an answer")

        with socket.create_server((f"{net}.1", 0)) as door:
            talk = f"nc {net}.1 {door.getsockname()[1]}"
            for command, sends in ((f"{talk} </dev/null | wc -c", True), (f"head -c {MIB} /dev/zero | {talk}", False)):
                inside = subprocess.Popen(["lxc", "exec", self.vm, "--", "sh", "-c", command], env=self.daemon.env, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE)
                with door.accept()[0] as guest:
                    begun = time.monotonic()
                    if sends:
                        guest.sendall(bytes(MIB))
                        guest.shutdown(socket.SHUT_WR)
                    while guest.recv(MIB):
                        pass
                said = inside.communicate()[0]
                self.assertGreater(time.monotonic() - begun, 1, command)  # 2.1 s at that rate, less what comes at once
                self.assertEqual((inside.returncode, said.strip()), (0, str(MIB).encode() if sends else b""))

        device("set", "limits.max=", f"ipv4.address={net}.2", "security.ipv4_filtering=true")
        self.assertEqual((reaches(2), reaches(3)), (True, False))
        device("set", "ipv4.address=", "security.ipv4_filtering=", "security.mac_filtering=true")
        self.assertTrue(reaches(3))
        self.inside("ip", "link", "set", card, "address", "00:16:3e:11:22:99")
        self.assertFalse(reaches(3))
        device("remove")
        self.assertNotIn(host, run("nft", "list", "ruleset").stdout)

    def test_hardware(self):
        """Processors and cards while it runs."""
        self.running()
        device = lambda verb, name, *options, check=True: self.daemon.lxc("config", "device", verb, self.vm, name, *options, check=check)
        self.daemon.lxc("config", "set", self.vm, "limits.cpu=2")
        if self.inside("cat", "/sys/devices/system/cpu/possible").strip() != "0":  # Linux 6.9 and later take none from an emulator
            eventually(lambda: self.inside("cat", "/sys/devices/system/cpu/online").strip() == "0-1", "the second processor")
        self.assertIn("stop it first", self.daemon.lxc("config", "set", self.vm, "limits.cpu=1", check=False).stderr)

        far, near = f"vf{os.getpid():x}", f"vn{os.getpid():x}"
        run("ip", "link", "add", near, "type", "veth", "peer", "name", far)
        self.addCleanup(run, "ip", "link", "delete", near, check=False)
        for link in (far, near):
            run("ip", "link", "set", link, "up")
        net = f"10.{200 + os.getpid() % 50}.77"
        before = self.cards()
        taps = lambda: [link for link in os.listdir("/sys/class/net") if link.startswith("mvt")]
        had = taps()
        for kind, options, host in (("macvlan", [f"parent={near}"], far), ("p2p", ["host_name=" + (end := f"vp{os.getpid():x}")], end),
                                    ("routed", [f"ipv4.address={net}.2", "host_name=" + end], end)):
            device("add", "card", "nic", f"nictype={kind}", *options)
            name = self.new_card(before)
            self.inside("ip", "addr", "add", f"{net}.2/24", "dev", name)
            if kind == "routed":
                self.inside("ip", "route", "add", "169.254.0.1", "dev", name)  # the host's end
            else:
                run("ip", "addr", "add", f"{net}.1/24", "dev", host)
            eventually(lambda: self.answers(f"{net}.2"), f"an answer over {kind}")
            device("remove", "card")
            eventually(lambda: self.cards() == before, f"the end of the {kind} card")
            run("ip", "addr", "flush", "dev", far)
        self.assertEqual(taps(), had)
        for options, why in ((["nic", "nictype=physical", f"parent={near}"], "is not a PCI device"), (["usb", "vendorid=1234", "required=true"], "no such usb device"),
                             (["gpu", "vendorid=fffe"], "no such gpu device"),
                             (["unix-char", "source=/dev/null"], "device nodes"), (["proxy", "listen=tcp:127.0.0.1:1", "connect=tcp:127.0.0.1:2"], "nat=true")):
            self.assertIn(why, device("add", "other", *options, check=False).stderr)

    def test_an_iso_image(self):
        content = os.urandom(3 * MIB + 100)
        self.assertEqual(self.import_iso("cd", content), (200, ""))
        shown = self.daemon.get(self.path("cd"))
        self.assertEqual((shown["content_type"], shown["config"]["size"]), ("iso", str(3 * MIB + 2048)))
        self.assertNotEqual(self.daemon.lxc("storage", "volume", "set", "default", "cd", "size", "1GiB", check=False).returncode, 0)
        self.running()
        cds = lambda: {name for name in self.inside("ls", "/sys/block").split() if name.startswith("sr")}
        before = cds()
        self.attach("cd", self.vm)
        disk = eventually(lambda: cds() - before, "the CD inside").pop()
        read = self.inside("sh", "-c", f"head -c {len(content)} /dev/{disk} | sha256sum").split()[0]
        self.assertEqual(read, hashlib.sha256(content).hexdigest())
        self.daemon.lxc("storage", "volume", "detach", "default", "cd", self.vm)
        before = sorted(each.name for each in (self.daemon.dir / "storage-pools/default/disks").iterdir())
        for name, content, headers, code in (("cd", b"x", {}, 409), ("none", b"", {}, 400), ("a/b", b"x", {}, 400), ("none", b"x", {"X-LXD-type": "tar"}, 400)):
            self.assertEqual(self.import_iso(name, content, **headers)[0], code, (name, headers))
        self.assertEqual(sorted(each.name for each in (self.daemon.dir / "storage-pools/default/disks").iterdir()), before)

    def test_what_cannot_be_is_refused(self):
        for name, kind in (("block", "block"), ("files", "filesystem")):
            self.daemon.lxc("storage", "volume", "create", "default", name, f"--type={kind}")
        container = self.daemon.name("container")
        self.daemon.lxc("init", "busybox", container)
        self.assertIn("for virtual machines", self.attach("block", container, "/data", check=False).stderr)
        self.assertIn('has no "path"', self.attach("block", self.vm, "/data", check=False).stderr)
        self.assertIn('"path" is required', self.attach("files", self.vm, check=False).stderr)
        create = lambda **body: self.daemon.outcome("POST", "/1.0/storage-pools/default/volumes/custom", body)[0]
        for body in ({"content_type": "tape"}, {"content_type": "block", "config": {"size": "0"}}, {"config": {"security.shared": "true"}},
                     {"content_type": "block", "config": {"block.filesystem": "ext4"}}, {"content_type": "iso"}):
            self.assertEqual(create(name="x", **body), 400, body)

    def test_an_empty_machine_boots_from_a_cd(self):
        """Made of the image's own loaders and kernel, with secure boot on and a TPM."""
        image = next((self.daemon.dir / "storage-pools/default/images").glob("*/root.img"))
        tree, start = self.daemon.home / "cd", self.daemon.home / "cd/start.img"
        tree.mkdir()
        run("mcopy", "-s", "-i", image, "::/vmlinuz", "::/initrd", "::/EFI", tree)
        run("mkfs.vfat", "-C", start, "8192")
        run("mcopy", "-s", "-i", start, tree / "EFI", "::/")
        run("xorriso", "-as", "mkisofs", "-quiet", "-R", "-e", "start.img", "-no-emul-boot", "-o", self.daemon.home / "boot.iso", tree)
        self.assertEqual(self.import_iso("installer", (self.daemon.home / "boot.iso").read_bytes()), (200, ""))
        name = self.daemon.name("fresh")
        self.daemon.lxc("init", "--empty", "--vm", name, "-c", "limits.memory=384MiB")
        device = lambda verb, *options, check=True: self.daemon.lxc("config", "device", verb, name, *options, check=check)
        device("add", "cd", "disk", "pool=default", "source=installer", "boot.priority=10")
        device("add", "tpm", "tpm")
        self.assertIn("one TPM", device("add", "tpm2", "tpm", check=False).stderr)
        self.daemon.turn("start", name)
        self.wait_for_agent(name)
        self.assertEqual(self.inside("cat", "/sys/class/tpm/tpm0/tpm_version_major", name=name).strip(), "2")
        self.assertTrue(list((self.daemon.dir / f"storage-pools/default/virtual-machines/{name}/tpm.tpm/state").iterdir()))
        self.assertIn("stop it first", device("remove", "tpm", check=False).stderr)
        self.assertEqual(self.inside("cat", "/sys/block/sda/size", name=name).strip(), str((10 << 30) // 512))
        self.daemon.delete(name)


if __name__ == "__main__":
    unittest.main(verbosity=2)
