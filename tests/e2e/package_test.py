"""Troupe's packages on a bare Debian with systemd, from their installation to their end.

That Debian is a privileged container. The cases share it, and each goes on where the one before has left it.
"""

import concurrent.futures
import gzip
import pathlib
import re
import threading
import time
import unittest

from kept_images import DEBIAN, closing_on_failure, take_debian
from stream import Stream
from troupe_e2e import BIN, UNIFIED, Daemon, DaemonTest, eventually, run

ROOT = pathlib.Path(__file__).resolve().parents[2]
INSTALL_SECONDS = 600
STATE = "/var/lib/troupe"
LOOPS = 64  # device numbers are the host's: others may have the first ones
COUNT = "i=0; while [ ! -e /root/stop ]; do i=$((i + 1)); echo $i; usleep 1000; done; rm /root/stop"


class Installed(Daemon):
    """The daemon of the package, seen from outside of its host."""

    def __init__(self, host):  # without a process and folder of its own
        self.host = host

    @property
    def dir(self):
        return pathlib.Path(f"/proc/{self.host.pid()}/root{STATE}")

    def log_tail(self):
        return self.host.run(f"tail -n 40 {STATE}/logs/troupe.log; journalctl -q --no-pager -n 20 -u troupe", check=False)


class Host:
    """The container that stands for a server."""

    def __init__(self, outer, name):
        self.outer, self.name = outer, name

    def pid(self):
        return self.outer.get(f"/1.0/instances/{self.name}/state")["pid"]

    def run(self, script, check=True, timeout=INSTALL_SECONDS):
        return self.outer.exec(self.name, "sh", "-ec" if check else "-c", script, check=check, timeout=timeout).stdout

    def boot(self):
        eventually(lambda: self.run("systemctl is-system-running --wait", check=False).strip() in ("running", "degraded"), "systemd", 120)


class PackageTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        if "TROUPE_SANITIZE:STRING=\n" not in (BIN.parent / "CMakeCache.txt").read_text():
            raise unittest.SkipTest("packages are made of a release's programs")
        cls.outer = Daemon("btrfs", "{size: 8GiB}")  # the inner pool needs 5 GiB beside Debian and the packages
        with closing_on_failure(cls.outer):
            take_debian(cls.outer.start().set_up())
            cls.host = Host(cls.outer, cls.outer.name("host"))
            devices = "lxc.cgroup2.devices.allow" if UNIFIED else "lxc.cgroup.devices.allow"
            cls.outer.launch("host", DEBIAN, "-c", "security.privileged=true", "-c", "security.nesting=true",
                             "-c", f"raw.lxc={devices} = b 7:* rwm\n{devices} = c 10:237 rwm")
            cls.outer.address(cls.host.name, 60)
            cls.furnish()
        cls.daemon = Installed(cls.host)

    @classmethod
    def furnish(cls):
        """Loop devices, which a container has none of, a user, and the packages."""
        nodes = ["c /dev/loop-control 0660 root disk - 10:237", *(f"b /dev/loop{i} 0660 root disk - 7:{i}" for i in range(LOOPS))]
        cls.host.run("printf '%s\\n' " + " ".join(f"'{node}'" for node in nodes) + " >/etc/tmpfiles.d/loops.conf\n"
                     "echo force-unsafe-io >/etc/dpkg/dpkg.cfg.d/quick\n"
                     "systemd-tmpfiles --create /etc/tmpfiles.d/loops.conf; useradd -m bob; useradd -m eve\n"
                     "apt-get -q -o Acquire::Languages=none update")
        made = cls.outer.home / "packages"
        run(ROOT / "packaging/build", BIN.parent, made, timeout=INSTALL_SECONDS)
        cls.packages = {package.name.split("_")[0]: package for package in made.glob("*.deb")}
        for package in cls.packages.values():
            cls.outer.lxc("file", "push", "-q", package, f"{cls.host.name}/root/")
        cls.installing = cls.host.run("DEBIAN_FRONTEND=noninteractive apt-get -q -y install /root/troupe*.deb")

    @classmethod
    def tearDownClass(cls):
        problems = cls.outer.close()
        if problems:
            raise AssertionError("\n".join(problems))

    def setUp(self):
        self.addCleanup(self.show_log_on_failure)

    show_log_on_failure = DaemonTest._dump_log_on_failure

    def status(self):
        return self.daemon.get("/1.0/instances/c1")["status"]

    def runs(self):
        """Also while its host boots."""
        try:
            return self.status() == "Running"
        except OSError:
            return False

    def pids(self, program):
        return self.host.run(f"pgrep -f '{program}'", check=False).split()

    def on_host(self):
        """What is there of the daemon and its instances beside files."""
        tables = run("nsenter", "-n", "-t", self.host.pid(), "nft", "list", "tables").stdout
        return tables + self.host.run(f"pgrep -a 'troupe|dnsmasq'; ls /sys/class/net | grep -v -x -e lo -e eth0; grep ' {STATE}/' /proc/self/mountinfo;"
                                      f"find /sys/fs/cgroup -name 'troupe-*'; losetup -l -n -O BACK-FILE | grep '^{STATE}/'", check=False)

    def unpacked(self, name):
        """The files of a package. The host does not install documentation."""
        root = self.outer.home / "unpacked" / name
        root.mkdir(parents=True, exist_ok=True)
        run("dpkg-deb", "-x", self.packages[name], root)
        return root

    def test_0_required_programs_are_dependencies(self):
        required = {"troupe": {"rsync", "ca-certificates", "dnsmasq-base", "kmod", "libnftables1"}, "troupe-client": {"ca-certificates"}}
        for name, wanted in required.items():
            depends = {each.split()[0] for each in run("dpkg-deb", "-f", self.packages[name], "Depends").stdout.split(",")}
            self.assertLessEqual(wanted, depends)
        self.assertNotIn("troupe-cloud", self.packages)
        self.assertIn("ceph-osd", run("dpkg-deb", "-f", *self.outer.home.glob("packages/cloud/troupe-cloud_*.deb"), "Depends").stdout)
        self.assertIn("protocol version", self.host.run("rsync --version"))

    def test_0_the_service_waits_for_network_mounts_and_reloads(self):
        self.assertLessEqual({"remote-fs.target", "network-online.target"}, set(self.host.run("systemctl show -P After troupe").split()))
        before = self.host.run("systemctl show -P MainPID troupe")
        self.assertEqual(self.host.run("systemctl reload troupe && systemctl show -P MainPID troupe"), before)

    def test_0_the_manual_is_shipped_and_its_links_work(self):
        doc = self.unpacked("troupe") / "usr/share/doc/troupe"
        pages = [doc / "README.md", *(doc / page.relative_to(ROOT) for page in (ROOT / "docs").rglob("*.md"))]
        prose = {page: re.sub(r"(?ms)^```.*?^```", "", page.read_text()) for page in pages}  # a lambda of C++ looks like a link
        links = [page.parent / target for page in pages for target in re.findall(r"\]\((?!\w+:)([^)#]+)[^)]*\)", prose[page])]
        self.assertGreater(len(links), 100)
        self.assertEqual([link for link in links if not link.exists()], [])
        man = self.unpacked("troupe-client") / "usr/share/man/man1"
        self.assertIn(rb"\-\-ephemeral", gzip.decompress((man / "troupe-launch.1.gz").read_bytes()))

    def test_0_the_library_has_examples_that_configure_against_it(self):
        root = self.unpacked("libtroupe-dev")  # install_test.py compiles them
        run("cmake", "-G", "Ninja", "-S", root / "usr/share/doc/libtroupe-dev/examples", "-B", root / "build", f"-DCMAKE_PREFIX_PATH={root}/usr")
        self.assertIn("example_subscribe", run("ninja", "-C", root / "build", "-t", "targets", "all").stdout)

    def test_0_the_python_package_reaches_the_daemon(self):
        self.host.run("DEBIAN_FRONTEND=noninteractive apt-get -q -y install --no-install-recommends /root/python3-troupe_*.deb")
        program = "import asyncio, importlib.metadata as m, troupe; print(m.metadata('troupe')['Name'], bool(asyncio.run(troupe.Client().now())))"
        self.assertEqual(self.host.run(f'python3 -c "{program}"'), "troupe True\n")
        example = (self.unpacked("python3-troupe") / "usr/share/doc/python3-troupe/examples/subscribe.py").read_bytes()
        self.outer.request("POST", f"/1.0/instances/{self.host.name}/files?path=/root/subscribe.py", example)
        self.assertIn("--durable", self.host.run("python3 /root/subscribe.py --help"))
        self.host.run("apt-get -q -y purge python3-troupe && test ! -e /usr/lib/python3/dist-packages/troupe")

    def test_1_a_member_of_the_group_has_a_container(self):
        self.assertIn('"troupe init"', self.installing)
        self.assertIn("ermission", self.host.run("su eve -c 'troupe query /1.0' 2>&1", check=False))
        self.host.run("usermod -aG troupe bob; su bob -c 'set -e; troupe init --auto; troupe image build busybox; troupe launch busybox c1'")
        self.assertEqual(self.status(), "Running")
        self.assertEqual(self.daemon.get("/1.0/storage-pools/default")["driver"], "btrfs")
        script = re.search(r'src="(/ui/assets/[^"]+)"', self.daemon.request("GET", "/ui/")[1].decode())[1]
        self.assertEqual(self.daemon.request("GET", script)[0], 200)

    def test_2_nobody_notices_an_upgrade(self):
        proxy = {"type": "proxy", "listen": "tcp:127.0.0.1:8080", "connect": "tcp:127.0.0.1:80"}
        self.assertEqual(self.daemon.outcome("PATCH", "/1.0/instances/c1", {"devices": {"web": proxy}}), (200, ""))
        before = self.pids("[t]roupe-proxy"), self.daemon.get("/1.0/instances/c1/state")["pid"]
        self.assertTrue(before[0])
        _, begun = self.daemon.request("POST", "/1.0/instances/c1/exec", {"command": ["sh", "-c", COUNT], "wait-for-websocket": True, "interactive": False})
        operation, secrets = begun["operation"], begun["metadata"]["metadata"]["fds"]

        def connect():
            streams = {name: Stream(self.daemon, operation, secrets[name]) for name in sorted(secrets, key=lambda name: name != "control")}
            for stream in streams.values():
                self.addCleanup(stream.close)
            return streams

        upgraded = threading.Event()

        def ask():
            statuses = set()
            while not upgraded.is_set():
                statuses.add(self.daemon.request("GET", "/1.0/instances/c1")[0])
                time.sleep(0.01)
            return statuses

        def upgrade():
            try:
                self.host.run("apt-get -q -y install --reinstall /root/troupe*.deb")
            finally:
                upgraded.set()

        with concurrent.futures.ThreadPoolExecutor() as threads:
            here = connect()
            asked, done = threads.submit(ask), threads.submit(upgrade)
            text = here["1"].rest()  # until the old daemon goes
            again = connect()
            done.result()
            self.assertEqual(asked.result(), {200})
        self.assertEqual(self.daemon.outcome("POST", "/1.0/instances/c1/files?path=/root/stop", b""), (200, ""))
        text += again["1"].rest()
        numbers = [int(line) for line in text.split()]
        self.assertEqual(numbers, list(range(1, len(numbers) + 1)))
        self.assertEqual((self.pids("[t]roupe-proxy"), self.daemon.get("/1.0/instances/c1/state")["pid"]), before)
        self.assertEqual(len(self.host.run("ls -d /usr/lib/troupe/run.*").split()), 1)

    def test_3_instances_go_down_and_come_up_with_the_host(self):
        before = self.host.pid()
        self.host.run("truncate -s 0 /var/lib/troupe/logs/troupe.log; systemctl reboot")
        eventually(lambda: self.host.pid() not in (0, before), "the host's next life", 60)
        eventually(self.runs, "the container after a reboot", 60)
        log = (self.daemon.dir / "logs/troupe.log").read_text()
        self.assertIn("Stopping -> Stopped", log)
        self.assertNotIn(" error ", log)

    def test_4_the_records_of_before_an_upgrade_can_be_put_back(self):
        """As docs/how-to/upgrade.md and disaster-recovery.md print it."""
        self.host.run(f"d={STATE}; pid=$(cat $d/lock); kill -STOP $pid; cp -a $d/database /root/troupe-database; kill -CONT $pid")
        self.host.run("su bob -c 'troupe create busybox c2'")
        self.host.run(f"systemctl stop troupe.socket; rm -r {STATE}/database; cp -a /root/troupe-database {STATE}/database;"
                      "apt-get -q -y install --reinstall --allow-downgrades /root/troupe*.deb")
        self.assertEqual((self.status(), self.daemon.get("/1.0/instances")), ("Running", ["/1.0/instances/c1"]))

    def test_5_a_removed_package_leaves_data_only(self):
        self.host.run("apt-get -q -y remove troupe")
        self.assertEqual(self.on_host(), "")
        self.host.run("apt-get -q -y install /root/troupe*.deb")
        eventually(self.runs, "the container of before")

    def test_6_a_purged_package_leaves_what_is_not_its_own(self):
        self.host.run(f"mkdir /srv/pool /srv/mine {STATE}/mine; touch /srv/mine/file; mount --bind /srv/mine {STATE}/mine")
        for path, body in (("", {"name": "far", "driver": "dir", "config": {"source": "/srv/pool"}}), ("/far/volumes/custom", {"name": "v"})):
            self.assertEqual(self.daemon.outcome("POST", f"/1.0/storage-pools{path}", body)[1], "")
        self.host.run("apt-get -q -y purge troupe")
        self.assertEqual(self.host.run(f"cd {STATE}; find . -type f; ls /srv/pool/custom").split(), ["./mine/file", "default_v"])
        self.host.run(f"umount {STATE}/mine")
        self.assertEqual(self.on_host(), "")


if __name__ == "__main__":
    unittest.main(verbosity=2)
