"""tests/support/deadline.py, which runs every test."""

import os
import pathlib
import select
import signal
import subprocess
import sys
import unittest

SCRIPT = pathlib.Path(__file__).resolve().parents[1] / "support/deadline.py"


def run(seconds, *command):
    return subprocess.run([sys.executable, SCRIPT, str(seconds), *command], capture_output=True, text=True, timeout=120, start_new_session=True)


class DeadlineTest(unittest.TestCase):
    def test_status_and_all_output_are_passed_on(self):
        for script, status in (("exit 0", 0), ("exit 77", 77), ("kill -KILL $$", 137)):
            done = run(60, "sh", "-c", f"seq 100000; echo end >&2; {script}")
            self.assertEqual(done.returncode, status)
            self.assertEqual(done.stdout.split(), [*map(str, range(1, 100001)), "end"])

    def test_a_process_that_keeps_the_output_open_is_not_awaited(self):
        done = run(600, "sh", "-c", "sleep 600 & echo $!")
        os.kill(int(done.stdout), signal.SIGKILL)
        self.assertEqual(done.returncode, 0)

    def test_a_test_that_stops_its_process_group_is_reported(self):
        done = run(2, sys.executable, "-c", "import os, signal\ndef careless_case():\n os.kill(0, signal.SIGSTOP)\ncareless_case()")
        self.assertEqual(done.returncode, 124)
        self.assertIn("in careless_case", done.stdout)

    def test_a_test_that_exits_just_after_its_deadline_has_timed_out(self):
        done = run(0, "true")
        self.assertEqual((done.returncode, done.stderr), (124, ""))

    def test_an_interrupt_reaches_the_test(self):
        script = "import signal\ntry:\n print(flush=True)\n signal.pause()\nexcept KeyboardInterrupt:\n exit(3)"
        with subprocess.Popen([sys.executable, SCRIPT, "60", sys.executable, "-c", script], stdout=subprocess.PIPE,
                              preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL)) as runner:
            runner.stdout.readline()
            runner.send_signal(signal.SIGINT)
            self.assertEqual(runner.wait(), 3)

    def test_a_hanging_test_is_described_and_killed(self):
        script = "import subprocess\ndef hanging_case():\n child = subprocess.Popen(['sleep', '601'])\n print(child.pid, flush=True)\n child.wait()\nhanging_case()"
        done = run(5, sys.executable, "-c", script)
        child = int(done.stdout.split()[0])
        self.assertEqual(done.returncode, 124, done.stderr)
        self.assertIn(f"process {child}: sleep 601", done.stdout)
        self.assertIn("in hanging_case", done.stdout)
        try:
            exited = os.pidfd_open(child)
        except ProcessLookupError:
            return
        self.assertEqual(select.select([exited], [], [], 60)[0], [exited])


if __name__ == "__main__":
    unittest.main()
