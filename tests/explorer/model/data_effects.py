"""The effects that carry data; see effects.py."""

import dataclasses

from model.effects import Effect
from model.kinds import KINDS
from model.memory import CROWDED
from model.refs import Ref, is_true
from model.state import COPIES, HOLDERS


def sources_at(ref, change):
    """The resources that a command can mean by this name. Entries of the trash and backups have their ID or time after the name."""
    if ref in change.before.resources:
        return [change.before.resources[ref]]
    if "/backups/" not in ref.path:
        return [entry for entry in change.before.below(ref) if entry.type == "trash_entry" and entry.key not in change.new]
    backups = sorted(change.before.below(ref.parent.child("backups")), key=lambda backup: backup.body["created_at"])
    namesakes = {each.id for each in change.before.of_type(*HOLDERS) if each.ref.name == ref.name}
    latest = {backup.body["resource_id"]: backup for backup in backups}
    last_with_name = {backup.body["resource_id"]: backup for backup in backups if backup.body["name"] == ref.name}
    return [*(last_with_name | {resource_id: latest[resource_id] for resource_id in namesakes & latest.keys()}).values()]


@dataclasses.dataclass(frozen=True)
class Copies(Effect):
    """`ref` is new, and has the data that `source` has or stands for."""

    source: Ref
    with_snapshots: bool = False
    differences = ("created",)
    promise = 2

    def refs(self):
        return [self.ref, self.source]

    def is_likely(self, sketch):
        return self.source in sketch.statuses and (self.loses_data or self.ref not in sketch.statuses)

    def imagine(self, sketch):
        sketch.copy(self.source, self.ref, self.with_snapshots)
        sketch.set_status(self.ref, "Stopped")

    def instants(self, change):
        """One for each possible source. Empty if one of them is unknown."""
        instants = [change.memory.instant_of(source, change) for source in sources_at(self.source, change)]
        return instants if all(instants) else []

    def unmet(self, change):
        if self.ref not in change.after.resources:
            yield f"{self.ref} does not exist"
            return
        content, instants = change.after.content_at(self.ref), self.instants(change)
        if content is None or not instants:
            return
        later = change.after.synced_afterwards.keys() - change.before.synced.keys()
        mismatches = [instant.mismatch(content, later) for instant in instants]
        if all(mismatches):
            yield f"{self.ref} from {self.source} {mismatches[0]}"
        for name, snapshot in instants[0].snapshots.items() if self.with_snapshots else ():
            if snapshot and self.ref.child("snapshots", name) not in change.after.resources:
                yield f"{self.ref} lacks the snapshot {name} of {self.source}"

    def remember(self, change):
        target, instants = change.after.resources.get(self.ref), self.instants(change)
        if not target or len(instants) != 1:
            return
        if target.type == "image_alias":
            target = change.after.resources.get(dataclasses.replace(self.ref, path=f"images/{target.body['target']}"), target)
        if target.type not in HOLDERS:
            change.memory.instants[target.key] = dataclasses.replace(instants[0], snapshots=instants[0].snapshots if self.with_snapshots else {})
        for snapshot in change.after.below(self.ref.child("snapshots")) if self.with_snapshots else ():
            change.memory.instants[snapshot.key] = instants[0].snapshots.get(snapshot.ref.name)

    def remember_possibly(self, change):
        """The copy of a system container shares its disks, as in LXD."""
        target = change.after.resources.get(self.ref)
        if target and target.type == "instance" and not target.is_application and self.source.path.startswith(("instances", "archives")):
            change.memory.shared_disks.setdefault(target.key, set()).update(disk.get("path") for disk in target.writable_disks().values())


class Restores(Copies):
    """`ref` gets the data and the settings of an earlier copy of itself."""

    differences = ("created", "updated", "status")
    loses_data = True

    def imagine(self, sketch):
        sketch.add(self.ref)

    def gives_up(self, resource, change):
        return resource.ref == self.ref


class Overwrites(Copies):
    """`ref` and its snapshots become like another resource, unless `ref` is protected and has nothing in common with that."""

    differences = ("created", "updated", "deleted", "status", "renamed")
    loses_data = True

    def gives_up(self, resource, change):
        return self.ref.covers(resource.ref) and not self._is_protected(change)

    def _is_protected(self, change):
        target, content = change.before.resources.get(self.ref), change.before.content_at(self.ref)
        if not target or not content or not is_true(target.config.get("security.protection.delete")):
            return False
        instants = self.instants(change)
        return bool(instants) and not any(dict(instant.earliest.ends).keys() & dict(content.log.ends).keys() for instant in instants)


class Moves(Copies):
    """`source` is deleted, and all of its data is in `ref`."""

    def imagine(self, sketch):
        sketch.copy(self.source, self.ref)
        sketch.remove(self.source)

    def unmet(self, change):
        yield from super().unmet(change)
        if self.source in change.after.resources:
            yield f"{self.source} still exists"

    def allows(self, difference, change):
        return any(ref.covers(difference.resource.ref) for ref in self.refs())

    def remember_possibly(self, change):
        source, target = change.before.resources.get(self.source), change.after.resources.get(self.ref)
        if source and target:
            change.memory.shared_disks[target.key] = change.memory.shared_disks.get(source.key, set())


class Erases(Effect):
    """The holder has none of its former records. Its snapshots stay."""

    differences = ("updated", "status")
    loses_data = True

    def unmet(self, change):
        content = change.after.content_at(self.ref)
        if content and any(segment in change.before.synced for segment, _ in content.log.ends):
            yield f"{self.ref} still has its data"

    def gives_up(self, resource, change):
        return resource.ref == self.ref and not is_true(resource.config.get("security.protection.delete"))


class RollsBack(Effect):
    """The instance and its volumes may go back to their state at the start of the command."""

    differences = ("updated", "status")
    loses_data = True
    survives_failure = True

    def allows(self, difference, change):
        return super().allows(difference, change) or (difference.what == "created" and difference.resource.type in COPIES)

    def gives_up(self, resource, change):
        return False


class KeepsInTrash(Effect):
    """What the command deletes or overwrites of this holder is in the trash."""

    promise = 2

    def imagine(self, sketch):
        sketch.add(dataclasses.replace(self.ref, path=f"trash/{self.ref.name}"))

    def unmet(self, change):
        holder = change.before.resources.get(self.ref)
        entries = change.resources_that_are("created", "trash_entry")
        if holder and not any(entry.body["resource_id"] == holder.id for entry in entries):
            yield f"{self.ref} is not in the trash"


class Rehearses(Effect):
    """The command starts temporary copies, whose writes are thrown away."""

    survives_failure = True


class CoversDisks(Effect):
    """The copy of these instances is offered as their protection. It has each of their writable disks, or the command names it."""


class OneInstant(Effect):
    """The disks of the instances that the command restores or copies are of one instant."""


@dataclasses.dataclass(frozen=True)
class WritesFile(Effect):
    """A file below /srv of the holder has this text. None: it does not exist."""

    path: str
    text: str | None

    def unmet(self, change):
        content = change.after.content_at(self.ref)
        if content and (found := dict(content.files).get(self.path)) != self.text:
            yield f"{self.path} in {self.ref} has {found!r} instead of {self.text!r}"


@dataclasses.dataclass(frozen=True)
class SharesDisk(Effect):
    """The user gives the instance a disk at each of these paths, even if other instances write to it."""

    paths: tuple[str, ...]

    def remember_possibly(self, change):
        if instance := change.after.resources.get(self.ref):
            change.memory.shared_disks.setdefault(instance.key, set()).update(self.paths)


class LeavesStack(Effect):
    """The user's file no longer attaches the disks of this instance, unless a later SharesDisk says so. Those attached by hand stay."""

    def remember(self, change):
        for instance in change.after.below(self.ref):
            by_hand = {disk.get("path") for name, disk in instance.writable_disks().items() if name in KINDS["device"].names}
            change.memory.shared_disks[instance.key] = change.memory.shared_disks.get(instance.key, set()) & by_hand


class FillsPool(Effect):
    """A guest needs the space, so the trash may give way."""

    survives_failure = True

    def remember_possibly(self, change):
        change.memory.has_filled = True
        change.memory.crowded_pools |= {pool for pool, fullness in change.after.fullness.items() if fullness > CROWDED}


class DamagesRepository(Effect):
    """The job at `ref` has a damaged repository from now on."""

    def remember_possibly(self, change):
        change.memory.damaged_jobs.setdefault(self.ref, False)
