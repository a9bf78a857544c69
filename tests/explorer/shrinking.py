"""Shrinks a script that breaks a promise, by running it again without more and more of its lines."""

import dataclasses
import re
import time

from model.command import Command


class Shrinker:
    def __init__(self, find, script, finding, seconds):
        """`find` runs a script, and returns its finding of the same kind, or None."""
        self.find, self.script, self.finding = find, script, finding
        self.deadline = time.monotonic() + seconds

    def shrink(self, commands):
        """`commands` are the records of the first run. Returns the shortest script that it has found, and its finding."""
        steps = self.script.steps[:self.finding["step"] + 1]
        self.script = dataclasses.replace(self.script, steps=steps)
        succeeded = {each["step"] for each in commands if each["has_succeeded"]} | {self.finding["step"]}
        related = steps_leading_to(self.finding["step"], [each for each in commands if each["step"] in succeeded])
        for numbers in (related, succeeded):
            if self._try([step for number, step in enumerate(steps) if number in numbers]):
                break
        self._keep_related_steps()
        size = len(self.script.steps) // 2
        while size:
            self._drop_runs_of(size)
            size = min(size // 2, len(self.script.steps) // 2) if size > 1 else 0
        self._simplify_steps()
        return self.script, self.finding

    def _try(self, steps):
        if time.monotonic() > self.deadline or tuple(steps) == self.script.steps:
            return False
        script = dataclasses.replace(self.script, steps=tuple(steps))
        finding = self.find(script)
        if finding:
            self.script, self.finding = dataclasses.replace(script, steps=script.steps[:finding["step"] + 1]), finding
        return bool(finding)

    def _keep_related_steps(self):
        """Those that name what the finding names, and those of the world."""
        names = set(re.findall(r"[\w-]+", self.finding["text"])) - {"a", "b", "c", "main", "default", "snapshot", "storage", "volume", "copy", "restore"}
        *earlier, last = self.script.steps or [()]
        self._try([step for step in earlier if any(line.program == "world" or names & words_of(line) for line in step)] + [last])

    def _drop_runs_of(self, size):
        end = len(self.script.steps)
        while end > 0:
            steps = self.script.steps
            self._try(steps[:max(end - size, 0)] + steps[end:])
            end = min(end - size, len(self.script.steps))

    def _simplify_steps(self):
        number = 0
        while number < len(self.script.steps):
            steps = self.script.steps
            if not any(self._try(steps[:number] + simpler + steps[number + 1:]) for simpler in simpler_forms(steps[number])):
                number += 1


def steps_leading_to(last, commands):
    """The numbers of the steps that have acted on the last step's resources, or on those from which these came."""
    numbers, wanted = {last}, set()
    for command in sorted(commands, key=lambda each: -each["step"]):
        resources = {key for type_name, key in command["resources"] if type_name != "storage_pool"}
        if command["step"] == last or (command["step"] < last and resources & wanted):
            numbers.add(command["step"])
            wanted |= resources
    return numbers


def words_of(line):
    return set(re.findall(r"[\w-]+", " ".join([*line.words, line.stdin])))


def simpler_forms(step):
    """Each is a sequence of steps: the lines one after the other, a line less, or an option less."""
    if len(step) > 1:
        yield from ((step[:at] + step[at + 1:],) for at in range(len(step)))
        yield tuple((line,) for line in step)
        return
    line = step[0]
    for option in Command.read(line, "a", None).action.options:
        name, *values = option.split()
        if name in line.words:
            at = line.words.index(name)
            yield ((dataclasses.replace(line, words=line.words[:at] + line.words[at + 1 + len(values):]),),)
