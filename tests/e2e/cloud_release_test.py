"""A cloud goes from the Ceph and OVN of Debian 12 to those of Debian 13, under a guest that writes and pings."""

import itertools
import os
import pathlib
import platform
import unittest

from cloud_e2e import CLOUD_SECONDS, GATEWAY, CloudTest
from troupe_e2e import eventually, run

TREE = pathlib.Path(os.environ.get("XDG_CACHE_HOME", pathlib.Path.home() / ".cache")) / "troupe/trixie-cloud"
PROGRAMS = {"/usr/sbin/ovs-vswitchd": "/usr/lib/openvswitch-switch/ovs-vswitchd", "/usr/sbin/ovsdb-server": "/usr/sbin/ovsdb-server"} | {
    f"/usr/bin/{name}": f"/usr/bin/{name}"
    for name in "ceph-mon ceph-mgr ceph-osd ceph-mds ceph-kvstore-tool monmaptool ovn-northd ovn-controller ovn-nbctl ovn-sbctl ovsdb-tool ovsdb-client".split()}
# Both note the time of each success in memory.
LOAD = (f"while sleep 0.2; do ping -c 1 -W 1 {GATEWAY} && cat /proc/uptime >>/dev/pings; done",
        "n=0; while sleep 0.2; echo $((n += 1)) >>/log && dd if=/dev/null of=/log conv=notrunc,fsync; do cat /proc/uptime >>/dev/writes; done")


def build_tree():
    if not TREE.exists():
        draft = TREE.with_suffix(f".{os.getpid()}")
        draft.mkdir(parents=True)
        run("mmdebstrap", "--variant=minbase", "--include=ceph-mon,ceph-mgr,ceph-osd,ceph-mds,ovn-central,ovn-host", "trixie", draft, timeout=3000)
        draft.rename(TREE)


def install_release(cloud, member):
    """As the packages do, without restarting a service. Each program runs with the /usr of Debian 13."""
    for path, there in PROGRAMS.items():
        cloud.replace_program(member, path, f"""exec unshare --mount sh -c 'mount --bind {TREE}/usr /usr; exec {there} "$@"' sh "$@" """)


@unittest.skipUnless(platform.freedesktop_os_release().get("VERSION_CODENAME") == "bookworm", "it starts from Debian 12")
class Release(CloudTest):
    def test_member_by_member(self):
        m1, m2, m3 = cloud = self.new_cloud(3)
        build_tree()
        cloud.apply(cloud.preseed())
        m1.add_busybox()
        name, address = self.launch(m1, "web", "m2")
        self.assert_works(m1, name, address)
        cloud.objects("write", 50)
        cloud.await_clean()
        for script in LOAD:
            self.inside(m1, name, f"setsid sh -c '{script}' </dev/null >/dev/null 2>&1 &")

        # One host restarts its services too early.
        cloud.command(m1, "maintenance", "enter", "m3")
        install_release(cloud, m3)
        self.assertRegex(cloud.command(m1, "maintenance", "exit", "m3").stdout, r"(?s)Ceph 18.* waits for monitors.*ovn-northd 25.* waits for databases")
        self.assertIn("different versions", cloud.command(m1, "upgrade", "--skip-install", "--yes", check=False).stderr)
        for one in (m1, m2):
            install_release(cloud, one)
        upgrade = cloud.begin(m1, "upgrade", "--skip-install", "--yes")
        cloud.await_progress("Restart the OSDs")
        self.assertIn("noout", cloud.ceph("osd", "dump")["flags"])
        self.assertIn("The cloud is upgraded", upgrade.communicate(timeout=2 * CLOUD_SECONDS)[0])

        osds = cloud.ceph("osd", "dump")
        self.assertEqual((osds["require_osd_release"], "noout" in osds["flags"]), ("reef", False))
        self.assertIn("25.03", m1.there("ovn-sbctl", "--db=unix:/run/ovn/troupe-sb.sock", "--no-leader-only", "get", "SB_Global", ".", "options").stdout)
        self.assert_works(m1, *self.launch(m1, "new", "m3"))
        times = lambda file: [float(line.split()[0]) for line in self.inside(m1, name, f"cat /dev/{file}").splitlines()]
        for file in ("pings", "writes"):
            count = len(times(file))
            eventually(lambda: len(times(file)) > count, f"more {file}")
            print(f"longest pause of {count} {file}: {max(b - a for a, b in itertools.pairwise(times(file))):.1f} s")
        m1.turn("restart", name, force=True)
        self.assertEqual(self.inside(m1, name, f"head -n {count} /log").split(), [str(number + 1) for number in range(count)])
        self.assertEqual(cloud.objects("read", 50), 50)


if __name__ == "__main__":
    unittest.main(verbosity=2)
