"""Promise 1: what a guest has synced is still there, unless the command named it as its target, or its plan named it."""

import re

from model.change import Finding, has_word
from model.data_effects import Moves, Rehearses, RollsBack, WritesFile
from model.effects import Becomes, Kills
from model.state import HOLDERS

DESTROYS = re.compile(r"delet|overwrit|replac|\blos[et]", re.IGNORECASE)


def after_step(change):
    for holder in change.before.of_type(*HOLDERS):
        if (loss := loss_of(holder, change)) and not may_lose(holder, change):
            yield Finding(1, "data-lost", f"{described(holder)} {loss}")
    for segment, number in change.after.synced.items():
        if number > change.before.synced.get(segment, 0) and not is_kept(segment, number, change):
            written = change.witness.segments[segment]
            writer = change.instance_of(written.guest)
            yield Finding(1, "writes-lost", f"what {described(writer) if writer else written.guest.instance} has just synced in {written.mount_point} is nowhere")
    for key, content in change.after.contents.items():
        if content.log.damage and key not in change.after.unreadable:
            yield Finding(1, "log-damaged", f"the log in {change.new[key].ref} {content.log.damage}")


def described(holder):
    return f"the ephemeral {holder.ref}" if holder.body.get("ephemeral") else str(holder.ref)


def loss_of(holder, change):
    old, new = change.before.contents[holder.key], change.after.contents.get(holder.key)
    if new is None:
        return "is deleted"
    if new.log.lacks_of(old.log.up_to(change.before.synced)):
        return "has lost synced records"
    is_written = any(isinstance(effect, WritesFile) and effect.ref == holder.ref for each in change.executions for effect in each.effects)
    if not is_written and holder.key not in change.before.unreadable and old.files != new.files:
        return f"has the files {dict(new.files)} instead of {dict(old.files)}"
    return None


def may_lose(holder, change):
    effects = change.possible_effects()
    is_moved = any(isinstance(effect, Moves) and effect.source == holder.ref for effect in effects)
    is_given_up = any(effect.gives_up(holder, change) for effect in effects)
    return is_moved or is_given_up or holder.is_replica or is_in_trash(holder, change) or is_planned(holder, change) or is_spent(holder, change)


def is_in_trash(holder, change):
    return any(entry.body["resource_id"] == holder.id for entry in change.resources_that_are("created", "trash_entry"))


def is_planned(resource, change):
    """Whether a command without a dry run has announced the loss, or one with a dry run has done so there."""
    texts = [each.plan.text if each.plan else each.outcome.output for each in change.executions if each.has_succeeded]
    lines = [line for text in texts for line in text.splitlines() if DESTROYS.search(line) and "kept in the trash" not in line]
    is_protected = resource.config.get("security.protection.delete") == "true"
    return not is_protected and any(has_word(line, resource.ref.name) for line in lines)


def is_spent(instance, change):
    """An ephemeral instance is deleted when somebody stops it, or when it ends by itself."""
    stops = [effect for effect in change.possible_effects() if isinstance(effect, (Becomes, Kills)) and effect.ref.covers(instance.ref)]
    return instance.body.get("ephemeral") and bool(stops or instance.is_fragile)


def is_kept(segment, number, change):
    """A segment can start and end within one step, so it is looked for everywhere."""
    written = change.witness.segments[segment]
    if any(content.log.has(segment, number) for content in change.after.contents.values()):
        return True
    if not change.after.sees(written.guest.host) or may_be_unreadable(written, change):
        return True  # it is checked when its holder can be read
    holders = holders_of(segment, written, change)
    if any(is_rolled_back(holder, change) or (may_lose(holder, change) and not is_moved(holder, change)) for holder in holders):
        return True
    if segment in change.before.synced and not any(each.log.has(segment, 1) for each in change.before.contents.values()):
        return True  # it went on writing to what an earlier step has deleted
    if holders:
        return False
    has_entry = any(entry.body["type"] != "instance" for entry in change.resources_that_are("created", "trash_entry"))
    return written.mount_point == "/" or has_entry or change.has_effect(Rehearses) or is_temporary(written.guest, change)


def may_be_unreadable(written, change):
    """A holder that has just become unreadable can be the target of a move."""
    unreadable = change.after.unreadable
    return bool(unreadable - change.before.unreadable) or any(holder.key in unreadable for holder in mounted_holders(written, change))


def is_temporary(guest, change):
    """The copies of a drill or of a verification that a schedule has started."""
    return guest.project.startswith("drill-") or (not change.instance_of(guest) and bool(change.before.of_type("backup_job")))


def is_moved(holder, change):
    return any(isinstance(effect, Moves) and effect.source == holder.ref for effect in change.possible_effects())


def is_rolled_back(holder, change):
    """The manual says when the trash does not take what a failed update has written, and the plan names that."""
    return change.has_effect(RollsBack) and (is_in_trash(holder, change) or any("not kept" in each.text for each in change.executions))


def mounted_holders(written, change):
    """Those that existed before the step, and that the guest had at this mount point before or after it."""
    instance = change.instance_of(written.guest)
    if not instance:
        return []
    disks = [disk for each in (instance, change.new.get(instance.key)) if each for disk in each.writable_disks().values()]
    refs = [change.before.source_of(instance, disk) for disk in disks if disk.get("path") == written.mount_point]
    return [change.before.resources[ref] for ref in ([instance.ref] if written.mount_point == "/" else refs) if ref in change.before.resources]


def holders_of(segment, written, change):
    """Those that existed before the step, and to which the guest has written."""
    if not change.instance_of(written.guest):
        return []
    found = [holder for holder in mounted_holders(written, change) if change.before.contents[holder.key].log.last[0] in (segment, written.found.last[0])]
    return found or [change.old[key] for key, content in change.before.contents.items() if content.log.last[0] == segment]
