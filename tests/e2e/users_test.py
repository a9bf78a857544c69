"""Access without a client certificate: the users of a multi-user host, and bearer tokens. And tokens that expire."""

import grp
import json
import os
import pwd
import shutil
import subprocess
import unittest

from https_e2e import HttpsTest
from resource_state import must
from troupe_e2e import BIN, DaemonTest, eventually, run


class MultiUser(DaemonTest):
    driver = "dir"
    GROUP = grp.getgrnam("users")
    USERS = [pwd.getpwnam(name) for name in ("games", "news")]  # accounts that every Debian has

    @classmethod
    def furnish(cls):
        cls.daemon.stop()
        cls.daemon.launcher = ["sh", "-c", 'exec "$@" --user-group users', "sh"]
        cls.daemon.start()
        cls.client = shutil.copy(BIN / "troupe", cls.daemon.home)  # the build directory may be closed to others
        cls.daemon.troupe("image", "export", "busybox", cls.daemon.home / "image")
        cls.image = next(cls.daemon.home.glob("image*"))
        cls.image.chmod(0o644)

    def as_user(self, user, *words, groups=(GROUP.gr_gid,)):
        env = {"PATH": os.environ["PATH"], "TROUPE_DIR": str(self.daemon.dir), "HOME": "/nonexistent"}
        return subprocess.run([self.client, *words], user=user.pw_uid, group=user.pw_gid, extra_groups=groups, env=env, cwd="/",
                              stdin=subprocess.DEVNULL, capture_output=True, text=True)

    def must_as(self, user, *words):
        done = self.as_user(user, *words)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout

    def test_each_user_gets_a_restricted_project_at_the_first_use(self):
        (first, second), name = self.USERS, self.daemon.name("own")
        self.assertIn("Permission denied", self.as_user(first, "list", groups=()).stderr)
        for user in self.USERS:
            self.addCleanup(self.daemon.troupe, "apply", "-f", "-", "--prune", "--yes", stdin=f"name: user-{user.pw_uid}")
        self.must_as(first, "image", "import", str(self.image), "--alias", "busybox")
        project = f"user-{first.pw_uid}"
        self.addCleanup(self.daemon.troupe, "image", "delete", "busybox", "--project", project)
        self.must_as(first, "launch", "busybox", name)
        self.addCleanup(self.daemon.troupe, "delete", "-f", name, "--project", project)
        self.assertEqual(self.must_as(first, "exec", name, "--", "hostname"), name + "\n")
        self.assertEqual(self.daemon.get(f"/1.0/projects/{project}")["config"]["restricted"], "true")
        self.assertEqual(self.must_as(second, "list", "-f", "csv"), "")
        for user, words in ((second, ["list", "--project", project]), (first, ["list", "--project", "default"]), (first, ["config", "set", name, "security.privileged=true"]),
                            (first, ["config", "device", "add", name, "etc", "disk", "source=/etc", "path=/host"]), (first, ["project", "set", project, "restricted=false"]),
                            (first, ["config", "set", "user.a=b"])):
            self.assertEqual(self.as_user(user, *words).returncode, 1, words)

    def test_a_project_follows_the_template_and_its_disks_have_the_permissions_of_its_user(self):
        user, name, data = pwd.getpwnam("mail"), self.daemon.name("own"), self.daemon.home / "data"
        project = f"user-{user.pw_uid}"
        (data / "closed/inner").mkdir(parents=True)
        (data / "closed/inner/file").write_text("private")
        (data / "closed").chmod(0o700)
        must(self.daemon, "POST", "/1.0/projects", {"name": "template", "config": {
            "restricted": "false", "features.images": "false", "trash.expiry": "0d", "restricted.devices.disk": "allow", "restricted.devices.disk.paths": str(data)}})
        self.addCleanup(must, self.daemon, "DELETE", "/1.0/projects/template")
        self.daemon.troupe("profile", "set", "default", "environment.SITE=north", "--project", "template")
        self.daemon.troupe("config", "set", "users.template=template")
        self.addCleanup(self.daemon.troupe, "config", "unset", "users.template")
        self.assertIn("users.template", self.daemon.outcome("DELETE", "/1.0/projects/template")[1])
        self.addCleanup(self.daemon.troupe, "project", "delete", project, "--tenant", "--yes")
        self.must_as(user, "launch", "busybox", name)
        self.assertIn("SITE=north", self.must_as(user, "exec", name, "--", "env"))
        self.assertEqual(self.daemon.get(f"/1.0/projects/{project}")["config"]["restricted"], "true")
        self.assertEqual(self.daemon.get(f"/1.0/networks/{project}")["config"]["security.isolated"], "true")
        add_disk = ("config", "device", "add", name, "data", "disk", f"source={data}/closed/inner", "path=/data")
        self.assertIn("Permission denied", self.as_user(user, *add_disk).stderr)
        os.chown(data / "closed", user.pw_uid, 0)
        self.must_as(user, *add_disk)
        self.must_as(user, "restart", "-f", name)
        self.assertEqual(self.must_as(user, "exec", name, "--", "cat", "/data/file"), "private")
        self.daemon.troupe("project", "delete", project, "--tenant", "--yes")
        self.assertEqual(self.daemon.request("GET", f"/1.0/networks/{project}")[0], 404)
        self.assertEqual(self.must_as(user, "list", "-f", "csv"), "")


class Tokens(HttpsTest):
    driver = "dir"

    def status(self, token, method="GET", path="/1.0/profiles/default", body=None):
        return self.call(method, path, body, headers={"Authorization": f"Bearer {token}"})[0]

    def test_a_bearer_token_has_the_permissions_of_its_groups_until_it_is_revoked(self):
        must(self.daemon, "POST", "/1.0/auth/groups", {"name": "viewers", "permissions": [{"entity_type": "project", "url": "/1.0/projects/default", "entitlement": "viewer"}]})
        self.daemon.troupe("auth", "identity", "create", "bearer/ci", "--groups", "viewers")
        old, token = (self.daemon.troupe("auth", "identity", "token", "issue", "bearer/ci", "--expiry", "1d").stdout.strip() for _ in range(2))
        self.assertEqual([self.status(token), self.status(token, "PATCH", body={"description": "x"}), self.status(old), self.status(token[:-4] + "AAAA")], [200, 403, 401, 401])

        env = {**self.daemon.env, "LXD_CONF": str(self.folder / "conf"), "LXD_AUTH_BEARER_TOKEN": token}
        run(BIN / "troupe", "remote", "add", "ci", self.url, "--accept-certificate", env=env)
        self.assertIn("default", run(BIN / "troupe", "profile", "list", "ci:", env=env).stdout)
        self.daemon.troupe("auth", "identity", "token", "revoke", "bearer/ci")
        self.assertEqual(self.status(token), 401)
        brief = self.daemon.troupe("auth", "identity", "token", "issue", "bearer/ci", "--expiry", "1S").stdout.strip()
        eventually(lambda: self.status(brief) == 401, "the expiry of the token")
        self.assertNotIn(brief, json.dumps(self.daemon.get("/1.0/events/history?all-projects=true&limit=1000")))

    def test_a_login_link_expires(self):
        self.assertIn("within an hour", self.daemon.troupe("ui", "--link", "phone").stderr)
        pending, = [one["metadata"] for one in self.daemon.get("/1.0/operations?recursion=1")["running"] if one["class"] == "token"]
        self.assertGreater(pending["expiresAt"], "2")


if __name__ == "__main__":
    unittest.main()
