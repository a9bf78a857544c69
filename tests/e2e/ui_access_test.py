"""The web UI over HTTPS: the ways in, and what rights show of it. And in a cluster."""

import os
import pathlib
import tempfile
import unittest

import oidc_provider
from cluster_e2e import ClusterTest
from https_e2e import HttpsTest
from identities import Identity
from ui_stage import SCENES, need_browser, play


class Access(HttpsTest):
    driver = "dir"

    @classmethod
    def prepare(cls):
        need_browser()
        cls.keys = tempfile.TemporaryDirectory()
        cls.addClassCleanup(cls.keys.cleanup)
        cls.process_env = {"SSL_CERT_FILE": str(oidc_provider.certificate_in(pathlib.Path(cls.keys.name))[0])}

    def test_ways_in_and_rights(self):
        client = Identity(self.folder, "browser")
        self.daemon.lxc("config", "trust", "add", client.crt)
        issuer = None
        if oidc_provider.installed():
            provider = oidc_provider.Provider(pathlib.Path(self.keys.name), f"{self.url}/oidc/callback")
            self.addCleanup(provider.close)
            issuer = provider.issuer
        play("access.mjs", self.daemon, url=self.url, crt=str(client.crt), key=str(client.key), issuer=issuer)


class InCluster(ClusterTest):
    @classmethod
    def setUpClass(cls):
        need_browser()
        super().setUpClass()

    def test_members_and_their_instances(self):
        last = self.cluster[2]
        play("cluster.mjs", self.cluster[0], {"kill m3": last.kill, "start m3": last.start}, other=str(self.cluster[1].dir))

    @unittest.skipUnless(os.environ.get("TROUPE_WRITE_DOCS"), "TROUPE_WRITE_DOCS=1 has it write the picture of the overview")
    def test_a_picture_of_the_overview(self):
        play("overview_picture.mjs", self.cluster[0], folder=str(SCENES.parents[1] / "docs/pictures"), minutes=int(os.environ.get("TROUPE_MINUTES", 10)))


if __name__ == "__main__":
    unittest.main()
