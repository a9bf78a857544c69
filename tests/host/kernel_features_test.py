"""The end-to-end tests that need what a build machine's kernel may lack: cgroup v2 alone, AppArmor, project quotas, VLANs, ipvlan and TPMs."""

import unittest

from real_host import RealHostTest


class KernelFeaturesTest(RealHostTest):
    @classmethod
    def prepare(cls, daemon, work, payload):
        daemon.add_busybox()

    def test_isolation(self):
        self.run_inside("e2e/isolation_test.py")

    def test_cgroup_v2(self):
        self.run_inside("e2e/cgroup2_test.py")
        self.run_inside("e2e/keys_test.py", "KeysTest.test_what_counts_at_the_next_start", "KeysTest.test_a_profile_reaches_who_runs")
        self.run_inside("e2e/lxcfs_test.py", "LxcfsTest.test_limits_are_seen_and_followed", "LxcfsTest.test_lxcfs_ends_and_begins_anew")

    def test_apparmor(self):
        self.run_inside("e2e/apparmor_test.py")

    def test_project_quotas(self):
        self.run_inside("e2e/quota_test.py", "OnProjects", "OnXfsProjects")

    def test_devices(self):
        cases = ("vlans_of_a_bridge", "cards_on_vlans_of_a_link", "a_shared_link", "a_tpm", "nodes_of_the_host")
        self.run_inside("e2e/devices_test.py", *(f"DevicesTest.test_{case}" for case in cases))
        self.run_inside("e2e/networks_test.py", "ParentNetworksTest.test_networks_on_a_vlan")


if __name__ == "__main__":
    unittest.main(verbosity=2)
