"""Actions, and the commands that are made from them.

An action's template is a command line with fields, such as `restore {instance} {snapshot}`. `{field:chooser}` names another way to choose
the field's value; see generation/choosers.py. A script is only text, so each of its lines is matched against the templates again."""

import dataclasses
import functools
import re
import shlex

from model.kinds import KINDS
from model.refs import Ref, owner_of

ACTIONS = {}
FIELD = re.compile(r"\{(\w+)(?::(\w+))?\}")
GAP = "\x1f"  # between two words
FREE_FIELDS = ("setting", "value", "path", "directory", "address", "subject", "second_subject")  # can have / and :


@dataclasses.dataclass(frozen=True)
class Action:
    name: str
    features: tuple[str, ...]
    template: str
    options: tuple[str, ...]
    effects: object  # the function that lists them for a command
    stdin: str = ""  # the chooser of its standard input
    program: str = "troupe"  # or "world"
    weight: float = 1
    undoes: str = ""  # the name of an action; this one mostly gets the fields of an earlier command of that
    is_unsupported: bool = False  # the product always refuses it, which must leave everything as it is
    has_plan: bool = False  # it takes --dry-run
    runs_alone: bool = False  # no other command runs at the same time
    ends_run: bool = False  # nothing can be checked after its step
    perform: object = None  # what the world does: a function of the world and the command

    def fields_in(self, words):
        """The values of the fields, and the options that are given. None if these words are another command."""
        if not words or not self.template.startswith(words[0]):
            return None
        rest, fields, options = GAP + GAP.join(words) + GAP, {}, []
        for option in ("--project {scope}", *self.options, *["--dry-run"] * self.has_plan):
            if found := pattern_of(option).search(rest):
                rest = rest[:found.start()] + GAP + rest[found.end():]
                fields |= found.groupdict()
                options.append(option.split()[0])
        found = pattern_of(self.template).fullmatch(rest)
        return found and (fields | found.groupdict(), options)


@functools.cache
def pattern_of(template):
    def word_pattern(word):
        parts = FIELD.split(word)
        pattern = re.escape(parts[0])
        for field, text in zip(parts[1::3], parts[3::3]):
            pattern += f"(?P<{field}>(?!--)[^{GAP}{'' if field in FREE_FIELDS else '/:'}]*){re.escape(text)}"
        return pattern

    return re.compile(GAP + GAP.join(word_pattern(word) for word in shlex.split(template)) + GAP)


def action(features, template, *options, name=None, **more):
    """Declares an action of these features. The function returns the effects of a command that succeeds."""
    def declare(effects):
        declared = Action(name or effects.__name__, tuple(features.split()), template, options, effects, **more)
        assert declared.name not in ACTIONS, declared.name
        ACTIONS[declared.name] = declared
        return effects
    return declare


@dataclasses.dataclass(frozen=True)
class Command:
    """One line of a script, as its action reads it."""

    user: str  # a host's root, or the tenant
    site: str
    program: str
    words: tuple[str, ...]
    stdin: str
    action: Action
    fields: dict
    options: list[str]
    view: object  # the state before it, or the generator's sketch of that

    @staticmethod
    def read(line, site, view):
        """Of several templates that match, the one with the most fixed text wins. Of equal ones, the standard input decides."""
        matches = [(each, found) for each in ACTIONS.values() if each.program == line.program and (found := each.fields_in(line.words))]
        if not matches:
            raise ValueError(f"no action has the command: {line}")
        chosen, (fields, options) = max(matches, key=lambda match: (len(FIELD.sub("", match[0].template)), bool(match[0].stdin) == bool(line.stdin)))
        return Command(line.user, site, line.program, line.words, line.stdin, chosen, fields, options, view)

    def __getitem__(self, field):
        return self.fields[field]

    def has(self, option):
        return option in self.options

    def effects(self):
        return [] if self.has("--dry-run") else list(self.action.effects(self))

    @property
    def leaves_name_to_server(self):
        """An empty name of a new resource lets the server choose one."""
        is_empty = any(chooser.startswith("new") and not self.fields[field] for field, chooser in FIELD.findall(self.action.template))
        return is_empty and "rename" not in self.words

    @property
    def project(self):
        return self.fields.get("scope") or ("acme" if self.user == "tenant" else "default")

    def at(self, path, site=None, project=None):
        """The resource at this path, by default on the command's site and in its project."""
        site, project = site or self.site, project or self.project
        if "archives/" in path:
            return Ref("lxc" if self.program == "lxc" else "", path)
        return Ref(site, path, owner_of(path, project, self.view.project_config(site, project)))

    def ref(self, kind, **fields):
        """The resource of this kind that the command's fields name, with these fields replaced."""
        return self.at(KINDS[kind].path.format(**self.fields | fields))

    def target(self, kind):
        """The second resource of a copy or a rename. The fields `target`, `remote`, `target_project` and `target_pool` name it.

        On another server, it has the name of the first unless it gets one."""
        own = KINDS[kind].fields[-1]
        name = self["target"] or (self[own] if "remote" in self.fields else "")
        fields = {own: name, "pool": self.fields.get("target_pool", self.fields.get("pool"))}
        return self.at(KINDS[kind].path.format(**self.fields | fields), self.fields.get("remote"), self.fields.get("target_project"))
