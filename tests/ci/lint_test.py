"""The rules of .ci/lint.py: each finds what it is for, and nothing else."""

import importlib.util
import pathlib
import subprocess
import sys
import tempfile
import unittest

PROGRAM = pathlib.Path(__file__).resolve().parents[2] / ".ci/lint.py"
sys.path.insert(0, str(PROGRAM.parent))
spec = importlib.util.spec_from_file_location("lint", PROGRAM)
lint = importlib.util.module_from_spec(spec)
spec.loader.exec_module(lint)

# For each rule a file that breaks it in its last line, or from there on. The words are cut in two, so that this file breaks none.
BROKEN = {
    "decide by an error's code, not by its text": ("actors/a.cpp", 'bool is_busy = why.message.starts_with("Busy");'),
    "no shell: spawn with an argument vector": ("net/a.cpp", "int x;\nint y = std::system(command);"),
    "wait for an event instead of sleeping": ("net/a.cpp", "std::this_thread::sleep_for(1s);"),
    "use messages/json_text.hpp, which compiles the parser and the serializer once": ("net/a.cpp", "auto text = value.dump();"),
    "braces around one JSON value are an array for g++ and a copy for clang: write json::array({…})": ("cli/a.cpp", 'setup["pools"] = {entry(a, b)};'),
    "a read view in a loop's range stays open for the whole loop: read into a variable first": ("actors/a.cpp", "for (auto& key : keys_of(of(job).db.read(), table::pools)) wait(key);"),
    "plan is moved and used in the same call": ("net/a.cpp", "auto done = start(plan.name, [plan = std::move(plan)] {});"),
    "finish it, or say it in an issue": ("tests/a.hpp", "int x; // TO" + "DO: more"),
    "no paths of one machine": ("docs/a.md", "see /ho" + "me/somebody/notes"),
    "a behaviour of plain functions gets no letters: return handlers{…}":
        ("gateway/a.cpp", "caf::behavior door(caf::event_based_actor* self) {\n  return {\n      // Ends it.\n      [self](const stop&) { self->quit(); }};"),
    "messages may not know persist": ("messages/a.hpp", '#include "persist/store.hpp"'),
    "cli may not know runtime": ("cli/a.cpp", '#include "runtime/loop.hpp"'),
    "the installed client library does not contain runtime/base/": ("cli/libtroupe/a.cpp", '#include "runtime/base/text.hpp"'),
    "runtime/base/ may not use CAF": ("runtime/base/a.cpp", '#include "runtime/base/io.hpp"\n#include <caf/actor.hpp>'),
    "actors/config may know only the folders before it": ("actors/config/a.hpp", '#include "actors/events/sink.hpp"'),
    "ui/src/live may know only the folders before it": ("ui/src/live/a.ts", 'import { go } from "../widgets/router";'),
    f"at most {lint.LINES_MAX} lines": ("net/a.cpp", "int x;\n" * (lint.LINES_MAX + 1)),
}
OTHER_BEHAVIOURS = ("auto f = [self]() -> caf::behavior { return {[self](const stop&) {}}; };", "caf::behavior serve = {[self](const stop&) {}};",
                    "caf::behavior serve{[self](const stop&) {}};", "self->become([self](const stop&) {});")
FINE = {
    "actors/a.cpp": "for (auto keys = keys_of(job.records()); auto& key : keys) load(job.records(), key);\nfor (auto& key : all()) load(db.read(), key);\n",
    "actors/events/a.cpp": '#include "actors/config/keys.hpp"\n#include "messages/error.hpp"\ncaf::behavior sink() {\n  return handlers{[](const stop&) {}};\n}\n',
    "runtime/a.cpp": "caf::behavior supervise() {\n  return {[](caf::get_atom) {}};\n}\n",
    "cli/a.cpp": '#include "runtime/base/text.hpp"\n',
    "tests/net/a_test.cpp": "std::this_thread::sleep_for(1s);\n",
    "net/a.cpp": "auto done = start({plan.name, std::move(plan)}, other.plan, [&] { use(plan); });\n",
    "docs/a.md": "It works in the home/office.\n",
}


class LintTest(unittest.TestCase):
    def found(self, files):
        """(exit code, lines) of the program in a repository with these files."""
        with tempfile.TemporaryDirectory() as folder:
            subprocess.run(["git", "init", "-q", folder], check=True)
            for name, text in files.items():
                path = pathlib.Path(folder, name)
                path.parent.mkdir(parents=True, exist_ok=True)
                path.write_text(text)
            done = subprocess.run([sys.executable, PROGRAM], cwd=folder, stdout=subprocess.PIPE, text=True)
            return done.returncode, done.stdout.splitlines()

    def test_each_rule_bites(self):
        for why, (name, text) in BROKEN.items():
            with self.subTest(why):
                code, lines = self.found({name: text})
                self.assertEqual((code, len(lines)), (1, 1), lines)
                self.assertRegex(lines[0], rf"^{name}:\d+: ")
                self.assertIn(why, lines[0])

    def test_no_rule_is_without_an_example(self):
        self.assertEqual({rule.why for rule in lint.RULES} - BROKEN.keys(), set())

    def test_behaviours_of_plain_functions_are_found_in_each_form(self):
        for text in OTHER_BEHAVIOURS:
            with self.subTest(text):
                self.assertEqual(self.found({"actors/store/a.cpp": text})[0], 1)

    def test_what_keeps_the_rules_is_left_alone(self):
        self.assertEqual(self.found(FINE), (0, []))


class UnityTest(unittest.TestCase):
    found = LintTest.found

    def clashes(self, first, second, second_path="net/b.cpp"):
        def source(text):
            return f"namespace troupe {{\nnamespace {{\n{text}\n}} // namespace\n}} // namespace troupe\n"
        return self.found({"net/a.cpp": source(first), second_path: source(second)})[1]

    def test_a_file_local_name_is_unique_in_its_directory(self):
        for first, second in [("constexpr int a = 1, x = f(2, 3);", "constexpr std::chrono::seconds b{1}, x{2};"),
                              ("struct x {\n  int a;\n};", "void x(int) {}"),
                              ("enum { a, x };", "const char* x[] = {};"),
                              ("using x = int;", "using x = long;"),
                              ("void x(work a) {}", "void x(const work& a) {}"),
                              ("void x(std::string_view a) {}", "void x(const std::string& a) {}"),
                              ("int x(const std::string& name, int size = 0) { return 1; }", "void x(const std::string& key,\n       int) {}")]:
            with self.subTest(first):
                self.assertEqual(self.clashes(first, second), ["net/b.cpp:3: x is also in net/a.cpp, and they may be compiled together"])

    def test_names_that_compile_together_are_left_alone(self):
        for first, second in [("void x(int a) {}", "void x(long a) {}"),
                              ("using x = int;", "using x = int;"),
                              ("struct a {\n  int x;\n};\nvoid f() { int x; }", "int x; // struct a {};"),
                              ("enum class a { x };", "int x = 1 << 20;"),
                              ("int x;", "using enum a;\nint x;")]:
            with self.subTest(first):
                self.assertEqual(self.clashes(first, second), [])
        for alone in ("net/bridge/b.cpp", "net/main_b.cpp"):
            self.assertEqual(self.clashes("int x;", "int x;", alone), [])

    def test_the_unit_tests_of_a_directory_are_compiled_together_too(self):
        text = "using namespace troupe;\nnamespace {\nint x;\n}\n"
        found = self.found({f"tests/net/{name}.cpp": text for name in ("a_test", "b_test", "probe")})[1]
        self.assertEqual(found, ["tests/net/b_test.cpp:3: x is also in tests/net/a_test.cpp, and they may be compiled together"])

    def test_a_file_local_name_does_not_disturb_a_header_of_its_neighbours(self):
        files = {"messages/x.hpp": "namespace troupe {\nint x(int a);\n}\n", "net/b.cpp": '#include "messages/x.hpp"\nint y = x(1);\n'}
        for namespace, complaint in [("troupe", "x is also in messages/x.hpp"), ("troupe::inner", "x hides that of messages/x.hpp from net/b.cpp")]:
            lines = self.found({**files, "net/a.cpp": f"namespace {namespace} {{\nstatic int x;\n}}\n"})[1]
            self.assertEqual(len(lines), 1, lines)
            self.assertIn(complaint, lines[0])


class ManualTest(unittest.TestCase):
    def found(self, text, page="page.md"):
        with tempfile.TemporaryDirectory() as directory:
            pathlib.Path(directory, page).write_text(text)
            pathlib.Path(directory, "tests").mkdir()
            pathlib.Path(directory, "tests/a.py").write_text("def test_one(self):")
            pathlib.Path(directory, "tests/b.cpp").write_text('TEST_CASE("it stays", "[tag]") {')
            pathlib.Path(directory, "other.md").write_text("# Static IP, or `DHCP`\n```\n# comment\n```\n")
            done = subprocess.run([sys.executable, pathlib.Path(PROGRAM).with_name("manual.py"), page], cwd=directory, stdout=subprocess.PIPE, text=True)
        self.assertEqual(done.returncode, 1 if done.stdout else 0)
        return done.stdout.splitlines()

    def test_words_are_refused_in_prose_only(self):
        self.assertEqual(self.found("    card\n\nA virtual machine, a wildcard, `card` and \"the card\".\n```\ncard\n```\nThe Cards.\n"),
                         ['page.md:7: "Cards": write NIC, network interface or GPU'])

    def test_the_guards_of_data_need_existing_tests(self):
        table = "| a | test |\n|---|---|\n| `x` | `a.py`: `test_one`; `b.cpp`: `it stays` |\n| x | `a.py`: `test_on` |\n| x | `c.py`: `test_one` |\n| `x` | `a.py` |\n"
        self.assertEqual(self.found(table, "data-safety.md"), ["data-safety.md:4: tests/a.py has no test test_on", "data-safety.md:5: tests/c.py has no test test_one",
                                                              "data-safety.md:6: the row names no test"])

    def test_links_need_their_page_and_heading(self):
        self.assertEqual(self.found("# Top\n[a](#top) [b](other.md#static-ip-or-dhcp) [c](https://example.org)\n[d](none.md)\n[e](other.md#comment)\n"),
                         ["page.md:3: broken link: none.md", "page.md:4: broken link: other.md has no heading comment"])


if __name__ == "__main__":
    unittest.main(verbosity=2)
