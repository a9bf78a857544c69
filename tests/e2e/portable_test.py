"""One set of packages and one tarball, in roots of three releases of Debian. Nothing in a root has a route out."""

import os
import pathlib
import platform
import tempfile
import time
import unittest

from kept_images import KEPT, take_image
from troupe_e2e import BIN, DaemonTest, run

ROOT = pathlib.Path(__file__).resolve().parents[2]
SECONDS = 1800
OF_THE_HOST = ("adduser busybox-static ca-certificates curl dnsmasq-base dosfstools iproute2 kmod liblxc-common libnftables1 mtools netbase ovmf "
               "qemu-system-x86 qemu-utils rsync xz-utils zstd")

ENTER = """
cd "$1"; mkdir upper root state
mount -t tmpfs none upper; mkdir upper/files upper/work
mount -t overlay -o "lowerdir=$2,upperdir=upper/files,workdir=upper/work" none root
mount --rbind /dev root/dev; mount -t proc proc root/proc; mount -t sysfs sys root/sys; mount -t tmpfs run root/run
if [ "${2##*-}" = sid ]; then mount -t cgroup2 none root/sys/fs/cgroup; else mount --rbind /sys/fs/cgroup root/sys/fs/cgroup; fi # for liblxc 7
mount --bind -o ro "$3" root/srv; mount --bind --mkdir state root/var/lib/troupe
pivot_root root root/mnt; cd /; busybox umount -l /mnt; ip link set lo up
exec env -i PATH=/usr/sbin:/usr/bin HOME=/root DEBIAN_FRONTEND=noninteractive bash -exc "$4" 2>&1
"""
SERVE = """
/usr/lib/troupe/current/trouped & daemon=$!
trap 'kill $daemon; wait $daemon; trouped --clear-host' EXIT
troupe waitready --timeout 60; troupe init --minimal
troupe image import /srv/vm.tar.gz /srv/vm.tar.gz.root --alias vm
troupe doctor --self-test --vm-image vm
"""
SAVED_STATE = """
troupe launch vm saved --vm -c boot.profile=micro -c migration.stateful=true -c limits.memory=256MiB
troupe wait saved agent --timeout 600; troupe exec saved -- touch /run/memory
troupe stop --stateful saved; troupe start saved
troupe wait saved agent --timeout 600; troupe exec saved -- test -e /run/memory; troupe delete -f saved
"""


def debian_root(suite):
    root = KEPT / f"root-{suite}"
    if not root.exists() or time.time() - root.stat().st_mtime > 7 * 86400:
        run("rm", "-rf", "--one-file-system", root, f"{root}.new")
        run("mmdebstrap", "--variant=apt", '--aptopt=Acquire::Check-Valid-Until "false"', f"--include={OF_THE_HOST}", suite, f"{root}.new", timeout=SECONDS)
        os.rename(f"{root}.new", root)
    return root


class Portable(DaemonTest):
    bare = True

    @classmethod
    def furnish(cls):
        if platform.freedesktop_os_release().get("VERSION_ID") != "12":
            raise unittest.SkipTest("only Debian 12 builds portable packages")
        cls.files = cls.daemon.home / "files"
        run(ROOT / "packaging/build", BIN.parent, cls.files, timeout=SECONDS)
        take_image(cls.daemon, "busybox", "--vm")
        cls.daemon.lxc("image", "export", "busybox-vm", cls.files / "vm.tar.gz")

    def in_each_root(self, script):
        for suite in ("sid", "trixie", "bookworm"):
            with self.subTest(suite), tempfile.TemporaryDirectory(dir=self.daemon.home) as work:
                done = run("unshare", "--mount", "--net", "--pid", "--kill-child", "sh", "-ec", ENTER, "-", work, debian_root(suite), self.files, script,
                           timeout=SECONDS, check=False)
                self.assertEqual((done.returncode, done.stdout.count("has its data after")), (0, 2), done.stdout[-3000:] + done.stderr)

    def test_the_packages(self):
        self.in_each_root("dpkg -i /srv/troupe_*.deb /srv/troupe-client_*.deb /srv/lxd/*.deb" + SERVE + SAVED_STATE +
                          'lxd waitready; curl -s --unix-socket /var/lib/lxd/unix.socket http://lxd/1.0 | grep -qF "\\"$(lxd version)\\""\n'
                          "tar xf /srv/troupe-*.tar.zst -C /opt; /opt/*/install 2>&1 | grep 'as a package'")

    def test_the_tarball(self):
        self.in_each_root("tar xf /srv/troupe-*.tar.zst -C /opt; lxc=$(echo /usr/lib/*/liblxc.so.1); mv $lxc /root\n"
                          "/opt/*/install 2>&1 | grep 'liblxc.*not found'; test ! -e /usr/lib/troupe; mv /root/liblxc.so.1 $lxc\n"
                          f"/opt/*/install; ({SERVE} /opt/*/install; troupe list)\n"
                          '/opt/*/install --remove; test -d /var/lib/troupe/database; test -z "$(find /usr -name \'*troupe*\')"')


if __name__ == "__main__":
    unittest.main(verbosity=2)
