"""Finds calls that move a variable in one argument and use it in another, for .ci/lint.py.

g++ evaluates arguments from the right and clang from the left, so such a call can pass all tests and fail in a release."""

import re
from collections.abc import Iterator

from cpp_text import bare_code


def argument_lists(code: str) -> Iterator[tuple[int, list[str]]]:
    """The position and the arguments of each pair of parentheses. Braced lists have a defined order, and emplace takes references."""
    separators: list[list[int]] = []
    for mark in re.finditer(r"[][(){},]", code):
        if mark[0] in "([{":
            separators.append([])
        if separators:
            separators[-1].append(mark.start())
        if mark[0] in ")]}" and separators:
            at = separators.pop()
            if mark[0] == ")" and len(at) > 2 and not code.endswith("emplace", 0, at[0]):
                yield at[0], [code[begin + 1:end] for begin, end in zip(at, at[1:])]


def evaluated_part(argument: str) -> str:
    """Of a lambda, only the captures by value are evaluated."""
    captures = re.match(r"\s*\[(.*?)\]\s*(?:[({]|mutable)", argument, re.DOTALL)
    return re.sub(r"&\w+|\w+ = ", "", captures[1]) if captures else argument


def unordered_moves(path: str, text: str) -> Iterator[str]:
    code = bare_code(text)
    for position, arguments in argument_lists(code) if "std::move(" in code else ():
        parts = [evaluated_part(argument) for argument in arguments]
        for index, part in enumerate(parts):
            others = ",".join(parts[:index] + parts[index + 1:])
            for name in re.findall(r"std::move\(\*?((?:[\w.]|->)+)\)", part):
                if re.search(rf"(?<![\w.>:]){re.escape(name)}\b", others) and ";" not in part + others:
                    yield f"{path}:{code.count(chr(10), 0, position) + 1}: {name} is moved and used in the same call, whose arguments have no order"
