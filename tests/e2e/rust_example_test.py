"""The Rust example compiles all schemas with Debian's crates, and works with a real daemon."""

import os
import pathlib
import unittest

from troupe_e2e import DaemonTest, require, run

ROOT = pathlib.Path(__file__).resolve().parents[2]
EXAMPLE, BUILD, UNPACKED = ROOT / "examples/rust", ROOT / "build/rust", ROOT / "build/crates"
CRATES = UNPACKED if UNPACKED.exists() else pathlib.Path("/usr/share/cargo/registry")
BUILD_SECONDS = 800


class RustExampleTest(DaemonTest):
    driver = "dir"

    @classmethod
    def prepare(cls):
        require(os.path.exists("/usr/bin/cargo") and any(CRATES.glob("capnpc-*")), "cargo and the crates that ./dev test --all installs")
        cls.addClassCleanup((EXAMPLE / "Cargo.lock").unlink, missing_ok=True)  # it would not survive an update of the packages
        env = {"PATH": "/usr/bin", "CARGO_HOME": str(BUILD / "home"), "CARGO_PROFILE_DEV_DEBUG": "0", "TROUPE_SCHEMAS": str(ROOT / "messages")}
        run("env", "-C", EXAMPLE, "cargo", "build", "--offline", "--jobs=1", "--target-dir", BUILD, "--config", f'source.debian.directory="{CRATES}"',
            env=env, timeout=BUILD_SECONDS)

    def launch(self, *words):
        return run(BUILD / "debug/launch", self.daemon.dir / "bus.socket", *words, check=False)

    def test_it_launches_an_instance_and_runs_a_command(self):
        name = self.daemon.name("rust")
        done = self.launch("busybox", name, "sh", "-c", "hostname; echo problem >&2; exit 7")
        self.assertEqual((done.returncode, done.stdout, done.stderr), (7, f"{name}\n", "problem\n"))

    def test_an_error_reaches_the_last_call(self):
        done = self.launch("missing", self.daemon.name("failed"), "true")
        self.assertEqual(done.returncode, 1)
        self.assertIn("not_found: ", done.stderr)


if __name__ == "__main__":
    unittest.main()
