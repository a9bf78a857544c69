"""packaging/repository: apt accepts its signature, finds pinned versions, and refuses a changed index."""

import os
import pathlib
import platform
import tempfile
import unittest

from troupe_e2e import run

SCRIPT = pathlib.Path(__file__).resolve().parents[2] / "packaging/repository"


class Repository(unittest.TestCase):
    def publish(self, home, version, env):
        (home / "root/DEBIAN").mkdir(parents=True, exist_ok=True)
        (home / "root/DEBIAN/control").write_text(f"Package: troupe\nVersion: {version}\nArchitecture: all\nMaintainer: Test <test@example.org>\nDescription: test\n")
        (home / version).mkdir()
        run("dpkg-deb", "--build", home / "root", home / version)
        run(SCRIPT, home / version, home / "repository", "test@example.org", env=env)

    def test_apt_uses_it(self):
        home = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        env = {**os.environ, "GNUPGHOME": str(home), "APT_CONFIG": str(home / "apt.conf")}
        self.addCleanup(run, "gpgconf", "--kill", "all", env=env)
        for directory in ("etc/apt/apt.conf.d", "etc/apt/preferences.d", "var/lib/apt/lists/partial", "var/cache/apt/archives/partial"):
            (home / directory).mkdir(parents=True)
        (home / "apt.conf").write_text(f'Dir "{home}"; Dir::State::status "/dev/null"; APT::Sandbox::User "root";')
        run("gpg", "--batch", "--passphrase", "", "--quick-generate-key", "test@example.org", "ed25519", env=env)
        suite = platform.freedesktop_os_release()["VERSION_CODENAME"]
        index = home / f"repository/dists/{suite}/InRelease"
        (home / "etc/apt/sources.list").write_text(f"deb [signed-by={home}/repository/troupe.asc] copy:{home}/repository {suite} main\n")
        self.publish(home, "1.0.9~deb12", env)
        earlier, version = index.read_text(), "1.1.0~deb12"
        self.publish(home, version, env)
        index.write_text(earlier)  # as after a crash before the last step
        run("apt-get", "update", "--error-on=any", env=env)
        self.assertIn("Candidate: 1.0.9~deb12", run("apt-cache", "policy", "troupe", env=env).stdout)
        for stored in (home / "var/lib/apt/lists").glob("*Release"):
            stored.unlink()
        next((home / version).glob("*.deb")).write_text("another build of that version")
        self.assertIn("differs from the published file", run(SCRIPT, home / version, home / "repository", "test@example.org", env=env).stderr)
        run("apt-get", "update", "--error-on=any", env=env)
        self.assertIn("Candidate: 1.1.0~deb12", run("apt-cache", "policy", "troupe", env=env).stdout)
        (home / "etc/apt/preferences.d/troupe").write_text("Package: troupe*\nPin: version 1.0.*\nPin-Priority: 990\n")
        self.assertIn("Candidate: 1.0.9~deb12", run("apt-cache", "policy", "troupe", env=env).stdout)
        index.write_text(index.read_text().replace("Label: Troupe", "Label: Forged"))
        for stored in (home / "var/lib/apt/lists").glob("*Release"):
            stored.unlink()
        self.assertNotEqual(run("apt-get", "update", "--error-on=any", env=env, check=False).returncode, 0)


if __name__ == "__main__":
    unittest.main()
