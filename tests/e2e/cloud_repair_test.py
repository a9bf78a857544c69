"""The commands that repair and extend a cloud, with real Ceph and OVN. The simulation has all pairs of command and damage."""

import glob
import json
import os
import signal
import unittest

from cloud_e2e import CLOUD_SECONDS, OVN, CloudTest, head_of, is_osd
from troupe_e2e import eventually, run

OBJECTS = 20
FAILING_SMART = {"smart_status": {"passed": False}, "nvme_smart_health_information_log": {"percentage_used": 97}}


class Repair(CloudTest):
    def with_data(self, count, **more):
        self.cloud = self.new_cloud(count)
        self.cloud.apply(self.cloud.preseed(**more))
        self.cloud[0].add_busybox()
        self.cloud.objects("write", OBJECTS)
        return self.cloud

    def command(self, *words):
        return self.cloud.command(self.cloud[0], *words).stdout

    def refusal(self, *words):
        done = self.cloud.command(self.cloud[0], *words, check=False)
        self.assertNotEqual(done.returncode, 0, done.stdout)
        return done.stderr

    def await_problem(self, words):
        eventually(lambda: words in str(self.cloud.status()["problems"]), words, CLOUD_SECONDS)

    def assert_has_data(self):
        self.assertEqual(self.cloud.objects("read", OBJECTS), OBJECTS)

    def osds(self):
        return {one["uuid"]: one["up"] for one in self.cloud.ceph("osd", "dump")["osds"]}

    @staticmethod
    def pid_of(member, service):
        return int(next(member.dir.glob(f"cloud/running/{service}")).read_text().split()[0])

    def test_lost_quorum(self):
        m1, m2, m3 = cloud = self.with_data(3)
        name, address = self.launch(m1, "web", "m3")
        cloud.await_clean()
        cloud.cut_power(m2, m3)
        eventually(lambda: "troupe cluster recover" in cloud.command(m1, "start", "--dry-run", check=False).stderr, "the advice", CLOUD_SECONDS)
        self.assertIn("min_size", m1.troupe("cluster", "recover", "--yes", timeout=CLOUD_SECONDS).stdout)
        self.assert_has_data()
        self.assertEqual(cloud.ovn_servers(), 2 * [[m1.ip]])
        self.command("remove", "m3", "--force", "--yes")
        self.assert_works(m1, name, address)
        self.await_problem("single copy")
        cloud.apply(cloud.preseed([cloud.add_host()]), "add", "--replace", "m2")
        eventually(lambda: cloud.ceph("osd", "pool", "get", "lxd_remote", "min_size")["min_size"] == 2, "min_size", CLOUD_SECONDS)
        self.assert_has_data()

    def test_a_rack_gets_new_addresses(self):
        m1, _, _ = cloud = self.with_data(3)
        name, address = self.launch(m1, "web", "m2")
        self.command("shutdown", "--yes")
        cloud.cut_power(*cloud)
        for one in cloud:
            former, one.ip = one.ip, one.ip.replace("10.77.", "10.80.")
            one.host.ip(f"address add {one.ip}/24 dev eth0", f"address delete {former}/24 dev eth0")
            one.start()
        for one in cloud:
            one.troupe("cluster", "set-address", *(f"{each.member}={each.ip}" for each in cloud))
        eventually(lambda: [one["address"] for one in cloud.status()["members"]] == [one.ip for one in cloud], "the recovery", CLOUD_SECONDS)
        eventually(lambda: not cloud.status()["operation"], "its end", CLOUD_SECONDS)
        self.command("start")
        self.assert_works(m1, name, address)
        self.assert_has_data()
        eventually(lambda: cloud.ovn_servers() == 2 * [[one.ip for one in cloud]] and len(cloud.ceph("quorum_status")["quorum"]) == 3, "three of each", CLOUD_SECONDS)

    def test_dead_disk_broken_monitor_reboot_and_reinstallation(self):
        m1, m2, m3 = cloud = self.with_data(3, uplink="")
        name, _ = self.launch(m1, "web", "m2")
        cloud.await_clean()
        run("wipefs", "--all", "--force", m3.disk)
        os.kill(self.pid_of(m3, "ceph-osd-*"), signal.SIGKILL)
        self.await_problem("degraded")
        self.assertIn("troupe cloud disk replace m3 osd.", self.refusal("reboot", "--yes"))
        self.command("disk", "replace", "m3", m3.disk, m3.disk, "--wipe", "--yes")

        (next(m2.dir.glob("cloud/*/control-*/mon/store.db")) / "CURRENT").write_text("damaged")
        os.kill(self.pid_of(m2, "ceph-mon"), signal.SIGKILL)
        eventually(lambda: "mon" in cloud.status()["members"][1]["service_problems"], "the monitor's problem", CLOUD_SECONDS)
        self.assertIn("of m2 are deleted", self.command("recover", "--yes"))
        self.assertEqual(len(cloud.ceph("quorum_status")["quorum"]), 3)

        cloud.await_clean()
        for one in cloud:
            cloud.replace_program(one, "/usr/bin/systemctl", f'[ "$1" = reboot ] && touch {one.home}/reboots')
        reboot = cloud.begin(m1, "reboot", "--yes")
        for one in (m2, m3, m1):
            eventually(lambda: (one.home / "reboots").exists() or reboot.poll(), f"the reboot of {one.member}", CLOUD_SECONDS)
            cloud.cut_power(one)
            cloud.renew_boot_id(one)
            one.start()
        reboot.communicate()  # it has ended with m1
        eventually(lambda: not cloud.status()["operation"], "the end of the job", CLOUD_SECONDS)
        self.assertEqual(([one["status"] for one in m1.members().values()], m1.locations()[name]), (3 * ["Online"], "m2"))

        before = self.osds()
        cloud.cut_power(m3)
        self.await_problem("m3 is offline")
        m4 = cloud.add_host()
        preseed = cloud.preseed([m4], uplink="")
        self.assertIn("No new server has a disk with an OSD of m3", cloud.apply(preseed, "add", "--replace", "m3", "--keep-disks", check=False).stderr)
        preseed["systems"][0]["storage"]["ceph"] = [{"path": m3.disk, "wipe": True}]
        cloud.apply(preseed, "add", "--replace", "m3", "--keep-disks")
        self.assertEqual((self.osds(), list(cloud.services())), (before, ["m1", "m2", "m4"]))
        self.assert_has_data()
        self.assertEqual(self.inside(m1, name, "cat /kept"), name)

    def test_services_are_added_later(self):
        self.cloud = cloud = self.new_cloud(3)
        cloud.apply(cloud.preseed(ceph=False, uplink=""))
        self.assertIn("after Ceph", self.refusal("service", "add", "cephfs", "--yes"))
        shown = self.command("service", "add", "ovn", "--ipv4-gateway", OVN["ipv4_gateway"], "--ipv4-range", OVN["ipv4_range"], "--yes")
        self.assertIn("m3: The free interface ext", shown)
        self.command("service", "add", "ceph", *(f"{one.member}:{one.disk}" for one in cloud[:2]), "--yes")
        self.command("service", "add", "cephfs", "--yes")
        self.assertIn("has ceph already", self.refusal("service", "add", "ceph", f"m3:{cloud[2].disk}", "--yes"))
        cloud.await_clean()
        cloud[0].add_busybox()
        cloud[0].lxc("profile", "device", "set", "default", "eth0", "network=default")
        self.assert_works(cloud[0], *self.launch(cloud[0], "web", "m3"))
        cloud[0].troupe("storage", "volume", "create", "remote-fs", "shared")

    @unittest.skipUnless(os.path.exists("/sys/module/dm_crypt"), "tests/host/cloud_test.py runs it with dm-crypt")
    def test_encrypted_disks(self):
        (m1,) = self.cloud = cloud = self.new_cloud(1)
        preseed, second = cloud.preseed(uplink=""), cloud.add_disk(m1)
        preseed["systems"][0]["storage"]["ceph"][0]["encrypt"] = True
        cloud.apply(preseed, "init", "--skip-gateway-test")
        cloud.objects("write", OBJECTS)
        (first,) = self.osds()
        cloud.cut_power(m1)
        run("cryptsetup", "close", f"troupe-osd-{first}")
        m1.start()
        self.assert_has_data()
        self.command("disk", "replace", "m1", m1.disk, second, "--yes")
        self.assert_has_data()
        self.assertEqual((any(head_of(m1.disk)), head_of(second)[:4]), (False, b"LUKS"))
        self.command("init", "--undo", "--yes")
        self.assertEqual((any(head_of(second)), glob.glob("/dev/mapper/troupe-osd-*")), (False, []))

    def test_one_server_with_classes_a_full_ceph_and_a_failing_disk(self):
        (m1,) = cloud = self.with_data(1, uplink="")
        fast, second = cloud.add_disk(m1, "2G"), cloud.add_disk(m1, "16G")
        self.assertIn("--class fast", self.refusal("pool", "quick", "fast", "--yes"))
        cloud.hold_recovery(True)
        replacement = cloud.begin(m1, "disk", "replace", "m1", m1.disk, fast, "--class", "fast", "--yes")
        m1.must("DELETE", cloud.await_progress("still needs the data"))
        replacement.communicate()
        self.await_problem("was interrupted")
        self.assertTrue(is_osd(m1.disk))
        cloud.hold_recovery(False)
        self.command("disk", "replace", "m1", m1.disk, fast, "--yes")
        self.assertEqual((is_osd(m1.disk), len(self.osds())), (False, 1))
        self.command("pool", "quick", "fast", "--yes")
        self.assertEqual(cloud.ceph("osd", "pool", "get", "lxd_quick", "crush_rule")["crush_rule"], "troupe-osd-fast")
        self.assertIn("needs more disks of the class fast", self.refusal("disk", "replace", "m1", fast, second, "--class", "slow", "--yes"))

        (disk,) = cloud.status()["members"][0]["disks"]
        for level in ("nearfull", "backfillfull", "full"):
            cloud.ceph("osd", f"set-{level}-ratio", f"{0.7 * disk['used'] / disk['size']:.4f}")
        self.await_problem("Ceph is full")
        self.assertIn("troupe cloud disk add", self.refusal("pool", "remote", "fast", "--yes"))
        self.command("pool", "quick", "all", "--yes")
        self.assertIn("troupe cloud disk", self.refusal("upgrade", "--skip-install", "--yes"))
        cloud.replace_program(m1, "/usr/sbin/smartctl", f"echo '{json.dumps(FAILING_SMART)}'; exit 8")
        self.command("disk", "replace", "m1", fast, second, "--yes")
        self.assert_has_data()
        self.await_problem("SMART reports")
        self.assertIn("SMART failing, 97% worn", cloud.command(m1, "status", "-c", "u", check=False).stdout)

        for _ in range(3):
            eventually(lambda: cloud.status()["members"][0]["status"] == "Online", "the OSD", CLOUD_SECONDS)
            os.kill(self.pid_of(m1, "ceph-osd-*"), signal.SIGTERM)
            eventually(lambda: cloud.status()["members"][0]["status"] != "Online", "its end", CLOUD_SECONDS)
        self.await_problem("crashed three times")
        self.command("disk", "add", "m1", second)
        self.assert_has_data()

        name, _ = self.launch(m1, "web", "m1")
        m1.host.ip("address add 10.77.0.101/24 dev eth0")
        m1.troupe("cluster", "set-address", "m1=10.77.0.101")
        self.await_problem("another address")
        self.assertIn(f"would lose their disks: default/{name}", self.refusal("recover", "--yes"))
        m1.turn("stop", name, force=True)
        self.command("recover", "--yes")
        m1.turn("start", name)
        self.assertEqual((self.inside(m1, name, "cat /kept"), cloud.status()["members"][0]["address"]), (name, "10.77.0.101"))


if __name__ == "__main__":
    unittest.main(verbosity=2)
