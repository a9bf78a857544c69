"""The rules of .ci/wording.py: it finds refused words in user-facing strings, and nowhere else."""

import pathlib
import subprocess
import sys
import tempfile
import unittest

PROGRAM = pathlib.Path(__file__).resolve().parents[2] / ".ci/wording.py"


class WordingTest(unittest.TestCase):
    def output(self, files):
        """The program's lines for a repository with these files."""
        with tempfile.TemporaryDirectory() as directory:
            subprocess.run(["git", "init", "-q", directory], check=True)
            for name, text in files.items():
                path = pathlib.Path(directory, name)
                path.parent.mkdir(parents=True, exist_ok=True)
                path.write_text(text)
            done = subprocess.run([sys.executable, PROGRAM], cwd=directory, stdout=subprocess.PIPE, text=True)
        self.assertEqual(done.returncode, 1 if done.stdout else 0)
        return done.stdout.splitlines()

    def words(self, name, text):
        return [line.split('"')[1] for line in self.output({name: text})]

    def test_a_finding_names_the_place_and_the_plain_word(self):
        self.assertEqual(self.output({"net/a.cpp": 'int x;\nauto y = "No such folder: " + name;\n'}), ['net/a.cpp:2: "folder": write directory'])

    def test_cpp_messages(self):
        source = r'''
            char quote = '"'; int big = 1'000;
            fail("Device \"" + name + "\" has no card \"" + other + '"');
            fail("Cannot " // a "door"
                 "make a pipe");
            fail(R"(The "disk" is not there)", "first\nnobody came", "Make a group", "Figures", "a letter to an actor");'''
        self.assertEqual(self.words("cli/a.cpp", source), ["card", "Cannot make", "is not there", "nobody", "Make", "Figures", "letter to"])

    def test_cpp_names_and_comments_are_not_prose(self):
        source = r'''
            #include "actors/a door.hpp"
            // The "card of a machine"
            /* "a folder" */
            auto names = {"machine", "door.listen", "Read /etc/machine-id, /dev/dri/card and /1.0/figures", "The actor rest_door failed",
                          "Use --machine or type=machine", "No user \"nobody\"", "root:x:0\nnobody:*:1\n", "#!/bin/sh\nfor card in a b",
                          "A virtual "
                          "machine", "a dead letter from a sink", "Start with a letter", "Make sure that it runs"};'''
        self.assertEqual(self.words("net/a.hpp", source), [])

    def test_python_strings_but_not_docstrings(self):
        source = '"""A thing."""\n# a door\nraise Error(f"{machine} has no " "folder")\n'
        self.assertEqual(self.words("cli/python/troupe/a.py", source), ["folder"])

    def test_typescript_strings_and_jsx_text(self):
        source = '''
            import { thing } from "./things"; // a door
            const first = <T>(card: List<T>) => card.length < rights && /["'`{]/.test(`${machine ? "a wish" : card} in a room`);
            export const Page = () => (
              <Table<Row> class="card wide" title="Processor" cell={(thing) => <b>{thing} isn't news</b>}>
                The host's
                figures {/* a seat */} <br /> are "shown" anew
              </Table>
            );
            const folder = seat;'''
        self.assertEqual(self.words("ui/src/a.tsx", source), ["wish", "room", "Processor", "news", "figures", "anew"])

    def test_a_file_that_cannot_be_scanned_is_reported(self):
        self.assertIn("ui/src/a.tsx: cannot be parsed", self.output({"ui/src/a.tsx": "const a = <b>text;"})[0])

    def test_tests_and_examples_are_not_checked(self):
        self.assertEqual(self.output({"tests/a.cpp": '"a card"', "examples/a.cpp": '"a card"', "ui/tests/a.ts": '"a card"'}), [])


if __name__ == "__main__":
    unittest.main(verbosity=2)
