"""C++ source text, as the lint rules read it."""

import re

NOT_CODE = r'''R"(\w*)\((?s:.*?)\)\1"|"(?:\\.|[^"\\\n])*"|(?<!\w)'(?:\\.|[^'\\])+'|//.*|/\*(?s:.*?)\*/|(?m:^#(?:.*\\\n)*.*)'''


def bare_code(text: str) -> str:
    """Without literals, comments and preprocessor lines. The line numbers stay."""
    return re.sub(NOT_CODE, lambda hit: "\n" * hit[0].count("\n"), text)
