"""What the schemas and the Python package's types offer to other programs. No test needs a daemon."""

import re
import shutil
import tempfile
import unittest

from python_package import ROOT
from troupe_e2e import require, run

NARROWING = """
import troupe
def handle(event: troupe.Event) -> None:
    typed = event.typed
    if typed["action"] == "instance-exec":
        reveal_type(typed["context"]["command"])
        typed["context"]["address"]
"""


class LanguagesTest(unittest.TestCase):
    def test_every_schema_has_the_annotations_for_go_and_java(self):
        for path in (ROOT / "messages").glob("*.capnp"):
            wanted = {"goPackage": "fault" if path.stem == "error" else path.stem,  # a package "error" would hide Go's type
                      "goImport": f"troupe/schema/{path.stem}", "javaPackage": "troupe.schema", "javaClass": path.stem.title().replace("_", "") + "Schema"}
            with self.subTest(path.name):
                self.assertEqual(dict(re.findall(r'^\$(?:Lang\.)?(\w+)\("(.*)"\);$', path.read_text(), re.MULTILINE)), wanted)

    def test_python_has_the_error_codes_of_the_daemon_in_their_order(self):
        names = re.findall(r"^  (\w+)(?: = 1)?, +//", (ROOT / "messages/error.hpp").read_text(), re.MULTILINE)
        statuses, ours = (re.findall(r'"(\w+)", (\d+)', (ROOT / path).read_text()) for path in ("messages/error.cpp", "cli/python/troupe/bus/errors.py"))
        self.assertEqual(ours, [(name, dict(statuses)[name]) for name in names])

    def test_mypy_narrows_an_event_by_its_action(self):
        require(shutil.which("mypy"), "mypy")
        with tempfile.TemporaryDirectory() as directory:
            report = run("env", "-C", directory, f"MYPYPATH={ROOT}/cli/python", "mypy", "-c", NARROWING, check=False).stdout
        self.assertRegex(report, r'Revealed type is "\S*list\[\S*str\]"')
        self.assertIn('"InstanceExecContext" has no key "address"', report)


if __name__ == "__main__":
    unittest.main()
