"""One step of a script, with all that the promises are checked against."""

import dataclasses
import functools
import re

from model.state import Resource

SETTINGS = ("config", "devices", "properties")
COMPUTED_FIELDS = {"expanded_config", "expanded_devices", "used_by", "status", "status_code", "conditions", "last_used_at", "size", "message",
                   "roles", "database", "location", "locations", "name", "project", "aliases", "state", "snapshots", "backups", "pool", "start_error",
                   "members", "identities", "identity_provider_groups"}


@dataclasses.dataclass(frozen=True)
class Finding:
    promise: int
    check: str
    text: str


@dataclasses.dataclass(frozen=True)
class Difference:
    """`what` is created, deleted, renamed, updated, status or location."""

    what: str
    resource: Resource  # as it was before, if it existed
    detail: str = ""
    field: tuple[str, ...] = ()  # of an update

    def __str__(self):
        verb = {"status": "has the status", "location": "is moved to"}.get(self.what, f"is {self.what}")
        return f"{self.resource.ref} {verb} {self.detail}".strip()


@dataclasses.dataclass
class Execution:
    """A command that has run. `plan` is the outcome of its dry run, which ran directly before."""

    command: object
    effects: list
    outcome: object
    plan: object = None

    @property
    def has_succeeded(self):
        return self.outcome.status == 0

    @property
    def text(self):
        return (self.plan.text if self.plan else "") + self.outcome.text

    def mentions(self, *names):
        return any(has_word(self.text, name) for name in names)


def has_word(text, word):
    return bool(word and re.search(rf"(?<![\w-]){re.escape(word)}(?![\w-])", text))


def fields_of(body):
    """What a user can set, by its path."""
    fields = {(name,): value for name, value in body.items() if name not in COMPUTED_FIELDS and name not in SETTINGS}
    for name in SETTINGS:
        fields |= {(name, key): value for key, value in (body.get(name) or {}).items() if not key.startswith("volatile.")}
    return fields


def differences_of(old, new):
    if old.ref != new.ref:
        yield Difference("renamed", old, f"to {new.ref}")
    if old.status != new.status:
        yield Difference("status", old, new.status)
    if old.host != new.host:
        yield Difference("location", old, new.host)
    if old.body is not new.body and old.type not in ("trash_entry", "backup"):
        before, after = fields_of(old.body), fields_of(new.body)
        for field in sorted(before.keys() | after.keys()):
            if (before.get(field) or None) != (after.get(field) or None):
                yield Difference("updated", old, f"in {'.'.join(field)}, from {before.get(field)!r:.60} to {after.get(field)!r:.60}", field)


@dataclasses.dataclass
class Change:
    before: object
    after: object
    executions: list[Execution]  # several if they ran at once
    memory: object  # of the earlier steps
    world: object

    @property
    def witness(self):
        return self.world.witness

    @functools.cached_property
    def old(self):
        return self.before.by_key()

    @functools.cached_property
    def new(self):
        return self.after.by_key()

    @functools.cached_property
    def differences(self):
        found = [Difference("created", resource) for key, resource in self.new.items() if key not in self.old]
        for key, resource in self.old.items():
            found += differences_of(resource, self.new[key]) if key in self.new else [Difference("deleted", resource)]
        return found

    def resources_that_are(self, what, *types):
        return [each.resource for each in self.differences if each.what == what and each.resource.type in types]

    @functools.cached_property
    def new_segments(self):
        return {name: self.witness.segments[name] for name in self.after.synced if name not in self.before.synced}

    @property
    def ended_guests(self):
        started = self.witness.guests[self.before.guest_count:self.after.guest_count]
        return [guest for guest in {*self.before.guests, *started} if guest not in self.after.guests]

    @property
    def is_interrupted(self):
        """Whether a daemon has ended while commands ran. Their clients cannot know what was done."""
        return any(effect.interrupts for execution in self.executions for effect in execution.effects)

    def possible_effects(self):
        """Those of the commands that have succeeded, or that may have taken effect although they have failed."""
        return [effect for execution in self.executions for effect in execution.effects
                if execution.has_succeeded or self.is_interrupted or effect.survives_failure]

    def certain_effects(self):
        """Those that must have come true, with their executions, unless another command can have changed the result."""
        if self.is_interrupted and len(self.executions) > 1:
            return []
        certain = []
        for execution in self.executions:
            other_effects = [effect for other in self.executions if other is not execution for effect in other.effects]
            if any(effect.is_unbounded for effect in other_effects):
                continue
            others = [ref for effect in other_effects for ref in effect.refs()]
            own = [ref for effect in execution.effects for ref in effect.refs()]
            is_alone = not any(one.covers(other) or other.covers(one) for one in own for other in others)
            is_checked = execution.command.program != "lxc" and not execution.command.leaves_name_to_server
            if is_alone and is_checked:
                certain += [(execution, effect) for effect in execution.effects if execution.has_succeeded or effect.is_required]
        return certain

    def has_effect(self, kind):
        return any(isinstance(effect, kind) for effect in self.possible_effects())

    def instance_of(self, guest):
        """As it was before the step, if it existed."""
        for state in (self.before, self.after):
            for instance in state.of_type("instance"):
                if (instance.ref.name, instance.ref.project) == (guest.instance, guest.project) and instance.host == guest.host:
                    return instance
        return None
