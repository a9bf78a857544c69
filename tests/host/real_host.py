"""What the tests of this directory begin with: an emulated Debian host with Troupe installed from its packages."""

import contextlib
import pathlib
import re
import shutil
import sys
import tempfile
import time
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(ROOT / "tests/e2e"))

from emulated_host import Board, EmulatedHost
from host_image import BUILD_SECONDS, host_image
from kept_images import KEPT
from troupe_e2e import BIN, Daemon, has_failed, require_root, run

# The layout that the end-to-end tests expect of a build directory. A kept image is named by the client's modification time.
LINK_PROGRAMS = """
ln -s /usr/lib/troupe/trouped /usr/lib/troupe/trouped_with_faults /usr/lib/troupe/troupe-* /usr/bin/troupe /usr/bin/troupe-migrate /mnt/build/bin
[ ! -e /mnt/build/test-images/busybox ] || mv /mnt/build/test-images/busybox "/mnt/build/test-images/busybox@$(stat -c %Y /usr/bin/troupe)000000000"
"""


def dependencies(package):
    """The names of what apt would install with it, without our own packages."""
    listed = ",".join(run("dpkg-deb", "--field", package, field).stdout for field in ("Depends", "Recommends"))
    return {found[1] for entry in listed.split(",") if (found := re.match(r"\s*(?!troupe)([\w][\w.+-]*)", entry))}


@contextlib.contextmanager
def timed(what):
    began = time.monotonic()
    yield
    print(f"[{what}: {time.monotonic() - began:.0f} s]", file=sys.stderr, flush=True)


class RealHostTest(unittest.TestCase):
    """The cases of a class share `host`."""

    cpus = 2
    variant = "plain"  # see host_image
    slow_clock = False  # see EmulatedHost
    disks = 0
    packages = ("troupe", "troupe-client")
    installer = "dpkg -i"
    build = BIN.parent  # what the packages are made of

    @classmethod
    def board(cls, work):
        return Board()

    @classmethod
    def prepare(cls, daemon, work, payload):
        """Adds to what the host sees at /mnt. `daemon` runs outside, to build images."""

    @classmethod
    def setUpClass(cls):
        require_root()
        if "TROUPE_SANITIZE:STRING=\n" not in (BIN.parent / "CMakeCache.txt").read_text():
            raise unittest.SkipTest("packages are built from a release's programs")
        work = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory(dir="/var/tmp")))
        payload = work / "payload"
        with timed("packages and images"):
            run(ROOT / "packaging/build", cls.build, payload / "packages", timeout=BUILD_SECONDS)
            packages = [next((payload / "packages").rglob(f"{name}_*.deb")) for name in cls.packages]
            cls._fill(work, payload)
        with timed("the host's disk"):
            image = host_image(set().union(*map(dependencies, packages)), cls.variant)
        with timed("boot"):
            cls.host = EmulatedHost(image, payload, work, cls.cpus, cls.slow_clock, cls.disks, cls.board(work))
            cls.addClassCleanup(cls.host.close)
            cls.host.await_boot()
        with timed("installation"):
            cls.host.run(f"{cls.installer} " + " ".join(f"/mnt/{package.relative_to(payload)}" for package in packages) + LINK_PROGRAMS)

    @classmethod
    def _fill(cls, work, payload):
        daemon = Daemon("dir")
        try:
            cls.prepare(daemon.start(), work, payload)
        finally:
            daemon.close()
        for directory in ("tests/e2e", "tests/fault", "tests/bench", "tests/host", "docs"):
            shutil.copytree(ROOT / directory, payload / directory, ignore=shutil.ignore_patterns("node_modules", "__pycache__", "pictures"))
        for directory in ("bin", "test-images"):
            (payload / "build" / directory).mkdir(parents=True, exist_ok=True)
        shutil.copy(BIN / "isolation_probe", payload / "build/bin")
        run("strip", "-o", payload / "build/trouped_with_faults", BIN / "trouped_with_faults")
        run("patchelf", "--set-rpath", "/usr/lib/troupe/lib", payload / "build/trouped_with_faults")
        for image in KEPT.glob(f"busybox@{(BIN / 'troupe').stat().st_mtime_ns}"):
            shutil.copy(image, payload / "build/test-images/busybox")

    def setUp(self):
        self.enterContext(timed(self._testMethodName))
        self.addCleanup(self._show_logs_on_failure)

    def _show_logs_on_failure(self):
        if has_failed(self):
            logs = self.host.run("journalctl -q --no-pager -n 40 -u troupe; tail -n 20 /var/lib/troupe/logs/*/*.log", check=False)
            sys.stderr.write(f"\n--- the host's console:\n{self.host.console()}\n--- its logs:\n{logs}\n")

    def run_inside(self, file, *cases, seconds=1800):
        """Runs a test program of ours in the host, with the installed programs. It must run at least one case."""
        self.host.run("cp /mnt/build/trouped_with_faults /usr/lib/troupe")  # a daemon finds its helpers beside itself
        printed = self.host.run(f"systemd-run -q --pipe -p Delegate=yes -p TasksMax=infinity -p LimitNOFILE=65536 -E HOME=/root -E LC_ALL=C.UTF-8 "
                                f"-E TROUPE_BIN=/mnt/build/bin -E TROUPE_COMMAND_SECONDS=600 -E PYTHONPATH=/mnt/tests/e2e "
                                f"python3 /mnt/tests/{file} -v {' '.join(cases)} </dev/null", seconds=seconds)
        self.host.run("rm /usr/lib/troupe/trouped_with_faults")
        sys.stderr.write(printed + "\n")
        self.assertRegex(printed, r"\.\.\. ok\n")
