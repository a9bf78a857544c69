"""A guest with Debian's cloud-init keeps its SSH host key through a takeover, a recovery and a failover."""

import unittest

import takeover_cases
from cloud_init_test import BOOT_SECONDS, image_root, write_metadata
from identities import free_port
from jobs_e2e import PASSWORD, BackupJob
from troupe_e2e import Daemon

SETTINGS = "datasource_list: [LXD, None]\nssh_genkeytypes: [ed25519]\n"


def host_key(server, name):
    script = "until [ -e /run/cloud-init/result.json ]; do sleep 0.2; done; grep -q DataSourceLXD /run/cloud-init/result.json; cat /etc/ssh/ssh_host_ed25519_key.pub"
    return server.lxc("exec", name, "--", "sh", "-ec", script, timeout=BOOT_SECONDS).stdout.split()[1]


class SameMachine(takeover_cases.FurnishedServer):
    driver = "dir"

    @classmethod
    def furnish(cls):
        cls.guest = cls.daemon.name("guest")
        write_metadata(cls.daemon.home / "metadata.tar")
        cls.lxc("image", "import", cls.daemon.home / "metadata.tar", image_root(), "--alias", "cloud")
        cls.lxc("init", "cloud", cls.guest)
        cls.lxc("file", "push", "-", f"{cls.guest}/etc/cloud/cloud.cfg.d/99_zz.cfg", stdin=SETTINGS)
        cls.lxc("start", cls.guest)

    def server(self):
        daemon = Daemon("dir")
        self.addCleanup(daemon.close)
        return daemon.start()

    def test_only_a_copy_gets_a_new_host_key(self):
        name, key = self.guest, host_key(self.old, self.guest)
        self.takeover()
        self.assertEqual(host_key(self.daemon, name), key)
        self.takeover("--finish")
        self.old.unmount()

        recovered, standby = self.server(), self.server().set_up()
        job = BackupJob(self.daemon, "all", {"configuration": "true", "repository": str(recovered.home / "repository")})
        job.run()
        self.assertEqual(self.daemon.close(), [])
        recovered.troupe("backup", "recover", f"repository={job.repository}", f"password={PASSWORD}")
        recovered.turn("start", name)
        self.assertEqual(host_key(recovered, name), key)

        recovered.lxc("config", "set", f"core.https_address=127.0.0.1:{free_port()}")
        standby.troupe("replication-job", "create", "site", "source.token=" + recovered.lxc_out("config", "trust", "add", "--name", "standby").split()[-1])
        for verb in ("run", "failover"):
            standby.troupe("replication-job", verb, "site")
        self.assertEqual(host_key(standby, name), key)

        copy = recovered.name("copy")
        recovered.troupe("backup", "restore", job.name, name, copy)
        recovered.turn("start", copy)
        self.assertNotEqual(host_key(recovered, copy), key)


if __name__ == "__main__":
    unittest.main(verbosity=2)
