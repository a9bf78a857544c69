"""troupe doctor: its findings on a host with faults, the damage of earlier releases, its self-test and its report."""

import json
import pathlib
import re
import shlex
import signal
import subprocess
import unittest
import uuid

from driver_cases import members_of
from identities import free_port
from oci_registry import import_application
from troupe_e2e import BIN, DaemonTest, eventually, run

LIMITS = pathlib.Path(__file__).resolve().parents[2] / "packaging/10-troupe.conf"
CONTAINER_ONLY = ("--self-test", "--vm-image", "none")
# In a network namespace of its own: creates the interface, and advertises a router to it until it has a default route.
ADVERTISE = """ip link add {0} up type veth peer name guest; echo 2 >/proc/sys/net/ipv6/conf/{0}/accept_ra
ip link set guest up; ip address add fe80::2/64 dev guest nodad
until ip -6 route show default | grep -q {0}; do /usr/bin/python3 -c '
from socket import *
out = socket(AF_INET6, SOCK_RAW, IPPROTO_ICMPV6)
out.setsockopt(IPPROTO_IPV6, IPV6_MULTICAST_HOPS, 255)
out.sendto(bytes([134, 0, 0, 0, 64, 0, 1, 0]) + bytes(8), ("ff02::1", 0, 0, if_nametoindex("guest")))' 2>/dev/null || sleep 0.1; done"""


class Doctor(DaemonTest):
    def doctor(self, *options, host="true", namespaces="-m"):
        """`host`: a script that changes what only the doctor sees."""
        done = run("unshare", namespaces, "sh", "-ec", f'{host}; exec "$@"', "-", BIN / "troupe", "doctor", "-f", "json", *options, env=self.daemon.env, check=False)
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

    def application(self, word, *options, verb="create"):
        if "/1.0/images/aliases/application" not in self.daemon.get("/1.0/images/aliases"):
            import_application(self.daemon, "application")
        name = self.daemon.name(word)
        self.daemon.troupe(verb, "application", name, *options)
        self.addCleanup(self.daemon.delete, name)
        return name

    def test_two_instances_of_a_service_on_one_directory_are_found(self):
        data = self.daemon.home / "shared"
        data.mkdir()
        disk = ("-d", "data,type=disk", "-d", f"data,source={data}", "-d", "data,path=/data")
        original = self.application("db", *disk, "-c", "oci.dns.aliases=db")
        twin = self.application("twin", *disk, "-c", "oci.dns.aliases=twin")
        self.application("dump", *disk, "-c", "oci.command=sleep 1")
        self.assertEqual(self.doctor()["damage"]["status"], "ok")
        self.daemon.troupe("config", "set", twin, "oci.hostname=twin")
        for word, more in (("copy", ()), ("renamed", ("-c", "oci.dns.aliases=db", "-c", "environment.VERSION=2"))):
            second = self.application(word, *disk, *more)
            self.assertIn(f"{data}: {', '.join(sorted(f'default/{name}' for name in (original, second)))}.", self.doctor()["shared data"]["message"])
            self.daemon.troupe("config", "device", "set", second, "data", "readonly=true")
        self.assertEqual(self.doctor()["damage"]["status"], "ok")

    def test_what_a_running_application_has_from_an_earlier_release_is_found(self):
        home = self.daemon.home
        (home / "media files/disk").mkdir(parents=True)
        keys = ("media,type=disk", f"media,source={home}/media files", "media,path=/media", "media,shift=true",
                "web,type=proxy", f"web,listen=tcp:{self.daemon.get(f'/1.0/networks/{self.daemon.bridge}')['config']['ipv4.address'].split('/')[0]}:{free_port()}",
                "web,connect=tcp:0.0.0.0:80")
        name = self.application("web", *(f"--device={key}" for key in keys), verb="launch")
        self.assertEqual(self.doctor()["damage"]["status"], "ok")
        interface = self.daemon.get(f"/1.0/instances/{name}")["config"]["volatile.eth0.host_name"]
        mounted = f"mount -t tmpfs none '{home}/media files/disk'"
        found = self.doctor(host=f"{mounted}; mount --bind /bin/true {BIN}/troupe-proxy; {ADVERTISE.format(interface)}", namespaces="-mn")
        self.assertIn(f"{home}/media files/disk", found["hidden mount"]["message"])
        self.assertEqual([found[check]["fix"] for check in ("published ports", "route from a guest")], [[f"troupe restart {name}"]] * 2)
        self.daemon.turn("stop", name, force=True)
        self.daemon.troupe(*shlex.split(found["hidden mount"]["fix"][-1], comments=True)[1:])
        self.assertEqual(self.doctor(host=mounted)["damage"]["status"], "ok")

    def test_copies_from_before_the_start_of_the_daemon_are_named(self):
        self.daemon.troupe("storage", "volume", "create", "default", "replicated")
        self.addCleanup(self.daemon.troupe, "storage", "volume", "delete", "default", "replicated")
        name = self.daemon.launch("c")
        self.addCleanup(self.daemon.delete, name)
        self.daemon.troupe("storage", "volume", "attach", "default", "replicated", name, "/data")
        self.daemon.troupe("snapshot", name)
        for backup, optimized in (("plain", False), ("streams", True)):
            self.daemon.troupe("query", "--wait", "-X", "POST", f"/1.0/instances/{name}/backups", "-d",
                               json.dumps({"name": backup, "optimized_storage": optimized, "compression_algorithm": "none"}))
        self.assertEqual(self.doctor()["damage"]["status"], "ok")
        replica = {"id": self.daemon.get("/1.0/backup-status")[0]["id"], "updated_at": "2020-01-01T00:00:00Z", "overdue_at": "2020-01-02T00:00:00Z"}
        report = {"id": str(uuid.uuid4()), "name": "standby/nightly"}
        self.daemon.troupe("query", "--wait", "-X", "POST", "/1.0/replica-reports", "-d", json.dumps({**report, "replicas": [replica]}))
        self.addCleanup(self.daemon.troupe, "query", "--wait", "-X", "POST", "/1.0/replica-reports", "-d", json.dumps(report))
        self.daemon.stop()
        self.daemon.start()
        found = self.doctor()
        self.assertEqual([found[check]["message"].rpartition(": ")[2] for check in ("backups", "replicas", "optimized backups")],
                         [f"default/{name} (overdue)", f"default/{name}", f"default/{name}/streams"])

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
