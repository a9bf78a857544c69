"""Turns a seed into a script. Each seed uses only a few features, so that it goes deep into their combination."""

import dataclasses
import itertools
import random
import shlex

from generation.choosers import CHOOSERS, COLLISIONS, Missing
from generation.sketch import Sketch
from model.command import ACTIONS, FIELD, Command
from model.script import Line, Script
from world.settings import SETTINGS

STEPS = 60
CORE = "instances"  # every seed has this feature
NEEDED_SETTINGS = {"remote": "two-servers", "replication": "two-servers", "cluster": "cluster", "member-loss": "cluster", "clients": "two-clients",
                   "disasters": "one-server"}
WORLD_FEATURES = ("crashes", "time", "races", "tenant")
NOT_FOR_LXC = (*WORLD_FEATURES, "backups", "documents", "stacks", "applications", "trash", "space")
FOR_TENANTS = {CORE, "snapshots", "copies", "volumes", "archives", "trash", "keys", "files", "profiles", "applications", "nics", "boot"}
FOR_VMS = {"snapshots", "copies", "archives", "images", "trash", "backups", "boot", "remote", "replication", "cluster", "member-loss", "disasters",
           *WORLD_FEATURES}  # the others need a container, or change the profile with which a VM reports
SERVER_COMMANDS = ("project", "storage create", "cluster", "auth", "sink", "backup-job", "replication-job", "recover")  # they need no --project
SHARES = {"crashes": 0.4, "time": 0.5, "races": 0.15, "disasters": 0.4}  # of the commands, compared with another feature
MISTAKES = 0.06  # the share of commands with an empty or misspelt name, or in the wrong project
MISTAKES_IN_DELETIONS = 0.25  # there, a mistake does the most harm
OPTION_CHANCE = 0.25
DEEPEST_PREPARATION = 4


def all_features():
    return sorted({"tenant", "clients", *(feature for each in ACTIONS.values() for feature in each.features)} - {CORE})


def offered_features(wanted=None, has_vms=False):
    return [feature for feature in all_features() if (not wanted or feature in wanted) and (not has_vms or feature in FOR_VMS)]


def fit_together(chosen):
    needed = {NEEDED_SETTINGS[feature] for feature in chosen if feature in NEEDED_SETTINGS}
    return len(needed) <= 1 and not ("clients" in chosen and set(chosen) & set(NOT_FOR_LXC))


def feature_pairs(offered):
    """In an order that mixes the features. Consecutive seeds go through all of them."""
    pairs = [pair for pair in itertools.combinations(offered, 2) if fit_together(pair)]
    random.Random(0).shuffle(pairs)
    return pairs


def features_of(seed, dice, offered):
    pairs = feature_pairs(offered)
    chosen = list(pairs[seed % len(pairs)])
    for feature in dice.sample(offered, 2):
        if feature not in chosen and feature not in NEEDED_SETTINGS and fit_together([*chosen, feature]):
            chosen.append(feature)
    return chosen


@dataclasses.dataclass
class Draft:
    """A command whose fields are being chosen. A field is chosen when it is first needed."""

    generator: object
    user: str
    project: str
    choosers: dict[str, str]  # by field
    fields: dict[str, str] = dataclasses.field(default_factory=dict)

    def __getattr__(self, name):
        return getattr(self.generator, name)

    def __getitem__(self, field):
        if field not in self.fields:
            self.fields[field] = CHOOSERS[self.choosers.get(field, field)](self)
        return self.fields[field]

    @property
    def site(self):
        return self.setting.site_of(self.user)

    def at(self, path):
        return Command(self.user, self.site, "troupe", (), "", None, {"scope": self.project}, [], self.sketch).at(path)


class Generator:
    def __init__(self, seed, wanted_features, has_vms):
        self.random, self.has_vms = random.Random(seed), has_vms
        self.features = features_of(seed, self.random, offered_features(wanted_features, has_vms))
        needed = [NEEDED_SETTINGS[feature] for feature in self.features if feature in NEEDED_SETTINGS]
        self.setting = SETTINGS[needed[0] if needed else self.random.choice(["one-server"] * 7 + ["cluster"])]
        self.drivers = self._choose_drivers()
        self.project = "acme" if "tenant" in self.features else self.random.choice(["default"] * 4 + ["shop"])
        self.sketch = Sketch(self.setting)
        self.weights = self._choose_actions()
        self.steps, self.recent = [], []
        self.commands = []  # of the steps, unless a later one has undone them
        self.has_ended = False

    @property
    def number(self):
        return len(self.steps)

    def _choose_drivers(self):
        main, spare = self.random.choice([("btrfs", "dir"), ("dir", "btrfs"), ("btrfs", "btrfs")])
        return "dir" if self.setting.is_cluster else main, spare

    def _choose_actions(self):
        """Each feature gets the same share of the commands. It uses about two thirds of its actions."""
        weights = {}
        for feature in (CORE, *self.features):
            offered = [each for each in ACTIONS.values() if feature in each.features and self._suits_setting(each)]
            chosen = [each for each in offered if each.weight > 1 or self.random.random() < 0.67]
            share = SHARES.get(feature, 1)
            for each in chosen:
                weights[each.name] = weights.get(each.name, 0) + share * each.weight / sum(other.weight for other in chosen)
        return weights

    def _suits_setting(self, action):
        needed = {NEEDED_SETTINGS.get(feature, self.setting.name) for feature in action.features}
        return self.setting.name in needed

    def script(self):
        count = STEPS // 2 if self.has_vms else STEPS  # a boot takes seconds
        for _ in range(10 * count):
            if len(self.steps) < count and not self.has_ended:
                self._add_step()
        return Script(self.setting, self.drivers, tuple(self.steps), self.has_vms)

    def _add_step(self):
        race_chance = 0 if self.setting.name == "two-clients" else 0.4 if "races" in self.features else 0.03
        count = self.random.choice([2, 2, 3]) if self.random.random() < race_chance else 1
        names = self.random.choices(list(self.weights), list(self.weights.values()), k=count)
        names = [name for name in names if ACTIONS[name].runs_alone][:1] or names
        if ACTIONS[names[0]].program == "world" and "--after {delay}" in ACTIONS[names[0]].options and self.random.random() < 0.7:
            names += [name for name in self.random.choices(list(self.weights), list(self.weights.values())) if not ACTIONS[name].runs_alone]
        lines = [line for name in names if (line := self._prepared_line(ACTIONS[name]))]
        lines = [line for line in lines if line.program != "world"] + [line for line in lines if line.program == "world"][:1]
        self._append(lines)

    def _append(self, lines):
        for line in lines:
            command = Command.read(line, self.setting.site_of(line.user), self.sketch)
            self.commands.append(command)
            self.has_ended |= command.action.ends_run
            effects = command.effects()
            for effect in effects if all(effect.is_likely(self.sketch) for effect in effects) else ():
                effect.imagine(self.sketch)
            self.recent = [*self.recent, *(ref for effect in effects for ref in effect.refs() if "*" not in ref.path)][-4:]
        if lines:
            self.steps.append(tuple(lines))

    def _prepared_line(self, action, depth=0, place=None):
        """First adds the steps that create what the command needs. None if that fails."""
        place = place or self._choose_place(action)
        for _ in range(DEEPEST_PREPARATION - depth):
            try:
                return self._line(action, *place, is_careless=depth == 0)
            except Missing as missing:
                if not missing.action_name:
                    return None
                preparation = ACTIONS[missing.action_name]
                user = place[0] if self._may_run(place[0], preparation) else "a"
                if self._suits_setting(preparation) and (line := self._prepared_line(preparation, depth + 1, (user, place[1]))):
                    self._append([line])
        return None

    def _choose_place(self, action):
        """The user and the project. Replication jobs run on the standby."""
        project = self.project if self.random.random() < 0.92 else self.random.choice(["default", "shop"])
        if action.program == "world":
            return "a", "default"
        if action.template.startswith("replication-job") and not self.setting.is_cluster:
            return "b", project
        if project == "acme" and self._may_run("tenant", action) and self.random.random() < 0.8:
            return "tenant", project
        weights = {"two-servers": [4, 1], "cluster": [3, 1, 1]}.get(self.setting.name, [1])
        return self.random.choices(self.setting.hosts[:len(weights)], weights)[0], project

    @staticmethod
    def _may_run(user, action):
        if action.program == "world":
            return user == "a"
        return user != "tenant" or bool(FOR_TENANTS & set(action.features)) and not action.template.startswith(SERVER_COMMANDS)

    def _line(self, action, user, project, is_careless):
        user = "a" if user in self.sketch.hosts_off else user
        options = [each for each in action.options if self.random.random() < (0.8 if "{delay}" in each else OPTION_CHANCE) and self._is_usable(each)]
        options += ["--dry-run"] * (action.has_plan and is_careless and self.random.random() < 0.05)
        head, separator, tail = action.template.partition(" -- ")
        template = " ".join([head, *options]) + separator + tail
        found = FIELD.findall(template)
        draft = Draft(self, user, project, {field: f"new_{field}" if name == "new" else name for field, name in found if name})
        if action.undoes and self.random.random() >= COLLISIONS:
            draft.fields |= self._take_earlier_fields(action.undoes, draft)
        for field, _ in reversed(found):
            draft[field]
        stdin = CHOOSERS[action.stdin](draft) if action.stdin else ""
        if is_careless and action.program == "troupe" and self.random.random() < (MISTAKES_IN_DELETIONS if "delete" in head.split() else MISTAKES):
            project = self._make_mistake(draft)
        words = [FIELD.sub(lambda field: draft[field[1]], word) for word in shlex.split(template)]
        if action.program == "troupe" and project != "default" and not action.template.startswith(SERVER_COMMANDS):
            at = words.index("--") if "--" in words else len(words)
            words[at:at] = ["--project", project]
        return Line(user, action.program, tuple(words), stdin)

    def _take_earlier_fields(self, action_name, draft):
        """Those of the latest such command on the same server and in the same project."""
        for index, command in reversed(list(enumerate(self.commands))):
            is_in_project = command.action.template.startswith(SERVER_COMMANDS) or command.fields.get("scope", "default") == draft.project
            if command.action.name == action_name and command.site == draft.site and is_in_project:
                del self.commands[index]
                return {field: value for field, value in command.fields.items() if field != "scope"}
        raise Missing(action_name)

    def _is_usable(self, option):
        return self.setting.is_cluster or not any(field in option for field in ("{member", "{host"))

    def _make_mistake(self, draft):
        """Returns the project to use."""
        names = [field for field, value in draft.fields.items() if value.replace("-", "").isalnum() and field not in ("host", "remote")]
        mistake = self.random.choice(["empty", "empty", "misspelt", "project"] if names else ["project"])
        if mistake == "project":
            return self.random.choice(["default", "shop", "acme", "shpo"])
        field = self.random.choice(names)
        draft.fields[field] = "" if mistake == "empty" else draft.fields[field][:-1]
        return draft.project


def generate(seed, wanted_features=None, has_vms=False):
    """The script, and its features."""
    generator = Generator(seed, wanted_features, has_vms)
    return generator.script(), generator.features
