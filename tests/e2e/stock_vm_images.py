"""Small VM images that behave like the public ones where it matters to the host.

Like them, they contain no agent: a loader looks for it, in the places where the published loader does. They run DHCP on
enp5s0 only. They consist of Debian's signed boot loaders and kernel and a BusyBox root in memory, and boot with Secure
Boot or, faster, with boot.profile=micro.

    add_stock_vm(daemon, "ubuntu", "noble")     imports one
    metadata, disk = build_stock_vm("incus")    the files, for an image server
"""

import dataclasses
import fcntl
import hashlib
import io
import json
import lzma
import pathlib
import re
import shutil
import stat
import tarfile
import tempfile

from kept_images import BUILD_SECONDS, KEPT
from troupe_e2e import run


@dataclasses.dataclass(frozen=True)
class Recipe:
    properties: dict  # of metadata.yaml
    trigger: str  # a shell condition: whether the loader is started at all
    agent: str
    cd: str = ""  # the identity of the CD that the loader tries after the share; empty: it tries none
    has_9p: bool = False  # some kernels lack it, and then only the CD is left


RECIPES = {
    # ubuntu: (the package lxd-agent-loader)
    "ubuntu": Recipe({"architecture": "x86_64", "os": "ubuntu", "release": "noble"},
                     '[ "$(cat /sys/class/dmi/id/board_name)" = LXD ]', "lxd-agent", has_9p=True),
    # images: of LXD (lxd-imagebuilder)
    "lxd": Recipe({"architecture": "amd64", "os": "almalinux", "release": "9", "variant": "default"},
                  "grep -qx com.canonical.lxd /sys/class/virtio-ports/*/name", "lxd-agent", cd="lxd_agent"),
    # images: of Incus (distrobuilder)
    "incus": Recipe({"architecture": "amd64", "os": "rockylinux", "release": "9", "variant": "default", "requirements.cdrom_agent": "true"},
                    "grep -qx org.linuxcontainers.incus /sys/class/virtio-ports/*/name", "incus-agent", cd="incus_agent"),
}

KERNEL = "linux-image-amd64"  # the cloud kernel has no 9p
MODULES = ["virtio_pci", "virtio_console", "virtio_scsi", "sd_mod", "sr_mod", "isofs", "virtio_blk", "virtio_net", "virtiofs", "button", "evdev"]
MODULES_9P = ["9pnet_virtio", "9p"]
UNUSED_DRIVERS = ["gpu", "media", "infiniband", "net/wireless", "net/ethernet", "usb"]  # not unpacked, to save time
COMMAND_LINE = "console=ttyS0 quiet mitigations=off nokaslr no_timer_check cryptomgr.notests"

INIT = """#!/bin/busybox sh
/bin/busybox --install -s /bin
mount -t proc proc /proc
mount -t sysfs sysfs /sys
mount -t devtmpfs dev /dev
mkdir /dev/pts
mount -t devpts devpts /dev/pts
mount -t tmpfs run /run
for module in /lib/*.ko; do
  case $module in
  *scsi_mod.ko) insmod $module 'dev_flags="QEMU:QEMU CD-ROM:0"';;  # shows the identity of CDs in sysfs; udev asks the drive itself
  *) insmod $module;;
  esac
done
ip link set lo up
exec /bin/init
"""

INITTAB = """::respawn:/bin/uevent /etc/name-nic
::once:/etc/name-nic
::respawn:/etc/load-agent
::respawn:/bin/acpid -f -c /etc/acpi
ttyS0::respawn:-/bin/sh
"""

# Names NICs after their PCI address, as udev does.
NAME_NIC = """#!/bin/sh
[ "${SUBSYSTEM:-net}" = net ] || exit
for nic in /sys/class/net/eth*; do
  [ -e $nic ] || continue
  address=$(basename $(readlink -f $nic/device/..))
  name=$(printf enp%ds%d 0x${address:5:2} 0x${address:8:2})
  ip link set ${nic##*/} name $name || continue
  [ $name = enp5s0 ] && udhcpc -i $name -t 30 -T 1 -A 3 -s /etc/lease >/dev/null 2>&1 &
done
"""

LEASE = """#!/bin/sh
case $1 in
deconfig) ip link set $interface up;;
bound|renew) ip addr replace $ip/$mask dev $interface;;
esac
"""

# Copies the share or the CD into memory, releases it, and runs the agent from there.
LOAD_AGENT = """#!/bin/sh
give_up() { echo "agent loader: $1" >/dev/ttyS0; sleep 2; exit 1; }
TRIGGER || give_up "not triggered"
from=/run/agent-source to=/run/AGENT.d drive=
mkdir -p $from $to
for each in /sys/block/sr*; do
  [ "IDENTITY" ] && grep -qs IDENTITY $each/device/vpd_pg83 && drive=/dev/${each##*/}
done
echo 1 >/proc/sys/dev/cdrom/autoeject  # the CD is ejected when it is unmounted; this BusyBox has no eject
mount -t virtiofs config $from 2>/dev/null || mount -t 9p -o access=0,trans=virtio config $from 2>/dev/null ||
  { [ "$drive" ] && mount -t iso9660 -o ro $drive $from; } || give_up "no share and no CD"
mount -t tmpfs -o mode=0700,size=50M tmpfs $to
cp -a $from/* $to
umount $from
cd $to
exec ./AGENT
"""


def _unpack_packages(work):
    """Returns the version of the kernel that is now below `work`."""
    package = re.search(r"Depends: (linux-image-\S+)", run("apt-cache", "depends", KERNEL).stdout)[1]
    work.chmod(0o777)  # apt downloads as its own user
    run("env", "-C", work, "apt-get", "download", package, "shim-signed", "grub-efi-amd64-signed", timeout=BUILD_SECONDS)
    excluded = [f"--exclude=*/kernel/drivers/{driver}" for driver in UNUSED_DRIVERS]
    for deb in work.glob("*.deb"):
        run("bash", "-o", "pipefail", "-c", 'dpkg-deb --fsys-tarfile "$0" | tar -x "$@"', deb, "-C", work, *excluded, timeout=BUILD_SECONDS)
    if not (work / "lib").exists():
        (work / "lib").symlink_to("usr/lib")
    version = package.removeprefix("linux-image-")
    run("depmod", "-b", work, version, timeout=BUILD_SECONDS)
    return version


def _modules(work, version, names):
    """The files of these modules and their dependencies, named so that they sort in the order of loading."""
    shown = run("modprobe", "-S", version, "-d", work, "--show-depends", "-a", *names).stdout
    paths = [pathlib.Path(path) for path in dict.fromkeys(re.findall(r"^insmod (\S+)", shown, re.MULTILINE))]
    read = lambda path: lzma.decompress(path.read_bytes()) if path.suffix == ".xz" else path.read_bytes()
    return {f"lib/{number:02}-{path.name.removesuffix('.xz')}": read(path) for number, path in enumerate(paths)}


def _cpio(files):
    directories = ["bin", "dev", "etc", "etc/acpi", "etc/acpi/PWRF", "lib", "mnt", "proc", "root", "run", "sys", "tmp", "var", "var/log", "var/run"]
    entries = [(name, stat.S_IFDIR | 0o755, b"") for name in directories]
    entries += [(name, stat.S_IFREG | 0o755, content) for name, content in files.items()]
    out = bytearray()
    for number, (name, mode, content) in enumerate([*entries, ("TRAILER!!!", 0, b"")], 1):
        fields = (number, mode, 0, 0, 1, 0, len(content), 0, 0, 0, 0, len(name) + 1, 0)
        for part in (b"070701" + b"".join(b"%08X" % field for field in fields) + name.encode() + b"\0", content):
            out += part
            out += bytes(-len(out) % 4)
    return bytes(out)


def _root(recipe, modules):
    loader = LOAD_AGENT.replace("TRIGGER", recipe.trigger).replace("AGENT", recipe.agent).replace("IDENTITY", recipe.cd)
    texts = {"init": INIT, "etc/inittab": INITTAB, "etc/name-nic": NAME_NIC, "etc/lease": LEASE, "etc/load-agent": loader,
             "etc/passwd": "root::0:0:root:/root:/bin/sh\n", "etc/acpi/PWRF/00000080": "#!/bin/sh\npoweroff\n"}
    return _cpio({"bin/busybox": pathlib.Path("/bin/busybox").read_bytes(), **modules, **{name: text.encode() for name, text in texts.items()}})


def _write_metadata(path, recipe, kernel, initrd):
    metadata = {"architecture": recipe.properties["architecture"], "creation_date": 1765716206, "properties": recipe.properties,
                "templates": {"/etc/hostname": {"when": ["create", "copy"], "create_only": False, "template": "hostname.tpl", "properties": {}}}}
    files = {"metadata.yaml": json.dumps(metadata).encode(), "templates/hostname.tpl": b"{{ container.name }}\n",
             "boot/kernel": kernel.read_bytes(), "boot/initrd": initrd.read_bytes(), "boot/cmdline": COMMAND_LINE.encode()}
    with tarfile.open(path, "w:gz", compresslevel=1) as tar:
        for name, content in files.items():
            entry = tarfile.TarInfo(name)
            entry.size = len(content)
            tar.addfile(entry, io.BytesIO(content))


def _write_disk(path, work, kernel, initrd):
    raw, config = work / "disk.raw", work / "grub.cfg"
    raw.unlink(missing_ok=True)
    config.write_text(f"linux ($root)/vmlinuz {COMMAND_LINE}\ninitrd ($root)/initrd\nboot\n")
    run("mkfs.vfat", "-C", raw, 65536)
    run("mmd", "-i", raw, "::/EFI", "::/EFI/BOOT", "::/EFI/debian")
    for source, target in ((work / "usr/lib/shim/shimx64.efi.signed", "EFI/BOOT/BOOTX64.EFI"),
                           (work / "usr/lib/grub/x86_64-efi-signed/grubx64.efi.signed", "EFI/BOOT/grubx64.efi"),
                           (config, "EFI/debian/grub.cfg"), (kernel, "vmlinuz"), (initrd, "initrd")):
        run("mcopy", "-i", raw, source, f"::/{target}")
    run("qemu-img", "convert", "-f", "raw", "-O", "qcow2", raw, path)


def _build_all(target):
    with tempfile.TemporaryDirectory(dir="/var/tmp") as name:
        work = pathlib.Path(name)
        version = _unpack_packages(work)
        kernel, initrd = work / f"boot/vmlinuz-{version}", work / "initrd"
        for kind, recipe in RECIPES.items():
            initrd.write_bytes(_root(recipe, _modules(work, version, MODULES + MODULES_9P * recipe.has_9p)))
            _write_metadata(target / f"{kind}.tar.gz", recipe, kernel, initrd)
            _write_disk(target / f"{kind}.qcow2", work, kernel, initrd)


def build_stock_vm(kind):
    """The paths of the metadata archive and the qcow2 disk of one of RECIPES. They are kept until this file changes."""
    KEPT.mkdir(exist_ok=True)
    built = KEPT / f"stock-vm@{hashlib.sha256(pathlib.Path(__file__).read_bytes()).hexdigest()[:16]}"
    with open(KEPT / "stock-vm.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not built.exists():
            for old in KEPT.glob("stock-vm@*"):
                shutil.rmtree(old)
            fresh = KEPT / "stock-vm@new"
            fresh.mkdir()
            _build_all(fresh)
            fresh.rename(built)
    return built / f"{kind}.tar.gz", built / f"{kind}.qcow2"


def add_stock_vm(daemon, kind, alias):
    daemon.lxc("image", "import", *build_stock_vm(kind), "--alias", alias)
