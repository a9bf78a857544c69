"""The rule of .ci/manual.py that refuses commit hashes."""

import pathlib
import subprocess
import sys
import tempfile
import unittest

PROGRAM = pathlib.Path(__file__).resolve().parents[2] / ".ci/manual.py"


class CommitHashTest(unittest.TestCase):
    def output(self, text):
        """The program's lines for a page with this text."""
        with tempfile.TemporaryDirectory() as directory:
            pathlib.Path(directory, "a.md").write_text(text)
            done = subprocess.run([sys.executable, PROGRAM, "a.md"], cwd=directory, stdout=subprocess.PIPE, text=True)
        self.assertEqual(done.returncode, 1 if done.stdout else 0)
        return done.stdout.splitlines()

    def test_a_finding_names_the_line(self):
        self.assertEqual(self.output("```\nexample\n```\nUpgrade from ae2619d.\n"),
                         ['a.md:4: "ae2619d" looks like a commit: name the release by its version'])

    def test_hashes_are_found_in_headings_tables_and_code_spans(self):
        whole = "50f5dae5" * 5
        lines = self.output(f"# From 207b1bf\n| `50f5dae5` |\n({whole})\n")
        self.assertEqual([line.split('"')[1] for line in lines], ["207b1bf", "50f5dae5", whole])

    def test_other_hexadecimal_text_is_allowed(self):
        allowed = ["1.0.39", "0.1.0+20261226", "4294967294", "defaced", "e1000e", "0xff000000", "`1:m2@5f3a9c01.2,1.40:4711`",
                   "8be4df61-93ca-11d2-aa0d-00e098032b8c", "0123456789abcdef" * 4]
        self.assertEqual(self.output("\n".join(allowed)), [])

    def test_examples_may_have_fingerprints(self):
        self.assertEqual(self.output("    troupe image info 5f3a9c01d2e4\n\n```\n5f3a9c01d2e4\n```\n"), [])


if __name__ == "__main__":
    unittest.main(verbosity=2)
