"""What a command promises to do. An action is a command line and a list of these.

An effect has four uses. The generator imagines it, to choose likely arguments for later commands. After a success, the effect must
have come true. It names the data that the command may destroy. And all that no effect allows must stay as it was."""

import dataclasses

from model.change import fields_of
from model.refs import Ref

SECRET_KEYS = ("password", "token", "secret_key")


@dataclasses.dataclass(frozen=True)
class Effect:
    ref: Ref

    differences = ()  # those that it allows in the resource and its parts
    promise = 4  # that is broken if it does not come true
    loses_data = False
    kills = False  # guests may end without their grace period
    interrupts = False  # it ends a daemon
    survives_failure = False  # it may happen although the command fails
    is_unbounded = False  # it can change resources that the command does not name
    is_required = False  # nothing justifies a refusal, so it is checked after one too

    def refs(self):
        return [self.ref]

    def is_likely(self, sketch):
        """False if the command will probably be refused."""
        return True

    def imagine(self, sketch):
        pass

    def unmet(self, change):
        """Yields what has not come true."""
        return ()

    def allows(self, difference, change):
        return difference.what in self.differences and self.ref.covers(difference.resource.ref)

    def gives_up(self, resource, change):
        return self.loses_data and self.ref.covers(resource.ref)

    def remember(self, change):
        """Tells change.memory what it has done."""

    def remember_possibly(self, change):
        """The same, also if the command has only possibly taken effect."""


def missing_parts(wanted, found, path=""):
    """Yields each value of a definition that the resource does not show."""
    if isinstance(wanted, dict) and isinstance(found, dict):
        for key, value in wanted.items():
            if not key.endswith(SECRET_KEYS):
                yield from missing_parts(value, found.get(key), f"{path}.{key}")
    elif isinstance(wanted, list) and isinstance(found, list) and len(wanted) == len(found):
        for wanted_item, found_item in zip(wanted, found):
            yield from missing_parts(wanted_item, found_item, path)
    elif (wanted or None) != (found or None) and wanted != "auto":
        yield f"has {found!r:.60} in {path[1:]} instead of {wanted!r:.60}"


@dataclasses.dataclass(frozen=True)
class Has(Effect):
    """The resource exists, with at least these values. Its other settings may change."""

    definition: dict = dataclasses.field(default_factory=dict)
    differences = ("created", "updated")

    def imagine(self, sketch):
        sketch.add(self.ref)

    def allows(self, difference, change):
        """The definition of a cluster group has its members, and they list their groups."""
        return super().allows(difference, change) or (self.ref.path.startswith("cluster/groups/") and difference.field == ("groups",))

    def unmet(self, change):
        if self.ref not in change.after.resources:
            return [f"{self.ref} does not exist"]
        return [f"{self.ref} {problem}" for problem in missing_parts(self.definition, change.after.resources[self.ref].body)]


@dataclasses.dataclass(frozen=True)
class Creates(Has):
    """A new resource with at least these values."""

    differences = ("created",)

    def is_likely(self, sketch):
        return self.ref not in sketch.statuses

    def unmet(self, change):
        yield from super().unmet(change)
        if self.ref in change.after.resources and change.after.resources[self.ref].key in change.old:
            yield f"{self.ref} is not new"


@dataclasses.dataclass(frozen=True)
class Sets(Effect):
    """One field, such as ("config", KEY) or ("devices", NAME), gets a value. None removes it. No other field changes."""

    field: tuple[str, ...]
    value: object

    def imagine(self, sketch):
        (sketch.add if self.value else sketch.remove)(self.ref.child(*self.field))

    def unmet(self, change):
        if self.ref not in change.after.resources:
            return [f"{self.ref} does not exist"]
        if self.field[-1].startswith("volatile.") or self.field[-1].endswith(SECRET_KEYS):
            return []
        found = fields_of(change.after.resources[self.ref].body).get(self.field)
        if self.value is None and found == "none" and self.field[-1] in ("ipv4.address", "ipv6.address"):
            return []  # a network shows this default
        return [f"{self.ref} {problem}" for problem in missing_parts(self.value, found, "." + ".".join(self.field))]

    def allows(self, difference, change):
        return difference.resource.ref == self.ref and difference.field == self.field


class Changes(Effect):
    """The settings of these resources may change, in a way that is not checked."""

    differences = ("created", "updated")


class Touches(Effect):
    """Something exists afterwards that the explorer does not read back."""

    def imagine(self, sketch):
        sketch.add(self.ref)


class Manages(Effect):
    """These resources may be changed, started, stopped and moved. They keep their data."""

    differences = ("created", "updated", "status", "location", "renamed")


class MayDelete(Effect):
    differences = ("deleted", "status")
    loses_data = True


class Deletes(MayDelete):
    def imagine(self, sketch):
        sketch.remove(self.ref)

    def unmet(self, change):
        return [f"{resource.ref} still exists" for resource in change.before.below(self.ref) if resource.key in change.new]


@dataclasses.dataclass(frozen=True)
class Renames(Effect):
    """The resource keeps its ID and its parts. Those who refer to it may follow."""

    target: Ref

    def refs(self):
        return [self.ref, self.target]

    def is_likely(self, sketch):
        return self.ref in sketch.statuses and self.target not in sketch.statuses

    def imagine(self, sketch):
        sketch.copy(self.ref, self.target)
        sketch.remove(self.ref)

    def unmet(self, change):
        old, new = change.before.resources.get(self.ref), change.after.resources.get(self.target)
        if not old or not new or old.key != new.key:
            yield f"{self.target} is not the former {self.ref}"

    def allows(self, difference, change):
        if self.ref.covers(difference.resource.ref):
            return difference.what != "deleted"
        if self.ref.path == f"projects/{difference.resource.ref.project}":
            return difference.what == "renamed"
        return difference.what == "updated" and self.ref.name in str(fields_of(difference.resource.body).get(difference.field))


@dataclasses.dataclass(frozen=True)
class Becomes(Effect):
    """The instances have this status. An ephemeral one is deleted when it stops."""

    status: str

    def imagine(self, sketch):
        sketch.set_status(self.ref, self.status)

    def unmet(self, change):
        instances = [each for each in change.after.below(self.ref) if each.type == "instance"]
        if not instances and self.status != "Stopped" and "*" not in self.ref.path and not self._could_vanish(change):
            yield f"{self.ref} does not exist"
        for instance in instances:
            if instance.status != self.status and not instance.is_fragile:
                yield f"{instance.ref} is {instance.status}, not {self.status}"

    def remember_possibly(self, change):
        """After a crash, the start can wait for its turn in the boot order."""
        if self.status == "Running" and change.is_interrupted:
            change.memory.awaits_start |= {each.key for each in change.after.below(self.ref)}

    def _could_vanish(self, change):
        return any(guest.instance == self.ref.name and guest.has_stopped for guest in change.witness.guests)

    def allows(self, difference, change):
        return difference.what == "status" and self.ref.covers(difference.resource.ref)


class Restarts(Effect):
    """The instances may be stopped, with their grace period, and started."""

    differences = ("status",)


class Kills(Restarts):
    kills = True
    survives_failure = True


@dataclasses.dataclass(frozen=True)
class Placed(Effect):
    """The instance or volume is on this member of the cluster."""

    member: str
    differences = ("location", "status", "updated")

    def imagine(self, sketch):
        sketch.busy_members.add(self.member)

    def unmet(self, change):
        resource = change.after.resources.get(self.ref)
        if not resource or resource.host != self.member:
            yield f"{self.ref} is not on {self.member}"


class EndsDaemon(Effect):
    """Its `ref` has only a host as its site."""

    interrupts = True
    survives_failure = True


class LosesDatabase(Effect):
    """The server keeps its instances and volumes, with their snapshots and the trash. All else may be lost, and its events start again."""

    survives_failure = True

    def allows(self, difference, change):
        is_kept = difference.resource.type.startswith(("instance", "storage_volume", "trash")) and difference.what != "created"
        return self.ref.covers(difference.resource.ref) and not is_kept


class LosesPower(EndsDaemon):
    """The host's guests end. Its instances may start again, or fail over."""

    def allows(self, difference, change):
        return difference.what in ("status", "location") and difference.resource.host == self.ref.site


class CutsPower(LosesPower):
    kills = True


class StaysOff(CutsPower):
    def imagine(self, sketch):
        sketch.hosts_off.add(self.ref.site)


class ComesBack(LosesPower):
    def imagine(self, sketch):
        sketch.hosts_off.discard(self.ref.site)
