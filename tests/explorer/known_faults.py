"""The faults that wait for the redesign of their area; known/faults.toml lists them."""

import dataclasses
import pathlib
import re
import tomllib

from model.script import text_of

DIRECTORY = pathlib.Path(__file__).parent / "known"


@dataclasses.dataclass(frozen=True)
class KnownFault:
    script: str
    area: str
    check: str
    text: str = ""
    command: str = ""
    after: tuple[str, ...] = ()
    tries: int = 1

    @property
    def file(self):
        return DIRECTORY / f"{self.script}.sh"

    def explains(self, finding, script):
        steps = [f"setting {script.head}", *(text_of(step) for step in script.steps[:finding["step"] + 1])]
        last = steps[-1] if finding["step"] < len(script.steps) else ""
        is_alike = re.fullmatch(self.check, finding["check"]) and re.search(self.text, finding["text"]) and re.search(self.command, last)
        return bool(is_alike) and all(any(re.search(pattern, step) for step in steps) for pattern in self.after)


def read():
    return [KnownFault(**entry) for entry in tomllib.loads((DIRECTORY / "faults.toml").read_text()).get("fault", [])]
