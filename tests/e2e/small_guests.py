"""Small Linux guests from Debian's full kernel and BusyBox, for any architecture and with a chosen set of drivers."""

import fcntl
import os
import pathlib
import shutil
import subprocess
import tarfile

from troupe_e2e import run

ROOT = pathlib.Path(__file__).resolve().parents[2]
CACHE = pathlib.Path(os.environ.get("XDG_CACHE_HOME", pathlib.Path.home() / ".cache")) / "troupe" / "sysroots"
# Debian's name, its kernel package, and the serial console.
ARCHITECTURES = {"x86_64": ("amd64", "linux-image-amd64", "ttyS0"), "aarch64": ("arm64", "linux-image-arm64", "ttyAMA0"),
                 "ppc64le": ("ppc64el", "linux-image-powerpc64le", "hvc0"), "s390x": ("s390x", "linux-image-s390x", "ttysclp0")}
VIRTIO = "virtio_pci virtio_ccw virtio_scsi sd_mod sr_mod isofs virtio_blk virtio_net virtio_console virtio_balloon button evdev".split()
KERNEL_OPTIONS = "quiet mitigations=off nokaslr no_timer_check cryptomgr.notests"
INIT = """#!/bin/busybox sh
/bin/busybox --install -s /bin
mount -t proc proc /proc; mount -t sysfs sys /sys; mount -t devtmpfs dev /dev; mount -t tmpfs run /run
mkdir /dev/pts; mount -t devpts devpts /dev/pts
while read module; do insmod /lib/$module; done </lib/modules
"""
START_AGENT = """
until [ -x /config/troupe-agent ]; do
  sleep 0.2
  for drive in /dev/sr*; do mount -t iso9660 -o ro $drive /config && { [ -e /config/meta-data ] && break || umount /config; }; done
done 2>/dev/null
/config/troupe-agent --prepare /config
/config/start &
exec init
"""


def sysroot(name, architecture, *packages):
    """A directory with Debian's packages unpacked, which later runs keep."""
    CACHE.mkdir(parents=True, exist_ok=True)
    with open(CACHE / f"{name}.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        run(ROOT / "packaging/sysroot", architecture, CACHE / name, *packages, timeout=1800)
    return CACHE / name


def kernel_and_initrd(work, architecture, drivers, script):
    """`script` runs after the drivers are loaded. A driver that the architecture lacks or has built in is skipped."""
    debian, package, _ = ARCHITECTURES[architecture]
    root = sysroot(f"linux-{debian}", debian, package, "busybox-static")
    version = next((root / "lib/modules").iterdir()).name
    if not (root / "lib/modules" / version / "modules.dep").exists():
        run("depmod", "-b", root, version, timeout=600)
    shown = (run("modprobe", "-S", version, "-d", root, "--show-depends", name, check=False).stdout for name in drivers)
    modules = list(dict.fromkeys(pathlib.Path(line.split()[1]) for text in shown for line in text.splitlines() if line.startswith("insmod")))
    tree = work / f"initrd-{architecture}"
    for directory in "bin config dev etc lib mnt proc root run sys tmp".split():
        (tree / directory).mkdir(parents=True)
    for file in modules:
        shutil.copy(file, tree / "lib")
    shutil.copy(root / "bin/busybox", tree / "bin")
    for name, text in (("lib/modules", "".join(f"{file.name}\n" for file in modules)), ("etc/passwd", "root::0:0:root:/root:/bin/sh\n"),
                       ("etc/inittab", "::ctrlaltdel:/bin/reboot\n"), ("init", INIT + script)):
        (tree / name).write_text(text)
    (tree / "init").chmod(0o755)
    initrd = tree.with_suffix(".cpio")
    with open(initrd, "wb") as packed:
        subprocess.run("find . | busybox cpio -o -H newc", shell=True, cwd=tree, stdout=packed, stderr=subprocess.DEVNULL, check=True)
    return next((root / "boot").glob("vmlinu[xz]-*")), initrd


def micro_image(work, architecture, drivers=(), script=""):
    """The two files of an image for boot.profile=micro. Its guest runs `script`, and starts the agent."""
    kernel, initrd = kernel_and_initrd(work, architecture, [*VIRTIO, *drivers], script + START_AGENT)
    (work / "metadata.yaml").write_text(f"architecture: {architecture}\ncreation_date: 1\n")
    (work / "cmdline").write_text(f"console={ARCHITECTURES[architecture][2]} {KERNEL_OPTIONS}\n")
    metadata, disk = work / f"{architecture}.tar", work / f"{architecture}.qcow2"
    with tarfile.open(metadata, "w") as archive:
        for name, file in (("metadata.yaml", work / "metadata.yaml"), ("boot/kernel", kernel), ("boot/initrd", initrd), ("boot/cmdline", work / "cmdline")):
            archive.add(file, name)
    run("qemu-img", "create", "-q", "-f", "qcow2", disk, "16M")
    return metadata, disk


def installer_iso(work, drivers, script):
    """An x86_64 CD for UEFI with secure boot. It writes a system to the first disk and reboots; that system runs `script`."""
    install = """
if grep -qw install /proc/cmdline; then
  until mount -t iso9660 -o ro /dev/sr0 /mnt 2>/dev/null && [ -b /dev/sda ]; do sleep 1; done
  dd if=/mnt/system.img of=/dev/sda bs=1M conv=fsync && echo "installed from the CD"
  reboot -f
fi
"""
    kernel, initrd = kernel_and_initrd(work, "x86_64", drivers, install + script)
    loaders = sysroot("loaders-amd64", "amd64", "shim-signed", "grub-efi-amd64-signed") / "usr/lib"
    for name, word in (("system", ""), ("cd", "install")):
        tree = work / name
        for file, to in ((loaders / "shim/shimx64.efi.signed", "EFI/BOOT/BOOTX64.EFI"), (loaders / "grub/x86_64-efi-signed/grubx64.efi.signed", "EFI/BOOT/grubx64.efi"),
                         (kernel, "vmlinuz"), (initrd, "initrd")):
            (tree / to).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(file, tree / to)
        (tree / "EFI/debian").mkdir()
        (tree / "EFI/debian/grub.cfg").write_text(f"linux ($root)/vmlinuz console=ttyS0 {KERNEL_OPTIONS} {word}\ninitrd ($root)/initrd\nboot\n")
    for image, kib, files in (("system.img", 40960, list((work / "system").iterdir())), ("start.img", 8192, [work / "cd/EFI"])):
        run("mkfs.vfat", "-C", work / "cd" / image, str(kib))
        run("mcopy", "-s", "-i", work / "cd" / image, *files, "::/")
    run("xorriso", "-as", "mkisofs", "-quiet", "-R", "-e", "start.img", "-no-emul-boot", "-o", work / "installer.iso", work / "cd")
    return work / "installer.iso"
