"""Finds the names that can break a unity build, for .ci/lint.py.

troupe_unite (cmake/targets.cmake) compiles the files of a directory in groups, and a new file moves the others into other groups.
So any two files of a directory must compile together, with each other's file-local names and headers in scope."""

import os
import re
from collections import defaultdict, namedtuple

from cpp_text import bare_code

# The files that troupe_library and troupe_unite leave out of the groups.
COMPILED_ALONE = r"^(?:examples|runtime/base)/|/main_[a-z_]+\.cpp$|^tests/.*(?<!_test)\.cpp$"
OPENS_NAMESPACE = r"(?m)^using (?:enum |namespace (?!(?:troupe|troupe::test|std::[a-z_]*literals);))"

# `parameters` holds the parameter types of a function, and is None for anything else. `alias` is the target of a `using`.
Name = namedtuple("Name", "path line namespace name parameters alias local")


def statements(text):
    """Yields (line, namespaces, text, body) for each statement at namespace scope. An unnamed namespace is ""."""
    code = bare_code(text)
    scopes, depth, start, body = [], 0, 0, None
    for mark in re.finditer(r"[{}();]", code):
        if depth == 0 and mark[0] in "{};":
            head = code[start:mark.start()]
            opened = re.fullmatch(r"\s*(?:namespace\s*([\w:]*)|extern)\s*", head)
            if mark[0] == "{" and not opened:
                body = mark.start()
            else:
                if mark[0] == "{":
                    scopes.append(opened[1] or "")
                elif mark[0] == "}":
                    del scopes[-1:]
                else:
                    yield code.count("\n", 0, mark.start() - len(head.lstrip())) + 1, scopes, head, None
                start = mark.end()
                continue
        depth += (mark[0] in "{(") - (mark[0] in "})")
        if depth == 0 and mark[0] == "}":
            head = code[start:body]
            yield code.count("\n", 0, body - len(head.lstrip())) + 1, scopes, head, code[body + 1:mark.start()]
            start = mark.end()


def flattened(text, brackets):
    """The text without what stands inside these brackets."""
    inner = rf"\{brackets[0]}[^\{brackets[0]}\{brackets[1]}]*\{brackets[1]}"
    while re.search(inner, text):
        text = re.sub(inner, " ", text)
    return text


def parameter_types(text):
    """ "const std::string& name, int size = 0) const" -> "const std::string&,int" """
    depth = 0
    for end, letter in enumerate(text):
        depth += (letter == "(") - (letter == ")")
        if depth < 0:
            break
    return re.sub(r"(?<=[\w>&*.])\s+\w+(?:\s*=[^,]*)?(?=,|$)", "", text[:end]).replace(", ", ",")


def declared(head, body, in_header):
    """Yields (name, parameters, alias) for what one statement defines, or in a header declares."""
    head = re.sub("^,", "auto", " ".join(head.split()))  # the b of "T a{1}, b{2};" arrives as a statement of its own
    outline = flattened(flattened(re.sub(r"\bdecltype\(.*?\)|<<", "T", head), "<>"), "[]").removeprefix("template ").strip()
    if hit := re.match(r"(struct|class|union|enum class|enum)(?: +(\w+))?(?: final)?(?: :.*)?$", outline):
        if hit[2] and body is not None and f"{hit[2]}<" not in head:
            yield hit[2], None, None
        if hit[1] == "enum" and body:
            yield from ((value, None, None) for value in re.findall(r"(?:^|,)\s*(\w+)", body))
    elif hit := re.match(r"using (\w+) =", outline):
        yield hit[1], None, head
    elif re.match(r"using |namespace |static_assert|struct \w+$|[^=(]*\boperator\b", outline):
        return
    elif hit := re.match(r"[^=(]+[ &*](\w+)\(", outline):
        if body is not None or in_header:
            yield hit[1], parameter_types(re.split(rf"\b{hit[1]}\(", head, maxsplit=1)[-1]), None
    elif hit := re.match(r"[^=(,]+[ &*]([a-z_]\w*) *([=,].*)?$", outline):
        yield from ((name, None, None) for name in [hit[1], *re.findall(r", (\w+)", flattened(hit[2] or "", "()"))])


def names_in(path, text):
    for line, scopes, head, body in statements(text):
        local = "" in scopes or head.split()[:1] == ["static"]
        for name, parameters, alias in declared(head, body, path.endswith(".hpp")):
            yield Name(path, line, "".join(f"{scope}::" for scope in scopes if scope), name, parameters, alias, local)


def arguments_of(name):
    """The parameter types without what a call does not show: overloads that differ only in that take each other's calls."""
    return re.sub(r"\bconst |&|(?<=string)_view\b", "", name.parameters)


def same_scope(one, other):
    if one.path.startswith("tests/"):  # their files open these namespaces
        return one.namespace == other.namespace or {one.namespace, other.namespace} <= {"", "troupe::", "troupe::test::"}
    return one.namespace == other.namespace


def collide(one, other):
    if not same_scope(one, other) or (one.alias and one.alias == other.alias):
        return False
    return None in (one.parameters, other.parameters) or arguments_of(one) == arguments_of(other)


def clashes(files):
    """Yields a line for each file-local name that can break its directory. `files` maps the paths of C++ files to their text."""
    names = {path: list(names_in(path, text)) for path, text in files.items()}
    includes = {path: set(re.findall(r'(?m)^#include "(.*)"', text)) & files.keys() for path, text in files.items()}
    directories = defaultdict(list)
    for path, text in files.items():
        if path.endswith(".cpp") and not re.search(COMPILED_ALONE, path) and not re.search(OPENS_NAMESPACE, text):
            directories[os.path.dirname(path)].append(path)
    for sources in directories.values():
        visible = list(sources)
        for path in visible:  # grows to hold every header that they include
            visible += sorted(includes[path].difference(visible))
        by_name = defaultdict(list)
        for path in visible:
            for each in names[path]:
                by_name[each.name].append(each)
        for one in (each for path in sources for each in names[path] if each.local):
            others = [other for other in by_name[one.name] if other.path != one.path]
            users = (path for path in sources if path > one.path and not any(each.path == path for each in by_name[one.name]))
            outer = [other for other in others if one.namespace != other.namespace and one.namespace.startswith(other.namespace)]
            if twin := next((other for other in others if collide(one, other) and not (other.local and other > one)), None):
                yield f"{one.path}:{one.line}: {one.name} is also in {twin.path}, and they may be compiled together"
            elif outer and (user := next((path for path in users if re.search(rf"(?<![\w:.>]){one.name}[({{]", files[path])), None)):
                yield f"{one.path}:{one.line}: {one.name} hides that of {outer[0].path} from {user} if they are compiled together"
