"""`troupe backup status`, and the drills that it reports."""

import unittest

from jobs_e2e import JobTest, open_warnings
from troupe_e2e import eventually

UNPROTECTED = "Data has no backup or replica"


class Status(JobTest):
    driver = "dir"

    def column(self, letter):
        return dict(row.split(",", 1) for row in self.daemon.troupe("backup", "status", "-c", "n" + letter, "-f", "csv").stdout.splitlines())

    def test_the_status_follows_the_repository(self):
        self.volume("loose")
        name, renamed, job = self.container("web"), self.name("web-2"), self.job("status", {"instances": "web-*"})
        self.daemon.lxc("config", "device", "add", name, "share", "disk", f"source={self.disk('share', '1m')}", "path=/share")
        job.run()
        self.daemon.lxc("rename", name, renamed)
        self.container("web")
        self.assertEqual(self.column("s"), {renamed: "OK", name: "UNPROTECTED", "default/loose": "UNPROTECTED"})
        self.assertIn("(disk share)", self.column("u")[renamed])
        self.assertIn(": 2", self.refusal("backup", "status", "--check"))
        self.assertRegex(self.daemon.request("GET", "/1.0/metrics")[1].decode(), r'troupe_unprotected\{.*"default/loose".*\} 1')
        eventually(lambda: "loose" in open_warnings(self.daemon).get(UNPROTECTED, ""), "the warning")
        job.set({"instances": ""})
        job.run()
        self.daemon.troupe("backup", "status", "--check")
        eventually(lambda: UNPROTECTED not in open_warnings(self.daemon), "the end of the warning")
        job.shell("rm snapshots/*", job.repository)
        job.act("verify")
        self.assertEqual(set(self.column("b").values()), {"never"})

    def test_a_drill_cannot_reach_production(self):
        file = self.volume("data") / "file"
        db, web, job = self.container("db"), self.container("web"), self.job("drill")
        self.daemon.lxc("storage", "volume", "attach", "default", "data", db, "/data")
        self.daemon.lxc("config", "device", "add", db, "share", "disk", f"source={self.disk('host', '1m')}", "path=/share")
        self.daemon.turn("start", db)
        self.daemon.exec(db, "sh", "-c", "echo real | tee /data/file >/share/file")
        job.run()
        resources = lambda: self.daemon.get("/1.0/ids?all-projects=true")
        before = resources()
        self.assertEqual(set(self.column("T").values()), {"never"})
        self.addCleanup(job.command, "drill", "--end", check=False)
        job.command("drill", "--keep")
        self.assertIn("earlier drill", self.refusal("backup-job", "drill", job.name))
        [project] = [url.split("/")[-1] for url in self.daemon.get("/1.0/projects") if "drill" in url]
        inside = lambda script: self.daemon.lxc("exec", db, "--project", project, "--", "sh", "-c", script, check=False)
        self.assertEqual(inside("cat /data/file /share/file; echo drill | tee /data/file").stdout, "real\ndrill\n")
        peer = eventually(lambda: self.daemon.lxc_out("list", web, "--project", project, "-c", "4", "-f", "csv"), "an address").split()[0]
        eventually(lambda: inside(f"ping -c1 -W1 {peer}").returncode == 0, "an answer of the other copy")
        for address in (self.daemon.address(db), f"{self.daemon.subnet}.1"):
            self.assertNotEqual(inside(f"ping -c1 -W1 {address}").returncode, 0, address)
        self.assertEqual(job.run()["metadata"]["stored"], 3)
        job.command("drill", "--end")
        self.assertEqual((resources(), file.read_text()), (before, "real\n"))
        self.assertNotIn("never", self.column("T").values())


if __name__ == "__main__":
    unittest.main(verbosity=2)
