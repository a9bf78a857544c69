"""The web UI sets up a cloud on the members of a cluster."""

import unittest
import unittest.mock

from cloud_e2e import CLOUD_SECONDS, OVN, CloudTest
from troupe_e2e import run
from ui_stage import need_browser, play


class Page(CloudTest):
    def test_set_up_and_delete(self):
        need_browser()
        cloud = self.new_cloud(2).form()
        before = [cloud.footprint(one) for one in cloud]
        run("mkfs.ext4", "-q", cloud[1].disk)
        with unittest.mock.patch.dict(cloud[0].env, PATIENCE=str(1000 * CLOUD_SECONDS)):
            play("cloud.mjs", cloud[0], disks={one.member: one.disk for one in cloud}, spare=cloud.add_disk(cloud[1]), ovn=OVN)
        self.assertEqual([cloud.footprint(one) for one in cloud], before)


if __name__ == "__main__":
    unittest.main()
