"""A cloud of three members on the kernel's RBD and datapath. cloud_test.py runs this inside the emulated host."""

import unittest

from cloud_e2e import CLOUD_SECONDS, Cloud, CloudTest
from troupe_e2e import eventually


class KernelDrivers(CloudTest):
    def assert_works_on_the_kernel(self, member, name, address):
        self.assert_works(member, name, address)
        self.assertRegex(self.inside(member, name, "cat /proc/mounts"), r"/dev/rbd\d+ / ")
        self.assertIn("ovs-system", Cloud.interfaces(member))

    def test_an_instance_outlives_its_member(self):
        cloud = self.new_cloud(3)
        m1, _, m3 = cloud
        cloud.apply(cloud.preseed())
        m1.add_busybox()
        name, address = self.launch(m1, "web", "m3")
        self.assert_works_on_the_kernel(m1, name, address)
        cloud.cut_power(m3)
        eventually(lambda: m1.locations()[name] != "m3", "the failover", CLOUD_SECONDS)
        self.assert_works_on_the_kernel(m1, name, address)


if __name__ == "__main__":
    unittest.main()
