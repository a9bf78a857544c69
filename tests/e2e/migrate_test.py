"""troupe-migrate with trees, LXC containers, disks and OVAs. migrate_vm_test.py has a running Debian."""

import contextlib
import ctypes
import hashlib
import mmap
import os
import pathlib
import random
import shutil
import socket
import stat
import struct
import tarfile
import threading
import time
import unittest

from identities import free_port
from troupe_e2e import BIN, DaemonTest, eventually, run
from volume_tree import describe, differences, root_of, tree_of

MIB = 1 << 20
OVF = """<?xml version="1.0" encoding="{encoding}"?>
<Envelope xmlns="http://schemas.dmtf.org/ovf/envelope/1" xmlns:ovf="http://schemas.dmtf.org/ovf/envelope/1" xmlns:rasd="urn:rasd" xmlns:vmw="urn:vmw">
 <References><File ovf:href="disk 1.vmdk" ovf:id="file1"/></References>
 <DiskSection><Disk ovf:diskId="vmdisk1" ovf:fileRef="file1" ovf:capacity="8" ovf:capacityAllocationUnits="byte * 2^20"/>
  <Disk ovf:diskId="vmdisk2" ovf:capacity="2" ovf:capacityAllocationUnits="byte * 2^20"/></DiskSection>
 <VirtualSystem ovf:id="vm"><VirtualHardwareSection>
  <Item><rasd:ResourceType>3</rasd:ResourceType><rasd:VirtualQuantity>2</rasd:VirtualQuantity></Item>
  <Item><rasd:AllocationUnits>byte * 2^20</rasd:AllocationUnits><rasd:ResourceType>4</rasd:ResourceType><rasd:VirtualQuantity>768</rasd:VirtualQuantity></Item>
  <Item><rasd:Address>00:50:56:AA:00:{mac:02X}</rasd:Address><rasd:ResourceType>10</rasd:ResourceType></Item>
  <Item><rasd:HostResource>ovf:/disk/vmdisk1</rasd:HostResource><rasd:ResourceType>17</rasd:ResourceType></Item>
  <Item><rasd:HostResource>ovf:/disk/vmdisk2</rasd:HostResource><rasd:ResourceType>17</rasd:ResourceType></Item>
  <vmw:Config ovf:required="false" vmw:key="firmware" vmw:value="efi"/>
 </VirtualHardwareSection></VirtualSystem>
</Envelope>
"""


def write_ova(path, raw, mac=1, encoding="UTF-8", damage=False):
    """As VMware's tools write it: the descriptor, a manifest, and a stream-optimized VMDK."""
    files = path.with_suffix(".files")
    files.mkdir()
    run("qemu-img", "convert", "-f", "raw", "-O", "vmdk", "-o", "subformat=streamOptimized", raw, files / "disk 1.vmdk", timeout=600)
    (files / "vm.ovf").write_text(OVF.format(encoding=encoding, mac=mac), encoding=encoding, newline="\r\n")
    (files / "vm.mf").write_text("".join(f"SHA256({name})= {hashlib.sha256((files / name).read_bytes() + b'x' * damage).hexdigest()}\n"
                                         for name in ("vm.ovf", "disk 1.vmdk")))
    with tarfile.open(path, "w", format=tarfile.USTAR_FORMAT) as tar:
        for name in ("vm.ovf", "vm.mf", "disk 1.vmdk"):
            tar.add(files / name, name)
    return files


def acl(user):
    return struct.pack("<I", 2) + b"".join(struct.pack("<HHI", tag, 6, number) for tag, number in ((1, 2**32 - 1), (2, user), (4, 2**32 - 1), (16, 2**32 - 1), (32, 2**32 - 1)))


def change_randomly(root, chance, steps):
    """Few names, so that entries often replace others of another type."""
    for _ in range(steps):
        everything = sorted(root.rglob("*"))
        files = [each for each in everything if stat.S_ISREG(each.lstat().st_mode)]
        path = chance.choice([root, *(each for each in everything if stat.S_ISDIR(each.lstat().st_mode))]) / chance.choice(["a", "b", "c d", "é\n", os.fsdecode(b"\xff")])
        action = chance.choice("file file directory directory link symlink fifo remove write write owner attribute acl".split())
        if action in ("write", "owner", "attribute", "acl"):
            if not files:
                continue
            path = chance.choice(files)
        elif os.path.lexists(path):
            shutil.rmtree(path) if stat.S_ISDIR(path.lstat().st_mode) else path.unlink()
        files = [each for each in files if os.path.lexists(each)]
        if action in ("file", "write"):
            with open(path, "r+b" if action == "write" else "wb") as file:
                file.seek(chance.choice([0, 0, 300_000, 2 * MIB]))
                file.write(chance.choice([chance.randbytes, bytes])(chance.choice([0, 10, 600_000])))
                if chance.random() < 0.3:
                    file.truncate()
            os.utime(path, (1, 1))  # only the content tells
        elif action == "directory":
            path.mkdir(chance.choice([0o755, 0o1777]))
        elif action == "link" and files:
            os.link(chance.choice(files), path)
        elif action == "symlink":
            path.symlink_to(chance.choice(["/etc", "../..", "a"]))
        elif action == "fifo":
            os.mkfifo(path)
        elif action == "owner":
            os.chown(path, chance.randrange(2000), 5)
            path.chmod(chance.choice([0o4755, 0o600]))
        elif action == "attribute":
            os.removexattr(path, "user.x") if "user.x" in os.listxattr(path) else os.setxattr(path, "user.x", chance.randbytes(5))
        elif action == "acl":
            os.setxattr(path, "system.posix_acl_access", acl(chance.randrange(2000)))


class CuttingProxy:
    """Forwards to a port, and cuts each connection after `limit` bytes of its client.

    The client is cut off only when the server has closed its end. A reset would discard the megabytes that a busy server has not read yet."""

    def __init__(self, port, limit):
        self.listener, self.port, self.limit, self.carried, self.cuts = socket.create_server(("127.0.0.1", 0)), port, limit, 0, 0
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                client, server = self.listener.accept()[0], socket.create_connection(("127.0.0.1", self.port))
                threading.Thread(target=self.serve, args=(client, server), daemon=True).start()

    def serve(self, client, server):
        with client, server:
            requests = threading.Thread(target=self.forward_requests, args=(client, server), daemon=True)
            requests.start()
            with contextlib.suppress(OSError):
                while data := server.recv(65536):
                    client.sendall(data)
            with contextlib.suppress(OSError):
                client.shutdown(socket.SHUT_RDWR)
            requests.join()

    def forward_requests(self, client, server):
        total = 0
        with contextlib.suppress(OSError):
            while total < self.limit and (data := client.recv(65536)):
                server.sendall(data)
                total += len(data)
                self.carried += len(data)
        self.cuts += total >= self.limit
        with contextlib.suppress(OSError):
            server.shutdown(socket.SHUT_WR)


class Migrate(DaemonTest):
    def setUp(self):
        super().setUp()
        self.name = self.daemon.name(self._testMethodName.replace("_", "-")[5:30].strip("-"))
        self.work = self.daemon.home / self.name
        self.work.mkdir()
        self.addCleanup(self.daemon.delete, self.name, check=False)

    def migrate(self, source, *options, name=None, **more):
        return run(BIN / "troupe-migrate", source, name or self.name, *options, env=self.daemon.env, **more)

    def refusal(self, *args, **more):
        done = self.migrate(*args, check=False, **more)
        self.assertNotEqual(done.returncode, 0)
        return done.stderr

    def instance(self):
        return self.daemon.get(f"/1.0/instances/{self.name}")

    def assert_disk(self, wanted, name=None):
        stored = self.daemon.dir / "storage-pools/default/virtual-machines" / (name or self.name) / "root.img"
        self.assertEqual(hashlib.sha256(stored.read_bytes()).hexdigest(), hashlib.sha256(wanted).hexdigest())

    def raw_disk(self, mib=8):
        chance, disk = random.Random(1), self.work / "disk.raw"
        disk.write_bytes(bytes(510) + b"\x55\xaa" + chance.randbytes(mib // 2 * MIB - 512) + bytes(MIB) + chance.randbytes((mib // 2 - 1) * MIB))
        return disk

    def busybox_tree(self, path):
        model = self.daemon.name("model")
        self.daemon.lxc("init", "busybox", model)
        with root_of(self.daemon, model) as root:
            run("cp", "-a", root, path)
        self.daemon.delete(model)

    def test_it_is_static(self):
        self.assertNotIn("INTERP", run("readelf", "--program-headers", BIN / "troupe-migrate").stdout)

    def test_a_changing_tree_is_equal_after_each_run(self):
        chance = random.Random(os.environ.get("TROUPE_SEED", 1))
        (self.work / "many").mkdir()
        for number in range(3000):  # more than one listing holds
            (self.work / f"many/{number:060}").touch()
        (self.work / "changing").mkdir()
        for _ in range(12):
            change_randomly(self.work / "changing", chance, 25)
            self.migrate(self.work, "--until", "copied")
            self.assertEqual(differences(tree_of(self.daemon, self.name), describe(self.work)), [])
        with root_of(self.daemon, self.name) as root:
            times = [{path.relative_to(top): path.lstat().st_mtime_ns for path in [top, *top.rglob("*")]} for top in (root, self.work)]
        self.assertEqual(*times)

    def test_writes_through_a_mapping_are_copied(self):
        (self.work / "db").write_bytes(bytes(8192))
        with open(self.work / "db", "r+b") as file, mmap.mmap(file.fileno(), 0) as pages:
            pages[:3] = b"old"
            eventually(lambda: time.time() > os.fstat(file.fileno()).st_ctime + 2, "an age at which its times are trusted")
            address = ctypes.addressof(ctypes.c_char.from_buffer(pages))
            self.migrate(self.work, "--before-final", f"printf new | dd of=/proc/{os.getpid()}/mem bs=1 seek={address} conv=notrunc")
        self.assertEqual(self.daemon.lxc_out("file", "pull", f"{self.name}/db", "-")[:3], "new")

    def test_the_comparison_finds_a_damaged_copy(self):
        disk = self.raw_disk()
        eventually(lambda: time.time() > disk.stat().st_ctime + 2, "an age at which its times are trusted")
        for source, path in ((self.work, f"containers/{self.name}/rootfs/disk.raw"), (disk, f"virtual-machines/{self.name}/root.img")):
            copy = self.daemon.dir / "storage-pools/default" / path
            self.assertRegex(self.refusal(source, "--before-final", f"printf damage | dd of={copy} conv=notrunc; touch -r {disk} {copy}"), "differs? from the source")
            self.assertIn("protected", self.daemon.lxc("start", self.name, check=False).stderr)
            self.migrate(source)
            self.assertTrue(copy.read_bytes() == disk.read_bytes())
            self.daemon.delete(self.name)

    def test_a_dry_run_validates_and_creates_nothing(self):
        write_ova(self.work / "vm.ova", self.raw_disk())
        before = self.daemon.get("/1.0/ids")
        self.assertRegex(self.migrate(self.work / "vm.ova", "--dry-run").stdout, "(?s)Would create the VM.*limits.cpu=2.*device disk1")
        self.assertIn("limits.memory", self.refusal(self.work / "vm.ova", "--dry-run", "-c", "limits.memory=much"))
        self.assertEqual(self.daemon.get("/1.0/ids"), before)

    def test_the_instance_is_created_first(self):
        self.busybox_tree(self.work / "root")
        (self.work / "root/tmp/big").write_text("left out")
        self.migrate(self.work / "root", "--until", "created", "-c", "limits.cpu=1")
        self.assertIn("protected", self.daemon.lxc("start", self.name, check=False).stderr)
        self.daemon.lxc("config", "set", self.name, "limits.memory=64MiB")
        self.assertIn("not an unfinished migration of this source", self.refusal(self.work))
        self.migrate(self.work / "root", "--exclude", "/tmp/", "--before-final", f"echo last >{self.work}/root/root/file")
        self.assertEqual({key: value for key, value in self.instance()["config"].items() if not key.startswith("volatile.")}, {"limits.cpu": "1", "limits.memory": "64MiB"})
        self.daemon.turn("start", self.name)
        self.assertEqual(self.daemon.exec(self.name, "sh", "-c", "cat /root/file; ls /tmp").stdout, "last\n")
        self.assertIn("not an unfinished migration", self.refusal(self.work / "root"))

    def test_an_unprivileged_lxc_container_boots(self):
        root = self.work / "rootfs"
        self.busybox_tree(root)
        (root / "root/file").write_text("x")
        os.chown(root / "root/file", 1000, 1001)
        wanted = describe(root)
        for path in [root, *root.rglob("*")]:
            facts = path.lstat()
            os.lchown(path, facts.st_uid + 200000, facts.st_gid + 300000)
            if not path.is_symlink():
                path.chmod(facts.st_mode)
        os.setxattr(root / "root/file", "system.posix_acl_access", acl(200007))
        capabilities = struct.pack("<IIIII", 0x02000001, 1 << 13, 0, 0, 0)
        os.setxattr(root / "root/file", "security.capability", b"\1\0\0\3" + capabilities[4:] + struct.pack("<I", 200000))
        wanted["root/file"] |= {"mode": stat.S_IFREG | 0o666, "attributes": {"system.posix_acl_access": acl(7), "security.capability": capabilities}}
        (self.work / "config").write_text(f"\ufeff# a comment\r\nlxc.include = /usr/share/lxc/config/common.conf\nlxc.rootfs.path = dir:{root}\nlxc.arch = linux64\n"
                                          "lxc.idmap = u 0 200000 65536\nlxc.id_map=g\t0 300000 65536\nlxc.network.type = veth\nlxc.network.hwaddr = 00:16:3E:12:34:56\n"
                                          "lxc.cgroup2.memory.max = 128M\nlxc.environment = A=b c\nlxc.mount.entry = /srv srv none bind 0 0\n")
        self.assertIn(f"lxc:{self.work}", self.refusal(self.work))
        self.assertIn("not taken over: lxc.mount.entry", self.migrate(f"lxc:{self.work}").stdout)
        self.assertEqual(differences(tree_of(self.daemon, self.name), wanted), [])
        self.assertEqual(self.instance()["config"]["limits.memory"], "128MiB")
        self.daemon.turn("start", self.name)
        self.assertEqual(self.daemon.exec(self.name, "sh", "-c", "echo $A; cat /sys/class/net/eth0/address").stdout, "b c\n00:16:3e:12:34:56\n")
        self.daemon.address(self.name)

    def test_disk_images_of_each_format(self):
        raw = self.raw_disk()
        for form, options in (("raw", []), ("qcow2", ["-c"]), ("vmdk", ["-o", "subformat=monolithicFlat"]), ("vdi", []), ("vhdx", [])):
            with self.subTest(form):
                image = self.work / f"image,{form}"
                run("qemu-img", "convert", "-O", form, *options, raw, image)
                self.migrate(image)
                self.assert_disk(raw.read_bytes())
                self.assertEqual(self.instance()["config"]["boot.mode"], "bios")
                self.daemon.delete(self.name)

    def test_truncated_images_of_each_format_are_refused(self):
        raw = self.work / "disk.raw"
        raw.write_bytes(random.Random(1).randbytes(MIB).hex().encode())  # it can be compressed
        vmdks = [f"vmdk -o subformat={kind}" for kind in ("monolithicSparse", "monolithicFlat", "twoGbMaxExtentSparse", "streamOptimized")]
        for number, form in enumerate(("qcow2", "qcow2 -c", "qcow2 -o extended_l2=on", "vdi", "vhdx -o block_size=1M", "vpc", "vpc -o subformat=fixed", *vmdks)):
            with self.subTest(form):
                image = self.work / str(number) / ("disk." + form.split()[0].replace("vpc", "vhd"))
                image.parent.mkdir()
                run("qemu-img", "convert", "-O", *form.split(), raw, image)
                self.migrate(image, "--until", "created")
                self.daemon.delete(self.name)
                data = max(image.parent.iterdir(), key=lambda file: file.stat().st_size)
                size = len(data.read_bytes().rstrip(b"\0"))
                for rest in (size - 2000, size // 2, 12_000, 0):
                    os.truncate(data, rest)
                    self.assertRegex(self.refusal(image), "is truncated|Could not open")
                self.assertEqual(self.daemon.request("GET", f"/1.0/instances/{self.name}")[0], 404)

    def test_a_raw_disk_that_ends_before_its_content_is_refused(self):
        mbr = lambda kind, sectors: struct.pack("<446x4xB3xII48xH", kind, 1, sectors, 0xAA55)
        gpt = mbr(0xEE, 2**32 - 1) + struct.pack("<8s64xQII424x", b"EFI PART", 2, 128, 128) + struct.pack("<32sQQ", b"type", 2048, 4095)
        ext4 = struct.pack("<1028xI16xI28xH", 512, 2, 0xEF53)
        raw = self.work / "disk.raw"
        xfs, btrfs = struct.pack(">4sIQ", b"XFSB", 4096, 512), struct.pack("<65600x8s137xQ", b"_BHRfS_M", 2 * MIB)
        for start in (mbr(0x83, 4095), gpt, ext4, xfs, btrfs):
            raw.write_bytes(start.ljust(2 * MIB - 512, b"\0"))
            self.assertIn("is truncated", self.refusal(raw))
            os.truncate(raw, 2 * MIB)
            self.migrate(raw)
            self.daemon.delete(self.name)

    def test_an_appliance_with_a_truncated_disk_is_refused(self):
        raw, disk, descriptor, ova = self.raw_disk(), self.work / "disk 1.vmdk", self.work / "vm.ovf", self.work / "vm.ova"
        descriptor.write_text(OVF.format(encoding="UTF-8", mac=1).replace('ovf:id="file1"', f'ovf:id="file1" ovf:size="{8 * MIB}"'))
        for form in ("vmdk", "raw"):
            run("qemu-img", "convert", "-O", form, raw, disk)
            size = disk.stat().st_size
            os.truncate(disk, size - 512)
            run("tar", "-C", self.work, "-cf", ova, descriptor.name, disk.name)
            for source in (descriptor, ova):
                self.assertIn(f"it has {size - 512} bytes, but needs at least {size}", self.refusal(source))

    def test_images_that_name_other_files_are_refused(self):
        raw, inner = self.raw_disk(), self.work / "inner"
        inner.mkdir()
        run("qemu-img", "create", "-f", "qcow2", "-F", "raw", "-b", raw, inner / "top.qcow2")
        (inner / "list.vmdk").write_text(f'# Disk DescriptorFile\nversion=1\nCID=1\nparentCID=ffffffff\ncreateType="monolithicFlat"\nRW 16384 FLAT "{raw}" 0\n')
        for name in ("top.qcow2", "list.vmdk"):
            self.assertIn("refers to other files", self.refusal(inner / name))
        run("gzip", raw)
        self.assertIn("compressed", self.refusal(f"{raw}.gz"))

    def test_an_ova(self):
        raw = self.raw_disk()
        write_ova(self.work / "bad.ova", raw, damage=True)
        self.assertIn("differs from the manifest", self.refusal(self.work / "bad.ova"))
        files = write_ova(self.work / "Good.OVA", raw, encoding="UTF-16")
        (self.work / "short.ova").write_bytes((self.work / "Good.OVA").read_bytes()[:MIB])
        self.assertIn("not a complete", self.refusal(self.work / "short.ova"))
        for source in (self.work / "Good.OVA", files / "vm.ovf"):
            self.migrate(source)
            self.assert_disk(raw.read_bytes())
            found = self.instance()
            self.assertEqual([found["config"][key] for key in ("limits.cpu", "limits.memory", "boot.mode")], ["2", "768MiB", "uefi-nosecureboot"])
            self.assertEqual(found["devices"]["eth0"]["hwaddr"], "00:50:56:aa:00:01")
            volume = f"/1.0/storage-pools/default/volumes/custom/{found['devices']['disk1']['source']}"
            self.assertEqual(self.daemon.get(volume)["config"], {"size": "2MiB"})
            self.daemon.delete(self.name)
            self.daemon.outcome("DELETE", volume)

    def test_an_appliance_has_its_default_configuration(self):
        descriptor = write_ova(self.work / "sizes.ova", self.raw_disk()) / "vm.ovf"
        descriptor.with_suffix(".mf").unlink()
        options = '<DeploymentOptionSection><Configuration ovf:id="s"/><Configuration ovf:id="m" ovf:default="true"/><Configuration ovf:id="l"/></DeploymentOptionSection>'
        item = lambda attribute, fields: f"<Item {attribute}><rasd:InstanceID>1</rasd:InstanceID>{fields}</Item>"
        cpus = lambda count: f"<rasd:VirtualQuantity>{count}</rasd:VirtualQuantity>"
        items = (item("", f"<rasd:ResourceType>3</rasd:ResourceType>{cpus(1)}") + item('ovf:configuration="s m"', cpus(3))
                 + item('ovf:configuration="l"', cpus(8)) + item('ovf:bound="max"', cpus(64)))
        descriptor.write_text(descriptor.read_text().replace("<VirtualSystem", options + "<VirtualSystem").replace("<vmw:Config", items + "<vmw:Config").replace("disk 1", "disk%201"))
        self.addCleanup(self.daemon.outcome, "DELETE", f"/1.0/storage-pools/default/volumes/custom/{self.name}-disk1")
        self.addCleanup(self.daemon.delete, self.name)
        self.assertIn('configuration "m"', self.migrate(descriptor).stdout)
        self.assertEqual(self.instance()["config"]["limits.cpu"], "3")

    def kept_hardware(self):
        found = self.instance()
        return [found["config"].get(key) for key in ("limits.cpu", "limits.memory", "boot.mode", "image.vm_devices")] + [found["devices"]["eth0"]["hwaddr"]]

    def test_an_old_appliance_with_a_gzipped_disk_in_a_directory(self):
        raw = self.raw_disk()
        files = write_ova(self.work / "old.ova", raw)
        run("sh", "-ec", 'cd "$0"; rm vm.mf; mkdir disks; gzip <"disk 1.vmdk" >disks/1.gz; rm *.vmdk', files)
        text = (files / "vm.ovf").read_text()
        for old, new in (('disk 1.vmdk"', 'disks/1.gz" ovf:compression="gzip"'), ('capacity="2"', 'capacity="${spare}"'), ("00:50:56:AA:00:01", ""),
                         ("<VirtualSystem", '<Content ovf:type="ovf:VirtualSystem_Type"'), ("<VirtualHardwareSection", '<Section ovf:type="ovf:VirtualHardwareSection_Type"'),
                         ("</VirtualHardwareSection></VirtualSystem>", """<vmw:Config vmw:key="bootOptions.efiSecureBootEnabled" vmw:value="true"/>
                          <Item><rasd:HostResource>ovf:/file/seed</rasd:HostResource><rasd:ResourceType>15</rasd:ResourceType></Item></Section>
                          <OperatingSystemSection><Description>Microsoft Windows</Description></OperatingSystemSection>
                          <Property ovf:key="spare" ovf:value="2"/><Adapter enabled="true" MACAddress="080027AB0001"/></Content>""")):
            text = text.replace(old, new)
        (files / "vm.ovf").write_text(text)
        run("tar", "-cf", self.work / "old.ova", "-C", self.work, files.name)
        for source in (files / "vm.ovf", self.work / "old.ova"):
            self.assertRegex(self.migrate(source).stdout, "(?s)CD ovf:/file/seed.*UEFI variables")
            self.assert_disk(raw.read_bytes())
            self.assertEqual(self.kept_hardware(), ["2", "768MiB", "uefi-secureboot", "emulated", "08:00:27:ab:00:01"])
            self.daemon.delete(self.name)
            self.daemon.lxc("storage", "volume", "delete", "default", f"{self.name}-disk1")
        os.truncate(files / "disks/1.gz", (files / "disks/1.gz").stat().st_size - 3)
        self.assertIn("truncated", self.refusal(files / "vm.ovf"))
        (files / "vm.ovf").write_text(text.replace("disks/1.gz", "../disk.raw"))
        self.assertIn("is missing", self.refusal(files / "vm.ovf"))
        self.assertIn("not a disk image", self.refusal((self.work / "old.ova").rename(self.work / "old.tar")))

    def test_a_vmx_file(self):
        raw, vmx = self.raw_disk(), self.work / "Web.VMX"
        run("qemu-img", "convert", "-f", "raw", "-O", "vmdk", "-o", "subformat=twoGbMaxExtentSparse", raw, self.work / "web #1.vmdk")
        text = """numvcpus = "2"\nmemSize="256"\nguestOS = "windows9-64"\nscsi0:0.present = "TRUE"\nscsi0:0.fileName = "web |231.vmdk"
                  scsi0:1.present = "FALSE"\nscsi0:1.fileName = "gone.vmdk"\nide1:0.present = "true"\nide1:0.fileName = "tools.iso"
                  ethernet0.present = "TRUE"\nethernet0.generatedAddress = "00:0C:29:00:00:01"\n"""
        for more, wanted in (('scsi0:1.present = "TRUE"', "gone.vmdk"), ('checkpoint.vmState = "web.vmss"', "suspended")):
            vmx.write_text(text + more)
            self.assertIn(wanted, self.refusal(vmx))
        vmx.write_text(text, encoding="utf-8-sig", newline="\r\n")
        self.assertIn("tools.iso", self.migrate(vmx).stdout)
        self.assert_disk(raw.read_bytes())
        self.assertEqual(self.kept_hardware(), ["2", "256MiB", "bios", "emulated", "00:0c:29:00:00:01"])

    def test_a_mount_that_is_left_out_is_named(self):
        for name in ("lower1", "lower2", "merged", "memory"):
            (self.work / name).mkdir()
        for name, options in (("merged", ["-t", "overlay", "-o", f"lowerdir={self.work}/lower1:{self.work}/lower2"]), ("memory", ["-t", "tmpfs"])):
            run("mount", *options, "none", self.work / name)
            self.addCleanup(run, "umount", self.work / name)
        notes = [line for line in self.migrate(self.work).stdout.splitlines() if line.startswith("Note")]
        self.assertEqual(notes, [f"Note: {self.work}/merged is a mount of the type overlay, and is not copied"])

    def test_a_disk_in_use_is_frozen_for_a_small_final_pass(self):
        file, mounted = self.work / "disk", self.work / "mounted"
        mounted.mkdir()
        run("mke2fs", "-q", "-t", "ext4", "-E", "lazy_itable_init=0,lazy_journal_init=0", file, "256M")
        device = run("losetup", "--find", "--show", file).stdout.strip()
        self.addCleanup(run, "losetup", "-d", device)
        run("mount", device, mounted)
        self.addCleanup(run, "umount", mounted)
        (mounted / "early").write_bytes(early := random.Random(1).randbytes(64 * MIB))
        printed = self.migrate(device, "--before-final", f"echo unsynced >{mounted}/late").stderr
        (mounted / "thawed").touch()
        self.assertNotIn("could not be traced", printed)
        # Less than 32 MiB of `early` can be left for it, if the kernel has written the rest before the first pass.
        self.assertRegex(printed, r"Final pass: sent ([\d.]+ KiB|[1-3]?\d\.\d MiB)")
        stored = self.daemon.dir / "storage-pools/default/virtual-machines" / self.name / "root.img"
        run("e2fsck", "-fn", stored)
        run("debugfs", "-R", f"dump /early {self.work}/early", stored)
        self.assertEqual((run("debugfs", "-R", "cat /late", stored).stdout, (self.work / "early").read_bytes() == early), ("unsynced\n", True))
        self.assertEqual(list(pathlib.Path("/sys/kernel/tracing/instances").glob(f"troupe-migrate-{os.path.basename(device)}")), [])

    def test_a_cut_connection_resumes(self):
        port = free_port()
        self.daemon.lxc("config", "set", "core.https_address", f"127.0.0.1:{port}")
        proxy = CuttingProxy(port, 10 * MIB)
        self.addCleanup(proxy.listener.close)
        token = self.daemon.lxc_out("config", "trust", "add", "--name", "migrate").splitlines()[-1]
        self.daemon.troupe("remote", "add", "cut", f"127.0.0.1:{proxy.listener.getsockname()[1]}", "--accept-certificate", "--password", token)
        raw = self.raw_disk(48)
        for source in (raw, self.work):
            proxy.carried = proxy.cuts = 0
            self.assertIn("trying again", self.migrate(source, name=f"cut:{self.name}").stderr)
            self.assertGreaterEqual(proxy.cuts, 4)
            self.assertLess(proxy.carried, 70 * MIB, "what has arrived is not sent again")
            if source == raw:
                self.assert_disk(raw.read_bytes())
            else:
                self.assertEqual(differences(tree_of(self.daemon, self.name), describe(self.work)), [])
            self.daemon.delete(self.name)

    def test_a_token_lasts_until_the_migration_is_complete(self):
        self.daemon.lxc("config", "set", "core.https_address", f"127.0.0.1:{free_port()}")
        before = self.daemon.get("/1.0/certificates")
        token = self.daemon.lxc_out("config", "trust", "add", "--name", "once").splitlines()[-1]
        raw = self.raw_disk()
        self.migrate(raw, "--token", token, "--until", "copied")
        raw.write_bytes(raw.read_bytes()[:4 * MIB] + bytes(4 * MIB))
        self.assertIn("Pass 1: sent 3.0 MiB", self.migrate(raw, "--token", token).stderr)
        self.assert_disk(raw.read_bytes())
        self.assertEqual(self.daemon.get("/1.0/certificates"), before)

    def test_only_writable_disks_of_a_stopped_vm_are_served(self):
        self.daemon.lxc("init", "--empty", "--vm", self.name)
        self.daemon.lxc("storage", "volume", "create", "default", "shared", "--type=block", "size=1MiB")
        self.daemon.lxc("config", "device", "add", self.name, "shared", "disk", "pool=default", "source=shared", "readonly=true")
        self.daemon.lxc("config", "device", "add", self.name, "host", "disk", f"source={self.raw_disk()}")
        for device, status in (("shared", 400), ("host", 400), ("eth0", 400), ("none", 404)):
            self.assertEqual(self.daemon.request("GET", f"/1.0/instances/{self.name}/sftp?disk={device}", None, {"Upgrade": "sftp", "Connection": "Upgrade"})[0], status, device)


if __name__ == "__main__":
    unittest.main(verbosity=2)
