"""The disk of the emulated host: the Debian release that the tests run on, with its kernel, systemd and AppArmor."""

import fcntl
import hashlib
import os
import pathlib
import platform
import shutil
import tempfile

from troupe_e2e import run

BUILD_SECONDS = 1500
CACHE = pathlib.Path(os.environ.get("XDG_CACHE_HOME", pathlib.Path.home() / ".cache")) / "troupe" / "real-host"
SYSTEM = "linux-image-amd64 initramfs-tools zstd systemd-sysv udev dbus kmod iproute2 procps qemu-guest-agent".split()
FOR_TESTS = ("python3 openssl lxd-client qemu-system-x86 qemu-utils ovmf swtpm nftables busybox-static squashfs-tools e2fsprogs xfsprogs quota "
             "iputils-ping uidmap rsync ca-certificates").split()
# Written before the packages are installed.
FILES = {
    "etc/initramfs-tools/conf.d/small": "MODULES=list\nBUSYBOX=n\nRESUME=none\n",
    "etc/dpkg/dpkg.cfg.d/quick": "force-unsafe-io\npath-exclude=/usr/share/locale/*\n",
}
# Run in the finished tree. Periodic jobs, and compiling the AppArmor profiles of LXC's own tools, would take the emulated CPU from the tests.
FINISH = """
printf '%s\\n' virtio_pci virtio_blk ext4 crc32c >/etc/initramfs-tools/modules
update-initramfs -c -k "$(ls /lib/modules)"
echo real-host >/etc/hostname
printf '127.0.0.1 localhost real-host\\n' >/etc/hosts
: >/etc/resolv.conf
ln -s ../lxc-containers ../usr.bin.lxc-start /etc/apparmor.d/disable
systemctl mask apt-daily.timer apt-daily-upgrade.timer e2scrub_all.timer e2scrub_reap.service fstrim.timer dpkg-db-backup.timer serial-getty@ttyS0.service modprobe@drm.service
"""


def make_disk(path, size, tree):
    run("mke2fs", "-q", "-F", "-t", "ext4", "-d", tree, path, size, timeout=BUILD_SECONDS)


def _build(packages, into):
    with tempfile.TemporaryDirectory(dir=CACHE) as work:
        work = pathlib.Path(work)
        work.chmod(0o711)
        for name, text in FILES.items():
            (work / "files" / name).parent.mkdir(parents=True, exist_ok=True)
            (work / "files" / name).write_text(text)
        tree, made = work / "root", work / "made"
        run("mmdebstrap", "--variant=minbase", "--include=" + ",".join(packages), f"--setup-hook=sync-in {work / 'files'} /",
            platform.freedesktop_os_release()["VERSION_CODENAME"], tree, env={**os.environ, "INITRD": "No"}, timeout=BUILD_SECONDS)
        run("chroot", tree, "sh", "-ec", FINISH, timeout=BUILD_SECONDS)
        made.mkdir()
        for name in ("vmlinuz", "initrd.img"):
            shutil.copy(next((tree / "boot").glob(name + "-*")), made / name)
        make_disk(made / "root.img", "24G", tree)
        made.rename(into)


def host_image(dependencies):
    """A directory with root.img, vmlinuz and initrd.img. It is built once for each recipe, which replaces the one before."""
    packages = sorted({*SYSTEM, *FOR_TESTS, *dependencies})
    recipe = repr((packages, FILES, FINISH, platform.freedesktop_os_release()["VERSION_ID"]))
    image = CACHE / hashlib.sha256(recipe.encode()).hexdigest()[:16]
    CACHE.mkdir(parents=True, exist_ok=True)
    with open(CACHE / "lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not image.exists():
            for old in CACHE.glob("*/root.img"):
                shutil.rmtree(old.parent)
            _build(packages, image)
    return image
