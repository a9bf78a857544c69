"""What a range of seeds has covered."""

import collections
import itertools

from model.command import ACTIONS

LONG_RUN_SEEDS = 500  # these have all pairs of features, and try each action many times


class Summary:
    def __init__(self):
        self.runs = self.commands = self.seconds = 0
        self.counts = collections.Counter()
        self.tried, self.succeeded = collections.Counter(), collections.Counter()
        self.last_refusals = {}
        self.actions_by_type = collections.defaultdict(set)
        self.met = set()

    def add(self, result):
        self.runs += 1
        self.commands += len(result["commands"])
        self.seconds += result["seconds"]
        self.counts.update(result["counts"])
        actions_by_resource = collections.defaultdict(set)
        for command in result["commands"]:
            name = command["action"]
            self.tried[name] += 1
            if not command["has_succeeded"]:
                self.last_refusals[name] = command["said"]
                continue
            self.succeeded[name] += 1
            for type_name, key in command["resources"]:
                self.actions_by_type[type_name].add(name)
                actions_by_resource[key].add(name)
        self.met |= {pair for names in actions_by_resource.values() for pair in itertools.combinations(sorted(names), 2)}

    def possible_pairs(self):
        """Two actions can meet if they have acted on resources of one type."""
        return {pair for names in self.actions_by_type.values() for pair in itertools.combinations(sorted(names), 2)}

    def never_succeeded(self):
        supported = {name for name, each in ACTIONS.items() if not each.is_unsupported}
        return sorted(supported - self.succeeded.keys()) if self.runs >= LONG_RUN_SEEDS else []

    def lines(self, elapsed_seconds):
        possible = self.possible_pairs()
        yield (f"{self.runs} runs, {self.commands} commands, {self.commands * 60 / elapsed_seconds:.0f} per minute. "
               f"{self.succeeded.total() / max(self.commands, 1):.0%} have succeeded.")
        yield f"{len(self.succeeded)} of {len(ACTIONS)} actions have succeeded. {len(self.met)} of their {len(possible)} pairs have met on one resource."
        yield f"At the end of the runs: {', '.join(f'{count} {what}' for what, count in sorted(self.counts.items())) or 'no copies'}."

    def report(self):
        """For each action: how it has fared, and the actions that it has not met."""
        unmet = self.possible_pairs() - self.met
        for name in sorted(ACTIONS):
            yield f"{name}: {self.succeeded[name]} of {self.tried[name]} have succeeded"
            if self.tried[name] and not self.succeeded[name]:
                yield f"  last refusal: {' '.join(self.last_refusals[name].split())}"
            for title, pairs in (("has met", self.met), ("has not met", unmet)):
                if others := sorted(other for pair in pairs if name in pair for other in pair if other != name):
                    yield f"  {title}: {', '.join(others)}"
