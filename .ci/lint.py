#!/usr/bin/env python3
"""The rules of `./dev lint` that need no compiler: who may include whom, words that may not be there, files that grow too long,
names that can break a unity build (unity.py), calls that depend on the compiler (argument_order.py).
Prints a line for each place that breaks one, and fails if there are any. tests/ci/lint_test.py has an example of each."""

import os
import re
import subprocess
import sys
from collections import namedtuple

import argument_order
import unity

LINES_MAX = 500

# folder: which other folders its files may include; the order of docs/architecture.md.
MAY_INCLUDE = {
    "messages": "",
    "persist": "messages",
    "backends": "messages",
    "net": "messages",
    "runtime": "messages",
    "scheduling": "",
    "actors": "messages persist backends net runtime scheduling",
    "gateway": "messages persist backends net runtime scheduling actors",
    "cli": "messages",
}

BASE = "runtime/base/"  # everybody above messages/ may include it

# Folders inside of these, from the ground up: each may include those before it.
FLOORS = {
    "actors": "records messaging config operations resources access events projects networks ovn storage devices images instances archives takeover cluster store daemon trash jobs cloud usage",
    "gateway": "http trust cluster views streams guest_api migration oidc apply acme rest bus",
    "cli": "text yaml base http list remote tasks image resources networks server instances files web tree operations events compose apply trash warnings jobs bus auth audit doctor cluster cloud init takeover migrate ui usage",
}

# The same of the web page.
UI_FLOORS = "api text live changes widgets review editors screens pages shell".split()

Rule = namedtuple("Rule", "files forbidden why")  # two patterns: what a path begins with, and what such a file may not hold

CPP = r".*\.[ch]pp$"
PRODUCT = r"(?!tests/)" + CPP
# Text that opens any number of parentheses, and closes only those that it has opened.
IN_PARENTHESES = r"(?:[^);]|\((?:[^()]|\((?:[^()]|\([^()]*\))*\))*\))*?"

RULES = [
    Rule(PRODUCT, r"(?<![.>\w])(?:std::|::)?(?:system|popen)\([^)]", "no shell: spawn with an argument vector"),
    Rule(PRODUCT, r"sleep_for|sleep_until|\bu?sleep\(|nanosleep\(", "wait for an event instead of sleeping"),
    # A parser with a callback is another instantiation in any case.
    Rule(r"(?!tests/|examples/|messages/json_text)" + CPP, r"json::(?:parse|accept)\((?!\w+, (?!nullptr))|(?:\.|->)dump\(",
         "use messages/json_text.hpp, which compiles the parser and the serializer once"),
    Rule(CPP, r'(?:\["\w+"\] = |\bjson(?: \w+(?: = )?)?)\{[a-z_][\w.:]*(?:\([^()]*\))?\}',
         "braces around one JSON value are an array for g++ and a copy for clang: write json::array({…})"),
    Rule(PRODUCT, rf"\bfor \([^()]*?\s:\s{IN_PARENTHESES}(?:\bdb_?(?:\.|->)read|\brecords)\(\)",
         "a read view in a loop's range stays open for the whole loop: read into a variable first"),
    # These two read the errors of other servers and programs.
    Rule(r"(?!actors/jobs/replicator|gateway/migration/transfer_link)(?:actors|gateway)/" + CPP,
         r"\.message(?:\.(?:find|starts_with|ends_with)\(| [!=]= )", "decide by an error's code, not by its text"),
    Rule(CPP, r"\b(?:TODO|FIXME|XXX|HACK)\b", "finish it, or say it in an issue"),
    Rule(r"(?!LICENSE)", r"(?<![\w.])/(?:work|home)/[a-z]+/", "no paths of one machine"),
    # runtime/ stands below the letters; there CAF reads the messages itself.
    Rule(r"(?!(?:tests/)?runtime/)" + CPP, r"(?:\breturn|\bcaf::behavior(?:\s+\w+)?(?:\s*=)?)\s*\{(?:\s|//.*\n)*\[|\bbecome\(\s*\{?\s*\[",
         "a behaviour of plain functions gets no letters: return handlers{…}"),
]


def include_rules():
    for folder, allowed in MAY_INCLUDE.items():
        for other in MAY_INCLUDE.keys() - {folder, *allowed.split()}:
            yield Rule(f"{folder}/", rf'^\s*#\s*include "(?!{BASE}){other}/', f"{folder} may not know {other}")
    yield Rule("messages/|cli/libtroupe/", rf'^\s*#\s*include "{BASE}', f"the installed client library does not contain {BASE}")
    yield Rule(BASE, rf'^\s*#\s*include (?:"(?!{BASE})runtime/|<(?:caf/|uv\.h|capnp/|kj/)|".*\.capnp\.h")',
               f"{BASE} may not use CAF, libuv, Cap'n Proto or the rest of runtime/")
    for top, order in FLOORS.items():
        floors = order.split()
        for at, folder in enumerate(floors[:-1]):
            above = "|".join(floors[at + 1:])
            yield Rule(f"{top}/{folder}/", rf'^\s*#\s*include "{top}/(?:{above})/', f"{top}/{folder} may know only the folders before it")
    for at, folder in enumerate(UI_FLOORS[:-1]):
        above = "|".join(UI_FLOORS[at + 1:])
        yield Rule(f"ui/src/{folder}/", rf'from "(?:\.\./)+(?:{above})/', f"ui/src/{folder} may know only the folders before it")


def broken(path, text, rules):
    for rule in rules:
        for hit in re.finditer(rule.forbidden, text, re.MULTILINE):
            yield f"{path}:{text.count(chr(10), 0, hit.start()) + 1}: {rule.why}"
    lines = text.count("\n")
    if re.match(CPP, path) and lines > LINES_MAX:
        yield f"{path}:{lines}: at most {LINES_MAX} lines"


def main():
    rules = [*RULES, *include_rules()]
    listed = subprocess.run(["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"], stdout=subprocess.PIPE, check=True)
    found, sources = [], {}
    for path in sorted(set(os.fsdecode(listed.stdout).split("\0")) - {""}):
        if not os.path.isfile(path):
            continue
        with open(path, "rb") as file:
            content = file.read()
        if b"\0" not in content:
            text = content.decode(errors="replace")
            found += broken(path, text, [rule for rule in rules if re.match(rule.files, path)])
            if re.match(CPP, path):
                sources[path] = text
                found += argument_order.unordered_moves(path, text)
    found += unity.clashes(sources)
    print("\n".join(found), end="\n" if found else "")
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main())
