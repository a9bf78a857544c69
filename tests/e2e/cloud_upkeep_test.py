"""The commands for a running cloud, and the other ways to create one."""

import json
import re
import shutil
import unittest

from cloud_e2e import CLOUD_SECONDS, GATEWAY, CloudTest
from troupe_e2e import eventually, run

# Notes its arguments, and restarts nothing.
APT_GET = '#!/bin/sh\necho "$@" >>/run/apt-get.log\n! test -e /run/apt-get.fails\n'


class Upkeep(CloudTest):
    def grown_cloud(self, **more):
        cloud = self.new_cloud(3)
        cloud.apply(cloud.preseed(**more))
        cloud[0].add_busybox()
        return cloud

    @staticmethod
    def pids(cloud):
        return {(one.member, note.name): note.read_text().split()[0] for one in cloud for note in one.dir.glob("cloud/running/*")}

    def test_maintenance_upgrade_and_shutdown(self):
        cloud = self.grown_cloud(ceph_options={"cephfs": True})
        m1, m2, m3 = cloud
        name, address = self.launch(m1, "web", "m2")
        m1.troupe("storage", "volume", "create", "remote-fs", "shared")
        cloud.await_clean()

        self.assertIn(f'{name}" is RESTARTED on', cloud.command(m1, "maintenance", "enter", "m2").stdout)
        self.assertNotEqual(m1.locations()[name], "m2")
        self.assertEqual([service for member, service in self.pids(cloud) if member == "m2" and service.startswith("ceph")], [])
        self.assertEqual(cloud.ceph("osd", "dump")["crush_node_flags"], {"m2-2": ["noout"]})
        self.assert_works(m1, name, address)
        cloud.command(m1, "maintenance", "exit", "m2")
        self.assertEqual((m1.locations()[name], cloud.ceph("osd", "dump")["crush_node_flags"]), ("m2", {}))

        for one in cloud:
            (one.home / "apt-get").write_text(APT_GET)
            (one.home / "apt-get").chmod(0o755)
            one.host.run("mount", "--bind", one.home / "apt-get", "/usr/bin/apt-get")
        m3.host.run("touch", "/run/apt-get.fails")
        self.assertIn("Upgrade the packages of m3: apt-get update has failed", cloud.command(m1, "upgrade", "--yes", check=False).stderr)
        m3.host.run("rm", "/run/apt-get.fails")
        before, init = self.pids(cloud), m1.get(f"/1.0/instances/{name}/state")["pid"]
        upgrade = cloud.begin(m1, "upgrade", "--yes")
        eventually(lambda: cloud.status().get("operation"), "the start of the upgrade", CLOUD_SECONDS)
        m1.stop()  # as the package does
        m1.start()
        self.assertIn("The cloud is upgraded", upgrade.communicate(timeout=CLOUD_SECONDS)[0])
        self.assertRegex(m2.host.run("cat", "/run/apt-get.log").stdout, r"^update\ninstall --only-upgrade .* ceph-osd .* ovn-host\n")
        after = self.pids(cloud)
        self.assertEqual((after.keys(), before.items() & after.items()), (before.keys(), set()))
        self.assertEqual(m1.get(f"/1.0/instances/{name}/state")["pid"], init)
        self.assert_works(m1, name, address)

        stopped = m1.name("stopped")
        m1.create(stopped)
        cloud.command(m3, "shutdown", "--yes")
        self.assertEqual({service for _, service in self.pids(cloud)}, {"ovn-controller", "ovs-vswitchd", "ovsdb-server"})
        self.assertEqual([one.member for one in cloud if "remote-fs" in one.host.run("findmnt").stdout], [])
        self.assertIn("The cloud is shut down", cloud.command(m1, "upgrade", "--yes", check=False).stderr)
        cloud.cut_power(*cloud)
        for one in cloud:
            one.start()
        cloud.await_online()
        cloud.command(m2, "start")
        self.assertEqual((m1.status(name), m1.status(stopped)), ("Running", "Stopped"))
        self.assert_works(m1, name, address)
        self.assertEqual(m1.get("/1.0")["config"]["cluster.healing_threshold"], "30")
        self.assertNotIn("noout", cloud.ceph("osd", "dump")["flags"])
        m1.troupe("storage", "volume", "delete", "remote-fs", "shared")

    def test_disks_and_members_come_and_go(self):
        cloud = self.grown_cloud()
        m1, m2, m3 = cloud
        name, address = self.launch(m1, "web", "m3")
        self.assertIn("no place for all 3 copies", cloud.command(m1, "disk", "remove", "m2", m2.disk, "--yes", check=False).stderr)
        self.assertIn("no place for all 3 copies", cloud.command(m1, "remove", "m3", "--yes", check=False).stderr)
        self.assertIn("troupe cloud remove", m1.troupe("cluster", "remove", "m3", check=False).stderr)

        second = cloud.add_disk(m2)
        run("mkfs.ext4", "-q", second)
        self.assertIn("holds data (ext4)", cloud.command(m1, "disk", "add", "m2", second, check=False).stderr)
        self.assertIn("ext4", run("wipefs", second).stdout)
        cloud.command(m1, "disk", "add", "m2", second, "--wipe")
        cloud.command(m1, "disk", "remove", "m2", m2.disk, "--yes")
        self.assertEqual([disk["path"] for disk in cloud.status()["members"][1]["disks"]], [second])
        self.assertEqual((cloud.footprint(m2)["disk"], len(cloud.ceph("osd", "dump")["osds"])), ((True, 0), 3))

        # The role goes to a new failure domain, and the copies follow.
        m4 = cloud.add_host()
        cloud.apply(cloud.preseed([m4]), "add")
        self.assertEqual(cloud.services()["m4"], ["osd", "ovn-chassis"])
        for member, domain in (("m1", "a"), ("m2", "b"), ("m3", "b"), ("m4", "rack 3")):
            m1.must("PATCH", f"/1.0/cluster/members/{member}", {"failure_domain": domain})

        def monitors():
            return [member for member, services in cloud.services().items() if "mon" in services]
        eventually(lambda: monitors() == ["m1", "m2", "m4"], "a monitor in each domain", CLOUD_SECONDS)
        eventually(lambda: cloud.ceph("osd", "pool", "get", "lxd_remote", "crush_rule")["crush_rule"] == "troupe-rack", "copies in each domain", CLOUD_SECONDS)

        cloud.command(m2, "remove", "m1", "--yes")
        self.assertEqual(cloud.ovn_servers(m2), 2 * [[m2.ip, m3.ip, m4.ip]])
        self.assertEqual(cloud.ceph("quorum_status", at=m2)["quorum_names"], ["m2-2", "m4-4", "m3-3"])
        left = cloud.footprint(m1)
        self.assertEqual([left[key] for key in ("clustered", "services", "files", "disk", "directory")], [False, [], [], (True, 0), False])
        cloud.await_clean(m2)
        self.assert_works(m2, name, address)

    def test_the_role_of_an_offline_member_moves(self):
        cloud = self.new_cloud(4)
        m1, m2, m3, m4 = cloud
        cloud.apply(cloud.preseed(ceph=False))
        m1.must("PATCH", "/1.0", {"config": {"cluster.offline_threshold": "5", "cloud.replace_after": "6"}})
        cloud.cut_power(m1)
        eventually(lambda: cloud.services(m2)["m4"] == ["ovn-central", "ovn-chassis"] and cloud.status(m2)["members"][3]["status"] == "Online", "a new database server", CLOUD_SECONDS)
        self.assertEqual(cloud.ovn_servers(m2), 2 * [[m2.ip, m3.ip, m4.ip]])
        m1.start()
        eventually(lambda: not cloud.status(m2)["problems"] and not list(m1.dir.glob("cloud/*/control-*")), "the return of m1", CLOUD_SECONDS)
        self.assertEqual({service for member, service in self.pids(cloud) if member == "m1"}, {"ovn-controller", "ovs-vswitchd", "ovsdb-server"})

    def test_an_instance_with_a_cephfs_volume_outlives_the_metadata_server(self):
        cloud = self.grown_cloud(ceph_options={"cephfs": True})
        (active,) = cloud.ceph("fs", "get", "lxd_cephfs")["mdsmap"]["info"].values()
        lost, other, _ = sorted(cloud, key=lambda one: not active["name"].startswith(one.member))
        name, address = self.launch(cloud[0], "web", lost.member)
        other.troupe("storage", "volume", "create", "remote-fs", "shared")
        other.must("PATCH", f"/1.0/instances/{name}", {"devices": {"shared": {"type": "disk", "pool": "remote-fs", "source": "shared", "path": "/shared"}}})
        self.inside(other, name, "echo kept | dd of=/shared/file conv=fsync")
        cloud.await_clean()
        cloud.cut_power(lost)
        eventually(lambda: other.locations()[name] != lost.member, "the failover", CLOUD_SECONDS)
        self.assert_works(other, name, address)
        self.assertEqual(self.inside(other, name, "cat /shared/file"), "kept")

    def test_a_backup_brings_back_a_cloud_whose_databases_are_lost(self):
        cloud = self.grown_cloud()
        m1, m2, m3 = cloud
        name, _ = self.launch(m1, "web", "m2")
        m1.turn("stop", name, force=True)
        m1.troupe("cluster", "backup", m1.home / "backup")
        cloud.cut_power(*cloud)
        for one in cloud:
            shutil.rmtree(one.dir / "database")
            one.start()
        shutil.rmtree(next(m3.dir.glob("cloud/*/osd-*/whoami")).parent)  # it is rebuilt from the disk
        cloud.members[1:] = m3, m2  # they get other ids
        cloud.form()
        m1.troupe("cluster", "restore", "--file", m1.home / "backup", "--yes", timeout=CLOUD_SECONDS)
        m1.turn("start", name)
        self.assert_works(m1, name, m1.address(name, CLOUD_SECONDS))
        cloud.await_clean()


class Creation(CloudTest):
    def test_questions_and_multicast_with_one_interface(self):
        cloud = self.new_cloud(2)
        m1, m2 = cloud
        asking = cloud.begin(m1, "init", "--expect", "1", stdin=f"\nm1:{m1.disk} m2:{m2.disk}\nno\n\n\n\n\nyes\n")
        passphrase = next(found[1] for line in asking.stdout if (found := re.match("Passphrase: (.*)", line)))
        self.addCleanup(self.enterContext(cloud.begin(m2, "join", stdin=passphrase.upper() + "\n")).kill)
        self.addCleanup(asking.stdout.close)
        shown = asking.stdout.read()
        self.assertEqual(asking.wait(), 0, shown)
        self.assertRegex(shown, r"m2:eth0 .* has an address")
        self.assertEqual(cloud.ceph("osd", "pool", "get", "lxd_remote", "size")["size"], 2)
        for one in cloud:
            one.host.ip("link set ext up", f"address add 203.0.113.1{one.ip[-1]}/24 dev ext")
        m1.add_busybox()
        self.assert_works(m1, *self.launch(m1, "web", "m2"))  # through NAT

    def test_a_fan_with_multicast_and_no_disks(self):
        cloud = self.new_cloud(2)
        preseed = {"initiator": "m1", "lookup_subnet": "10.77.0.0/24", "session_passphrase": "x", "systems": [{"name": "m2"}, {"name": "m1"}]}
        cloud.apply(preseed)
        self.assertEqual(cloud[1].get("/1.0/profiles/default")["devices"],
                         {"eth0": {"type": "nic", "name": "eth0", "network": "troupefan0"}, "root": {"type": "disk", "path": "/", "pool": "local"}})
        self.assertEqual(json.loads(cloud[1].troupe("bus", "call", "cloud.view").stdout)["state"], "ready")
        self.assertEqual(cloud.command(cloud[1], "status").returncode, 0)

    def test_with_members_that_serve_no_typed_requests(self):
        cloud = self.new_cloud(2)
        m1, m2 = cloud
        m2.must("POST", "/internal/faults", {"arm": "member/calls=fail"})
        cloud.apply(cloud.preseed())
        self.assertEqual(m1.get("/1.0/networks/UPLINK?target=m2")["config"]["parent"], "ext")
        cloud.command(m1, "maintenance", "enter", "m2", "--force")
        self.assertEqual(m1.members()["m2"]["status"], "Evacuated")
        for command in (("maintenance", "exit", "m2"), ("shutdown", "--yes"), ("start",)):
            cloud.command(m1, *command)
        self.assertEqual((m1.members()["m2"]["status"], cloud.status()["state"]), ("Online", "ready"))

    def test_a_gateway_that_does_not_answer_fails_it(self):
        cloud = self.new_cloud(1)
        cloud.switch.ip(f"address delete {GATEWAY}/24 dev outside")
        self.assertIn("m1: The test instance does not reach the uplink's gateway", cloud.apply(cloud.preseed(ceph=False), check=False).stderr)
        self.assertEqual((cloud.status()["state"], cloud[0].get("/1.0/instances")), ("creating", []))
        self.assertIn("other settings", cloud.apply(cloud.preseed(), check=False).stderr)
        cloud.switch.ip(f"address add {GATEWAY}/24 dev outside")
        self.assertIn("The cloud is ready", cloud.command(cloud[0], "init").stdout)

    def test_direct_networks(self):
        for parent in ("ext", "br0"):
            with self.subTest(parent):
                cloud = self.new_cloud(1)
                cloud[0].host.ip("link set ext up", *(("link add br0 up type bridge", "link set ext master br0") if parent == "br0" else ()))
                server = cloud.begin_dhcp()
                try:
                    cloud.apply(cloud.preseed(ceph=False, uplink=parent, ovn={}, network={"type": "direct"}))
                finally:
                    server.kill()
                    server.wait()
                nic = cloud[0].get("/1.0/profiles/default")["devices"]["eth0"]
                self.assertEqual(nic.get("parent") or cloud[0].get("/1.0/networks/default")["type"], {"ext": "macvlan", "br0": "br0"}[parent])


if __name__ == "__main__":
    unittest.main()
