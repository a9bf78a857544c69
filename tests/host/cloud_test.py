"""Clouds on a host with systemd, Debian's units of Open vSwitch and OVN, and the kernel's RBD, CephFS and datapath."""

import json
import re
import shlex
import subprocess
import time
import unittest

from real_host import RealHostTest
from cloud_e2e import GATEWAY, OVN
from troupe_e2e import eventually, run

SECONDS = 3600
ADDRESS = "192.0.2.10"
# The uplink is the interface ext, and the other end of that veth pair is its gateway.
NETWORK = {"lan.netdev": "[NetDev]\nName=lan\nKind=dummy",
           "lan.network": f"[Match]\nName=lan\n[Network]\nAddress={ADDRESS}/24\nGateway=192.0.2.1",
           "ext.netdev": "[NetDev]\nName=ext\nKind=veth\n[Peer]\nName=gateway",
           "gateway.network": f"[Match]\nName=gateway\n[Link]\nRequiredForOnline=no\n[Network]\nConfigureWithoutCarrier=yes\nAddress={GATEWAY}/24"}
PRESEED = {"initiator_address": ADDRESS, "session_passphrase": "one two three", "ceph": {"cephfs": True}, "ovn": OVN,
           "systems": [{"name": "m1", "address": ADDRESS, "ovn_uplink_interface": "ext", "storage": {"local": {"path": "/dev/vdc"}, "ceph": [{"path": "/dev/vdd"}]}}]}
# Only the servers: the daemon also runs short-lived clients with the cloud's keys.
SERVICE = re.compile(r"^ *(\d+) +(\d+) (\S+) +/usr/s?bin/(?:ceph-|ovn-northd|ovsdb-server).*=/var/lib/troupe/cloud/", re.MULTILINE)


def write_newer_release(packages, repository):
    """An apt repository with the package troupe under a higher version."""
    tree = repository / "tree"
    repository.mkdir()
    run("dpkg-deb", "--raw-extract", next(packages.glob("troupe_*.deb")), tree)
    run("sed", "-i", "/^Version:/s/$/+newer/", tree / "DEBIAN/control")
    run("dpkg-deb", "-Znone", "--build", tree, repository)
    run("rm", "-r", tree)
    (repository / "Packages").write_bytes(subprocess.check_output(["dpkg-scanpackages", "."], cwd=repository))


class WithSystemd(RealHostTest):
    """One server, with the installed daemon. Each case goes on where the one before has ended."""

    variant = "cloud"
    cpus = 1
    slow_clock = True
    disks = 2

    @classmethod
    def prepare(cls, daemon, work, payload):
        daemon.add_busybox()
        write_newer_release(payload / "packages", payload / "newer")

    def troupe(self, words, **more):
        return self.host.run(f"troupe {words}", seconds=SECONDS, **more)

    def get(self, path):
        return json.loads(self.troupe(f"query '{path}'"))

    def services(self):
        """Pairs of a PID and a program. A server's child has its command line until it executes another program, and is left out."""
        found = SERVICE.findall(self.host.run("ps -eww -o pid=,ppid=,comm=,args="))
        pids = {pid for pid, _, _ in found}
        return {(pid, program) for pid, parent, program in found if parent not in pids}

    def await_success(self, script):
        def succeeds():
            return self.host.run(f"({script}) >/dev/null 2>&1 && echo yes", check=False, seconds=SECONDS) or time.sleep(10)  # questions take emulated CPU time
        eventually(succeeds, script, SECONDS)

    def assert_works(self):
        self.await_success(f"troupe exec web -- ping -c 1 -W 1 {GATEWAY}")
        self.assertEqual(self.troupe("exec web -- sh -c 'date | dd of=/more conv=fsync status=none; cat /kept /shared/kept'").split(), ["root", "volume"])
        self.await_success("troupe cloud status >/run/status || true; grep -q ONLINE /run/status && ! grep ^Problem: /run/status | grep -v 'no replicas'")

    def test_1_one_command_creates_it(self):
        for name, text in NETWORK.items():
            self.host.run(f"echo {shlex.quote(text)} >/etc/systemd/network/{name}")
        self.host.run("systemctl enable --now systemd-networkd; /lib/systemd/systemd-networkd-wait-online --interface lan")
        self.assertIn("The cloud is ready", self.troupe(f"cloud init --preseed <<'END'\n{json.dumps(PRESEED)}\nEND"))
        self.assertEqual({one["name"]: one["driver"] for one in self.get("/1.0/storage-pools?recursion=1")}, {"local": "btrfs", "remote": "ceph", "remote-fs": "cephfs"})

    def test_2_an_instance_uses_the_kernels_drivers(self):
        self.host.run("""
            LXD_DIR=/var/lib/troupe lxc image import /mnt/build/test-images/busybox@* --alias busybox
            troupe storage volume create remote-fs shared
            LXD_DIR=/var/lib/troupe lxc launch busybox web
            LXD_DIR=/var/lib/troupe lxc config device add web shared disk pool=remote-fs source=shared path=/shared
            troupe exec web -- sh -c 'echo root >/kept; echo volume >/shared/kept'""", seconds=SECONDS)
        self.assert_works()
        self.assertRegex(self.troupe("exec web -- cat /proc/mounts"), r"(?s)/dev/rbd\d+ / .* /shared ceph ")
        self.assertEqual(self.host.run("ovs-appctl dpctl/dump-dps"), "system@ovs-system")

    def test_3_the_services_outlive_the_daemon(self):
        before = self.services()
        self.assertCountEqual([program for _, program in before], "ceph-mds ceph-mgr ceph-mon ceph-osd ovn-northd ovsdb-server ovsdb-server".split())
        self.host.run("systemctl restart troupe", seconds=SECONDS)
        self.assert_works()
        self.assertEqual(self.services(), before)

    def test_4_apt_upgrades_the_daemon_that_runs_the_upgrade(self):
        self.host.run("echo 'deb [trusted=yes] file:/mnt/newer ./' >/etc/apt/sources.list; rm -f /etc/apt/sources.list.d/*")
        before, init = self.services(), self.get("/1.0/instances/web/state")["pid"]
        self.troupe("cloud upgrade --yes")
        self.assertRegex(self.host.run("dpkg-query --show --showformat '${db:Status-Status} ${Version}' troupe"), r"^installed .*\+newer$")
        self.assert_works()
        self.assertEqual((len(self.services()), self.services() & before), (len(before), set()))
        self.assertEqual(self.get("/1.0/instances/web/state")["pid"], init)

    def test_5_everything_returns_after_a_reboot(self):
        self.host.reboot()
        self.assert_works()
        self.assertEqual(self.host.run("systemctl --failed --no-legend"), "")

    def test_6_undo_leaves_debians_services_running(self):
        self.host.run("troupe delete --force web; troupe storage volume delete remote-fs shared", seconds=SECONDS)
        self.troupe("cloud init --undo --yes")
        self.await_success("troupe query /1.0 | grep '\"server_clustered\": *false'")
        self.assertEqual((self.services(), self.get("/1.0/storage-pools")), (set(), []))
        self.assertEqual(self.host.run("wipefs /dev/vdc /dev/vdd; ls /sys/bus/rbd/devices; findmnt -t ceph || true"), "")
        self.assertNotIn("ovn-remote", self.host.run("systemctl is-active ovs-vswitchd ovn-controller; ovs-vsctl get Open_vSwitch . external_ids"))


class ThreeMembers(RealHostTest):
    """In network namespaces of one host."""

    variant = "cloud"
    cpus = 1
    slow_clock = True

    @classmethod
    def prepare(cls, daemon, work, payload):
        daemon.add_busybox()

    def test_an_instance_outlives_its_member(self):
        self.host.run("modprobe -a openvswitch vport-geneve rbd")
        self.run_inside("host/cloud_cases.py")

    def test_encrypted_disks(self):
        self.host.run("modprobe -a dm_crypt rbd")
        self.run_inside("e2e/cloud_repair_test.py", "-k", "encrypted")


if __name__ == "__main__":
    unittest.main(verbosity=2, failfast=True)
