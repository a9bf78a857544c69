"""troupe doctor: its findings on a host with faults, its self-test and its report."""

import json
import pathlib
import re
import signal
import subprocess
import unittest

from driver_cases import members_of
from troupe_e2e import BIN, DaemonTest, eventually, run

LIMITS = pathlib.Path(__file__).resolve().parents[2] / "packaging/10-troupe.conf"
CONTAINER_ONLY = ("--self-test", "--vm-image", "none")


class Doctor(DaemonTest):
    def doctor(self, *options, host="true"):
        """`host`: a script that changes what only the doctor sees."""
        done = run("unshare", "-m", "sh", "-ec", f'{host}; exec "$@"', "-", BIN / "troupe", "doctor", "-f", "json", *options, env=self.daemon.env, check=False)
        findings = json.loads(done.stdout or self.fail(done.stderr))
        self.assertEqual(done.returncode, any(one["status"] == "error" for one in findings), done.stderr)
        return {one["check"]: one for one in findings}

    def resources(self):
        return [self.daemon.get(f"/1.0/{kind}?all-projects=true") for kind in ("projects", "instances", "images", "trash")]

    def test_low_limits_are_fixed_with_the_values_of_the_package(self):
        wanted = dict(re.findall(r"(?m)^-?([\w.-]+) = (\d+)", LIMITS.read_text()))
        values = {**dict.fromkeys(wanted, 4096), "fs.aio-nr": 4096, "user.max_user_namespaces": 0, "kernel.osrelease": "5.4.0-9"}
        found = self.doctor(host="mount -t tmpfs none /proc/sys; " + "; ".join(
            f"echo {value} | install -D /dev/stdin /proc/sys/{key.replace('.', '/')}" for key, value in values.items()))
        self.assertEqual(dict(found[key]["fix"][0].split()[2].split("=") for key in wanted), wanted)
        self.assertEqual([found[key]["status"] for key in ("fs.aio-max-nr", "user namespaces", "version", "fs.inotify.max_user_watches")], ["error"] * 3 + ["warning"])

    def test_missing_and_old_programs_are_named(self):
        old = self.daemon.home / "old"
        old.write_text("#!/bin/sh\necho qemu-img version 4.2.1\n")
        old.chmod(0o755)
        found = self.doctor(host=f"mount --bind /dev/null /usr/sbin/dnsmasq; mount --bind {old} /usr/bin/qemu-img; mount -t tmpfs none /usr/share/OVMF")
        self.assertEqual([(found[key]["status"], *found[key]["fix"]) for key in ("dnsmasq", "UEFI", "rsync")],
                         [("error", "apt install dnsmasq-base"), ("warning", "apt install ovmf"), ("ok",)])
        self.assertIn("4.2.1 is older than 6.2", found["qemu-img"]["message"])

    def test_firmware_is_found_by_the_descriptors_of_qemu(self):
        home = self.daemon.home
        found = self.doctor(host=f"cp -rL /usr/share/OVMF /usr/share/qemu/firmware {home}; sed -i 's|/usr/share|{home}|' {home}/firmware/*;"
                                 f"mount --bind {home}/firmware /usr/share/qemu/firmware; mount -t tmpfs none /usr/share/OVMF")
        self.assertEqual((found["UEFI"]["status"], pathlib.Path(found["UEFI"]["message"]).parent), ("ok", home / "OVMF"))

    def test_the_self_test_leaves_nothing_behind(self):
        before = self.resources()
        for image, status in (((), "ok"), (("--image", "local:busybox"), "ok"), (("--image", "missing"), "error")):
            found = self.doctor(*CONTAINER_ONLY, *image)
            self.assertEqual((found["container"]["status"], self.resources()), (status, before), [found["container"], found.get("cleanup")])
        with subprocess.Popen([BIN / "troupe", "doctor", *CONTAINER_ONLY], env=self.daemon.env, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as doctor:
            eventually(lambda: self.resources()[1] != before[1], "its container")
            doctor.send_signal(signal.SIGINT)
        self.assertEqual(self.resources(), before)

    def test_the_report_has_no_secrets_and_needs_no_daemon(self):
        name = self.daemon.launch("c", "busybox", "-c", "environment.PIN=hush1", "-c", "cloud-init.user-data=#cloud-config\npassword: hush2", "-c", "limits.memory=77MiB")
        self.addCleanup(self.daemon.delete, name)
        self.daemon.lxc("config", "set", "core.proxy_http=http://user:hush3@127.0.0.1:1", "user.token=hush4")
        self.daemon.lxc("config", "set", name, "raw.lxc=hush5", check=False)
        self.daemon.exec(name, "echo", "hush6")
        vm = self.daemon.name("v")
        self.addCleanup(self.daemon.delete, vm)
        self.assertIn("hush7", self.daemon.troupe("launch", "--empty", "--vm", vm, "-c", "raw.qemu=-nodefaults -smbios type=11,valu=hush7", check=False).stderr)
        report = self.daemon.home / "report.tar.gz"
        self.doctor("--report", report)
        files = members_of(report.read_bytes())
        self.assertEqual([file for file, content in files.items() if b"hush" in content or b"PRIVATE KEY" in content], [])
        self.assertEqual(json.loads(files["troupe-report/instances.json"])[0]["config"]["limits.memory"], "77MiB")
        self.assertIn("already exists", self.daemon.troupe("doctor", "--report", report, check=False).stderr)
        report.unlink()
        self.daemon.stop()
        self.addCleanup(self.daemon.start)
        self.assertEqual(self.doctor("--report", report)["API"]["status"], "error")
        self.assertIn(name.encode(), members_of(report.read_bytes())["troupe-report/troupe.log"])


if __name__ == "__main__":
    unittest.main(verbosity=2)
