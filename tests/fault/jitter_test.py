"""./dev test --jitter reaches the daemon."""

import pathlib
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "e2e"))

from troupe_e2e import DaemonTest, eventually  # noqa: E402

SCHEDULER_THREAD = "caf.multiplexer\n"  # as CAF 0.17 names them


class Jitter(DaemonTest):
    bare = True
    process_env = {"TROUPE_JITTER": "1"}

    def test_the_daemon_has_random_delays(self):
        self.assertIn("Random delays are on", (self.daemon.home / "trouped.out").read_text())

    def test_the_actors_run_on_one_thread_as_their_fibers_need(self):
        threads = pathlib.Path(f"/proc/{self.daemon.process.pid}/task")
        names = eventually(lambda: [file.read_text() for file in threads.glob("*/comm")], "the names")  # other threads end meanwhile
        self.assertEqual(names.count(SCHEDULER_THREAD), 1)


if __name__ == "__main__":
    unittest.main()
