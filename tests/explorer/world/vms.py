"""Guests that are virtual machines: their image, the keys with which they report, and their disks as seen from outside."""

import contextlib
import gzip
import json
import os
import pathlib
import signal
import subprocess
import tarfile
import tempfile

from world import images
from world.api import Unavailable
from world.host import STATE_DIRECTORY
from world.system import end_to_end_module, run
from world.witness import REPORT_SOCKET

DISK_MIB = 48
REPORT_PORT = (f"-chardev socket,id=explorer,path={REPORT_SOCKET},abstract=on,server=on,wait=off "
               "-device virtio-serial-pci,id=reports -device virtserialport,bus=reports.0,chardev=explorer,name=explorer")
PROFILE_CONFIG = {"boot.profile": "micro", "raw.qemu": REPORT_PORT}

# It replaces the first program of the image busybox-vm, whose kernel and modules it uses.
RAM_DISK_INIT = """#!/bin/sh
mount -t devtmpfs dev /dev
while read module; do insmod "/lib/$module"; done </lib/modules
until mount -t ext4 /dev/sda /mnt; do sleep 0.1; done
mount --move /dev /mnt/dev
exec switch_root /mnt /etc/boot
"""

BOOT = """#!/bin/sh
/bin/busybox --install -s /bin
mount -t proc proc /proc; mount -t sysfs sys /sys; mount -t tmpfs run /run
mkdir -p /dev/pts /config; mount -t devpts devpts /dev/pts
until mount -t iso9660 -o ro /dev/sr0 /config; do sleep 0.1; done
/config/troupe-agent --prepare /config
/config/start &
acpid -c /etc/acpi -p /run/acpid.pid -l /run/acpid.log
until name=$(grep -lx explorer /sys/class/virtio-ports/*/name); do sleep 0.1; done
/sbin/init vm "/dev/$(basename "${name%/name}")"
sync
poweroff -f
"""
POWER_BUTTON = "#!/bin/sh\nkillall -PWR explorer-guest\n"


def kept_kernel():
    """The file of busybox-vm that has its kernel. The first call builds that image, which needs Debian's mirror."""
    kept_images, daemon = end_to_end_module("kept_images"), end_to_end_module("troupe_e2e").Daemon("dir")
    with contextlib.closing(daemon):
        kept_images.take_image(daemon.start(), "busybox", "--vm", timeout=kept_images.BUILD_SECONDS)
    return next(file for file in kept_images.KEPT.glob("busybox-vm@*") if not file.suffix)


def image(guest, kernel_file):
    with tarfile.open(kernel_file) as tar:
        boot = {name: tar.extractfile(name).read() for name in ("boot/kernel", "boot/initrd", "boot/cmdline")}
    boot["boot/initrd"] += ram_disk_with_init()  # the kernel unpacks one archive after the other
    metadata = {"architecture": os.uname().machine, "creation_date": 1700000000, "properties": {"os": "explorer"}}
    return images.archive({"metadata.yaml": json.dumps(metadata).encode(), **boot, "rootfs.img": root_disk(guest)})


def ram_disk_with_init():
    with tempfile.TemporaryDirectory() as directory:
        pathlib.Path(directory, "init").write_text(RAM_DISK_INIT)
        os.chmod(f"{directory}/init", 0o755)
        return gzip.compress(subprocess.check_output(["busybox", "cpio", "-o", "-H", "newc"], input=b"init\n", cwd=directory, stderr=subprocess.DEVNULL))


def root_disk(guest):
    files, links = images.root_file_system(guest)
    files |= {"run/": b"", "etc/boot": BOOT.encode(), "etc/acpi/PWRF/00000080": POWER_BUTTON.encode()}
    with tempfile.TemporaryDirectory() as directory:
        os.mkdir(f"{directory}/root")
        subprocess.run(["tar", "-x", "-C", f"{directory}/root"], input=images.archive(files, links), check=True)
        run("mkfs.ext4", "-q", "-m0", "-b4096", "-d", f"{directory}/root", f"{directory}/disk", f"{DISK_MIB}M")
        run("qemu-img", "convert", "-O", "qcow2", f"{directory}/disk", f"{directory}/disk.qcow2")
        return pathlib.Path(directory, "disk.qcow2").read_bytes()


def read_file(world, instance, path):
    """Its bytes as the VM would find them after a power cut now, or none. The file API needs a running agent, so this reads the disk."""
    name = instance.ref.name if instance.ref.project == "default" else f"{instance.ref.project}_{instance.ref.name}"
    disk = f"{STATE_DIRECTORY}/storage-pools/{instance.pool}/virtual-machines/{name}/root.img"
    with tempfile.NamedTemporaryFile(dir=world.directory) as copy:
        with stopped(world.witness, instance):
            copied = subprocess.run(world.hosts[instance.host].entered("cp", "--sparse=always", disk, copy.name), capture_output=True, text=True)
        if copied.returncode != 0:
            raise Unavailable(copied.stderr)
        subprocess.run(["e2fsck", "-y", "-E", "journal_only", copy.name], capture_output=True)  # a damaged disk has no file below
        return subprocess.run(["debugfs", "-R", f"cat {path}", copy.name], capture_output=True).stdout


@contextlib.contextmanager
def stopped(witness, instance):
    """Its QEMU, if it has one, writes nothing meanwhile."""
    place = (instance.host, instance.ref.project, instance.ref.name)
    pids = [guest.pid for guest in witness.running() if (guest.host, guest.project, guest.instance) == place]

    def send(number):
        for pid in pids:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, number)

    send(signal.SIGSTOP)
    try:
        yield
    finally:
        send(signal.SIGCONT)
