#!/usr/bin/env python3
"""Checks the user-facing strings of the product (C++, cli/python, ui/src), or of the given files, for the words of plain_words.py."""

import ast
import pathlib
import re
import subprocess
import sys
from collections.abc import Iterator

from plain_words import refused_words

Texts = Iterator[tuple[int, str]]  # line, text

SOURCES = ["*.cpp", "*.hpp", "cli/python/*.py", "ui/src/*.ts", "ui/src/*.tsx", ":!tests", ":!examples"]
EXEMPT = {"Containers see the host's figures"}  # a released type of warning
# A string is prose if it has a space or is a capitalized word. Paths, keys, identifiers and quoted words in it are not, nor is a script.
PROSE = re.compile(r"\s|^[A-Z][a-z]+$")
NAME = re.compile(r'"[^"\s]+"|`[^`]*`|[\w.-]*(?:[/_=]|\w\.\w|:\S*:)[\w./=-]*')

CPP_PIECE = re.compile(r'R"(\w*)\((.*?)\)\1"|"((?:[^"\\\n]|\\.)*)"|//[^\n]*|/\*.*?\*/', re.DOTALL)  # a literal or a comment
CPP_TOKEN = re.compile(rf"(?:(?:{CPP_PIECE.pattern})\s*)+|#include[^\n]*|\d[\w']*|'(?:[^'\\]|\\.)+'", re.DOTALL)

# What to look for in each context of TypeScript. A regular expression or a JSX element can start only where an operand is expected.
OPERAND = r"(?:[(,=:?&|\[!]|=>|\breturn)(?:\s|//[^\n]*\n)*"
TS_STRING = r"""(?P<quote>["'])(?P<text>(?:\\.|[^\\\n])*?)(?P=quote)"""
TS_TOKEN = {
    "code": rf"//[^\n]*|/\*.*?\*/|{OPERAND}/(?![/*])(?:\\.|\[[^]\n]*\]|[^/\n])+/|{TS_STRING}|(?P<template>`)|(?P<code>\{{)|(?P<end>\}})"
            rf"|(?P<tag>(?:{OPERAND}|(?<=\{{)\s*)<(?=[A-Za-z>])(?!\w+(?:,| extends )|[A-Z]>))",
    "template": r"(?P<text>(?:\\.|\$(?!\{)|[^`$\\])+)|(?P<code>\$\{)|(?P<end>`)",
    "tag": rf'//[^\n]*|class="[^"]*"|<[^>]*>+|{TS_STRING}|(?P<code>\{{)|(?P<end>/>)|(?P<children>>)',
    "children": r"(?P<text>[^<{]+)|(?P<code>\{)|(?P<end></[^>]*>)|(?P<tag><)",
}


def cpp_texts(source: str) -> Texts:
    """Adjacent literals are one text."""
    for token in CPP_TOKEN.finditer(source):
        if literals := [piece for piece in CPP_PIECE.finditer(token[0]) if piece.lastindex and token[0][0] in '"R/']:
            text = "".join(piece[2] or re.sub(r"\\[nrt]", " ", piece[3] or "").replace('\\"', '"') for piece in literals)
            yield source.count("\n", 0, token.start() + literals[0].start()) + 1, text


def python_texts(source: str) -> Texts:
    nodes = list(ast.walk(ast.parse(source)))
    docstrings = {node.value for node in nodes if isinstance(node, ast.Expr)}
    for node in nodes:
        if isinstance(node, ast.Constant) and isinstance(node.value, str) and node not in docstrings:
            yield node.lineno, node.value


def typescript_texts(source: str) -> Texts:
    """Strings, the text of template literals, and JSX text."""
    contexts, offset = ["code"], 0
    while contexts and (token := re.compile(TS_TOKEN[contexts[-1]], re.DOTALL).search(source, offset)):
        offset = token.end()
        if token.lastgroup in ("end", "children"):
            contexts.pop()
        if token.lastgroup in TS_TOKEN:
            contexts.append(token.lastgroup)
        elif token["text"]:
            yield source.count("\n", 0, offset - len(token[0].lstrip())) + 1, token["text"]
    if contexts != ["code"]:
        raise SyntaxError("unbalanced braces, template literals or JSX elements")


def problems(path: pathlib.Path) -> Iterator[str]:
    texts = {".py": python_texts, ".ts": typescript_texts, ".tsx": typescript_texts}.get(path.suffix, cpp_texts)
    try:
        for line, text in texts(path.read_text()):
            if PROSE.search(text) and not text.startswith("#!") and text not in EXEMPT:
                for _, advice in refused_words(NAME.sub("_", " ".join(text.split()))):
                    yield f"{path}:{line}: {advice}"
    except SyntaxError as error:
        yield f"{path}: cannot be parsed: {error}"


def main() -> int:
    names = sys.argv[1:] or subprocess.check_output(["git", "ls-files", "-co", "--exclude-standard", "--", *SOURCES], text=True).splitlines()
    found = [problem for name in names if pathlib.Path(name).exists() for problem in problems(pathlib.Path(name))]
    print("\n".join(found), end="\n" if found else "")
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main())
