"""The AppArmor profile of each container, where the kernel has AppArmor (tests/host/kernel_features_test.py); elsewhere, that nothing claims to have one."""

import pathlib
import signal
import unittest

from troupe_e2e import APPARMOR, DaemonTest, eventually

HAS_IT = APPARMOR.exists()
NOT_FOUND = 127  # the exit status of a shell that lacks the program


class ApparmorTest(DaemonTest):
    driver = "dir"

    def launch(self, word, *options):
        name = self.daemon.launch(word, "busybox", *options)
        self.addCleanup(self.daemon.delete, name, check=False)
        return name

    def profiles(self, name):
        """Of a container, with their modes."""
        return [line for line in APPARMOR.read_text().splitlines() if name in line]

    def label(self, name):
        """Of its init, as the host sees it; inside everybody is unconfined in a policy namespace of its own."""
        return pathlib.Path(f"/proc/{self.daemon.get(f'/1.0/instances/{name}/state')['pid']}/attr/current").read_text()

    def can(self, name, script):
        """Whether the script succeeds. A missing program is a failure of the test, not a denial."""
        done = self.daemon.exec(name, "sh", "-c", script, check=False)
        self.assertNotEqual(done.returncode, NOT_FOUND, done.stderr)
        return done.returncode == 0

    def assert_cannot_read(self, name, path):
        self.assertIn("Permission denied", self.daemon.exec(name, "head", "-c", "1", path, check=False).stderr)

    @unittest.skipIf(HAS_IT, "this kernel has AppArmor")
    def test_lines_without_effect_are_refused(self):
        refused = self.daemon.lxc("launch", "busybox", self.daemon.name("none"), "-c", "raw.apparmor=deny /x w,", check=False)
        self.assertIn("have no effect: AppArmor is not enabled on this host", refused.stderr)
        self.assertEqual(self.daemon.outcome("PATCH", "/1.0/profiles/default", {"config": {"raw.apparmor": "deny /x w,"}})[0], 400)

    @unittest.skipUnless(HAS_IT, "this kernel has no AppArmor")
    def test_a_profile_comes_and_goes_with_its_container(self):
        name = self.launch("walled")
        self.assertEqual([line.rsplit(" ", 1)[1] for line in self.profiles(name)], ["(enforce)"])
        profile = self.profiles(name)[0].split()[0]
        self.assertIn(profile + "//&:" + profile + ":unconfined", self.label(name))
        self.assert_cannot_read(name, "/proc/kcore")
        self.daemon.exec(name, "sh", "-ec", "mkdir -p /t; mount -t tmpfs t /t; umount /t; hostname other")
        self.daemon.exec(name, "sh", "-c", "sleep 9 & kill $!")
        self.assertTrue(self.can(name, "unshare -U true"))  # as services with PrivateUsers= and rootless runtimes do
        before = self.daemon.get(f"/1.0/instances/{name}/state")["pid"]
        self.daemon.exec(name, "reboot", check=False)  # from inside, which may end it before it has: the same profile
        eventually(lambda: self.daemon.get(f"/1.0/instances/{name}/state")["pid"] not in (0, before), "its new life")
        self.assertIn(profile, self.label(name))
        self.daemon.stop(signal.SIGKILL)
        self.daemon.start()
        self.assertIn(profile, self.label(name))
        self.daemon.turn("stop", name, force=True)
        eventually(lambda: self.profiles(name) == [], "the end of its profile")  # cleared away behind the answer

    @unittest.skipUnless(HAS_IT, "this kernel has no AppArmor")
    def test_containers_that_share_a_compilation_stay_apart(self):
        names = [self.launch(word) for word in ("one", "two")]
        first, second = (self.profiles(name)[0].split()[0] for name in names)
        self.assertIn(f"{second}//&:{second}:unconfined", self.label(names[1]))
        self.assert_cannot_read(names[1], "/proc/kcore")
        self.assertFalse(self.can(names[1], f"printf 'changeprofile :{first}:unconfined' > /proc/self/attr/current"))
        for name in names:
            self.assertFalse((self.daemon.dir / "logs" / name / "apparmor").exists())  # nothing was compiled for it alone

    @unittest.skipUnless(HAS_IT, "this kernel has no AppArmor")
    def test_privileged_containers_do_not_reach_the_kernel_by_accident(self):
        name = self.launch("privileged", "-c", "security.privileged=true")
        self.assertTrue(self.can(name, "mkdir -p /t && mount -t tmpfs t /t && mount --bind /etc /t && umount /t"))
        sysrq = "umount /proc/sysrq-trigger; echo h > /proc/sysrq-trigger"  # liblxc's read-only mount would hide a missing rule
        for script in (sysrq, "mkdir -p /p; mount -t proc p /p", "mount -o remount,rw /proc/sys; echo 1 > /proc/sys/vm/drop_caches", "mkdir -p /d; mount -t debugfs d /d"):
            self.assertFalse(self.can(name, script), script)

    @unittest.skipUnless(HAS_IT, "this kernel has no AppArmor")
    def test_nesting_may_mount_what_a_runtime_needs(self):
        name = self.launch("nest", "-c", "security.nesting=true")
        self.assertTrue(self.can(name, "mkdir -p /p && mount -t proc p /p && umount /p"))
        self.assertFalse(self.can(name, "ls /dev/.lxc/proc/1"))

    @unittest.skipUnless(HAS_IT, "this kernel has no AppArmor")
    def test_lines_of_the_user_count(self):
        name = self.launch("raw", "-c", "raw.apparmor=deny /etc/passwd r,")
        self.assertTrue((self.daemon.dir / "logs" / name / "apparmor/profile").exists())  # so that the next start need not compile it
        self.assert_cannot_read(name, "/etc/passwd")
        self.daemon.lxc("config", "set", name, "raw.apparmor=")
        self.daemon.turn("restart", name, force=True)
        self.assertTrue(self.can(name, "cat /etc/passwd"))
        self.assertEqual(self.daemon.outcome("PATCH", f"/1.0/instances/{name}", {"config": {"raw.apparmor": "}\nprofile free {"}})[0], 400)
        self.daemon.lxc("config", "set", name, "raw.apparmor=no such rule")
        refused = self.daemon.lxc("restart", "-f", name, check=False)
        self.assertIn("raw.apparmor", refused.stderr)
        self.assertEqual(self.profiles(name), [])


if __name__ == "__main__":
    unittest.main()
