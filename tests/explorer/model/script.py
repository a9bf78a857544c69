"""Scripts: what a seed generates, what a failure shrinks to, and what a person can write. They have a small part of the shell's syntax:

    setting two-servers btrfs dir          the servers, and the drivers of the pools main and spare; with `vms` after them, the guests are VMs
    troupe launch guest web                on the first host
    on b troupe profile edit p <<<'{}'     on another host or as the tenant, with a standard input
    troupe snapshot web &                  at the same time as the next line
    world cut-power a
"""

import dataclasses
import re
import shlex

from world.drivers import POOL_MIB, for_cluster
from world.settings import SETTINGS

FIRST_LINE = "#!/usr/bin/env -S ./dev explore"


@dataclasses.dataclass(frozen=True)
class Line:
    user: str
    program: str
    words: tuple[str, ...]
    stdin: str = ""

    @staticmethod
    def parse(text):
        words = shlex.split(text)
        user, words = (words[1], words[2:]) if len(words) > 1 and words[0] == "on" else ("a", words)
        stdin = words.pop()[3:] if words and words[-1].startswith("<<<") else ""
        if len(words) < 2:
            raise ValueError(f"this line has no command: {text}")
        return Line(user, words[0], tuple(words[1:]), stdin)

    def __str__(self):
        words = [word if re.fullmatch(r"[\w.=,-]*\$[A-Z_]+", word) else shlex.quote(word) for word in (self.program, *self.words)]
        return " ".join(([] if self.user == "a" else ["on", self.user]) + words + ([f"<<<{shlex.quote(self.stdin)}"] if self.stdin else []))


@dataclasses.dataclass(frozen=True)
class Script:
    setting: object
    drivers: tuple[str, str]
    steps: tuple[tuple[Line, ...], ...]  # the lines of a step run at once
    has_vms: bool = False

    @staticmethod
    def parse(text):
        head, *lines = [line.strip() for line in text.splitlines() if line.strip() and not line.lstrip().startswith("#")] or [""]
        drivers = "|".join(POOL_MIB)
        found = re.fullmatch(rf"setting ({'|'.join(SETTINGS)}) ({drivers}) ({drivers})( vms)?", " ".join(head.split()))
        if not found:
            raise ValueError(f"a script begins with: setting {'|'.join(SETTINGS)} {drivers} {drivers} [vms]")
        setting, pools = SETTINGS[found[1]], (found[2], found[3])
        if setting.is_cluster and pools != for_cluster(pools):
            raise ValueError("in a cluster, the first pool must be one that can be shared, and the second a local one")
        steps, together = [], []
        for line in lines:
            together.append(Line.parse(line.removesuffix(" &")))
            if not line.endswith(" &"):
                steps.append(tuple(together))
                together = []
        if unknown := {line.user for step in steps for line in step} - {"tenant", *setting.hosts}:
            raise ValueError(f"the setting {setting.name} has no host {min(unknown)}")
        if together:
            raise ValueError("the last line ends in &")
        return Script(setting, pools, tuple(steps), bool(found[4]))

    @property
    def head(self):
        return " ".join([self.setting.name, *self.drivers, *["vms"] * self.has_vms])

    @property
    def depends_on_time(self):
        return bool(re.search(r"schedule|pass-hours", self.text()))

    def on_pools(self, drivers):
        return dataclasses.replace(self, drivers=for_cluster(drivers) if self.setting.is_cluster else drivers)

    def text(self, *comments):
        head = [FIRST_LINE, *(f"# {line}" for comment in comments for line in comment.splitlines()), f"setting {self.head}"]
        return "\n".join(head + [text_of(step) for step in self.steps]) + "\n"


def text_of(step):
    return " &\n".join(str(line) for line in step)
