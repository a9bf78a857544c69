"""The main path of the web UI in Firefox, against a cluster of three."""

import shutil
import unittest

from cluster_e2e import ClusterTest
from troupe_e2e import require
from ui_stage import play


class InFirefox(ClusterTest):
    def test_the_main_path(self):
        require(shutil.which("firefox-esr"), "firefox-esr")
        play("firefox.mjs", self.cluster[0], firefox=shutil.which("firefox-esr"))


if __name__ == "__main__":
    unittest.main()
