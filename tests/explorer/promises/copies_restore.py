"""Promise 2: each copy that is listed as good restores to one instant of its source, until the time that was stated.

This file has the checks after each step. final_restores.py restores the copies that are left at the end of a run."""

import math

from model.change import Finding
from model.data_effects import CoversDisks, OneInstant
from model.refs import Ref
from promises.data_stays import is_planned
from world.records import run_of

CLOCK_SLACK_SECONDS = 2


def after_step(change):
    for segment in change.new_segments.values():
        yield from check_opened_store(segment, change.witness, change.memory)
    for copy in change.resources_that_are("deleted", "instance_snapshot", "storage_volume_snapshot", "trash_entry", "backup", "archive"):
        if not may_vanish(copy, change):
            yield Finding(2, f"{copy.type.replace('_', '-')}-vanished", f"{copy.ref} is gone before its time")
    yield from check_listings(change)
    for execution, effect in change.certain_effects():
        if isinstance(effect, CoversDisks):
            yield from check_omitted_disks(execution, effect, change)
        if isinstance(effect, OneInstant):
            yield from check_one_instant(change)


def check_opened_store(segment, witness, memory):
    """Whatever a guest finds on a disk was written by a guest, which has described it."""
    where = f"{segment.guest.instance} finds in {segment.mount_point}"
    if origin := memory.commands_at(segment.found.last):
        where += f", as it was during `{origin:.200}`,"
    if segment.tear:
        yield Finding(2, "torn", f"{where} that {segment.tear}")
    writer, number = segment.found.last
    wanted = writer in witness.segments and not segment.found.is_in_edit and witness.segments[writer].tree_at(number)
    if wanted and wanted != segment.found_tree:
        yield Finding(2, "tree-differs", f"{where} that {tree_difference(wanted, segment.found_tree)}")


def tree_difference(wanted_tree, found_tree):
    wanted, found = (dict(line.split("\t") for line in tree.splitlines()) for tree in (wanted_tree, found_tree))
    paths = sorted(path for path in wanted.keys() | found.keys() if wanted.get(path) != found.get(path))
    return "; ".join(entry_difference(path, wanted.get(path), found.get(path)) for path in paths[:3])


def entry_difference(path, wanted, found):
    if not wanted or not found:
        return f"{path:.40} is {'missing' if wanted else 'extra'}"
    wanted_facts, found_facts = set(wanted.split()), set(found.split())
    return f"{path:.40} has {sorted(found_facts - wanted_facts)} instead of {sorted(wanted_facts - found_facts)}"


def may_vanish(copy, change):
    if copy.expiry <= change.after.time + CLOCK_SLACK_SECONDS or is_planned(copy, change):
        return True
    if any(effect.gives_up(copy, change) for effect in change.possible_effects()):
        return True
    if copy.type == "trash_entry":
        return may_leave_trash(copy, change)
    if copy.type == "backup":
        return may_leave_repository(copy, change)
    return copy.type != "archive" and may_leave_parent(copy, change)


def may_leave_parent(snapshot, change):
    parent = change.before.resources[snapshot.ref.parent]
    has_tiers = any(key.startswith("snapshots.keep.") for key in parent.config)
    return parent.key not in change.new or parent.is_replica or (has_tiers and bool(parent.config.get("snapshots.schedule")))


def may_leave_trash(entry, change):
    is_restored = any("trash/" in ref.path and ref.covers(entry.ref) for effect in change.possible_effects() for ref in effect.refs())
    is_back = (entry.ref.site, entry.body["resource_id"]) in change.new.keys() - change.old.keys()
    if any(each.body["resource_id"] == entry.body["resource_id"] and each.body["reason"] == entry.body["reason"] == "deleted"
           for each in change.resources_that_are("created", "trash_entry")):
        return True  # a rollback has put it back
    has_lost_pool = any(pool.ref.name == entry.pool for pool in change.resources_that_are("deleted", "storage_pool"))
    if has_lost_pool and any(each.mentions(entry.body["name"]) for each in change.executions):
        return True  # beside another command, the deletion has no dry run
    return is_restored or is_back or any(pool == entry.pool for _, pool in change.memory.crowded_pools)


def may_leave_repository(backup, change):
    """The retention keeps the latest backup by any rule, and `keep.last` of them."""
    job_ref = Ref(backup.ref.site, backup.ref.path.partition("/backups/")[0])
    jobs = [state.resources.get(job_ref) for state in (change.before, change.after)]
    if not all(jobs) or job_ref in change.memory.damaged_jobs:
        return True
    if jobs[0].config.get("repository") != jobs[1].config.get("repository"):
        return True
    later = [each for each in change.after.below(job_ref.child("backups"))
             if each.body["resource_id"] == backup.body["resource_id"] and each.body["created_at"] > backup.body["created_at"]]
    has_rules = [job for job in jobs if any(key.startswith("keep.") for key in job.config)]
    return any(len(later) >= max(int(job.config.get("keep.last") or 0), 1) for job in has_rules)


def check_listings(change):
    for job, problem in change.after.unlisted.items():
        is_reachable = all(change.after.sees(host) for host in change.world.hosts)
        if is_reachable and change.before.below(job.child("backups")) and job not in change.memory.damaged_jobs:
            yield Finding(2, "backups-unlisted", f"{job} does not list its backups: {problem:.300}")


def check_omitted_disks(execution, effect, change):
    stored = {backup.body["resource_id"] for backup in change.resources_that_are("created", "backup")}
    is_job = effect.ref.path.endswith("*")
    for instance in change.before.below(effect.ref):
        if instance.type != "instance" or (is_job and instance.id not in stored):
            continue
        for name, disk in instance.writable_disks().items():
            source = change.before.resources.get(change.before.source_of(instance, disk))
            is_excluded = disk.get("path", "?") in instance.config.get("backups.exclude", "")
            if source and source.id not in stored and not is_excluded and not execution.mentions(name, disk["source"], disk.get("path")):
                yield Finding(2, "disk-omitted", f"the copy of {instance.ref} lacks {source.ref}, and the command does not say so")


def is_shared(volume, state):
    """Such a volume is of the instant of only one of its instances."""
    users = [each for each in state.of_type("instance") if any(state.source_of(each, disk) == volume.ref for disk in each.writable_disks().values())]
    return len(users) > 1


def check_one_instant(change):
    """A guest writes each number to its root disk, then to its other disks, and then goes on to the next."""
    for instance in change.after.of_type("instance"):
        root = last_copied_record(instance, change)
        if not root or is_being_written(root[0], instance, change):
            continue
        for disk in instance.writable_disks().values():
            volume = change.after.resources.get(change.after.source_of(instance, disk))
            record = volume and not is_shared(volume, change.after) and last_copied_record(volume, change)
            if record and run_of(record[0]) == run_of(root[0]) and root[1] - record[1] not in (0, 1):
                yield Finding(2, "disks-apart", f"{instance.ref} and {volume.ref} are of different instants")


def is_being_written(segment, instance, change):
    """The disks of a running guest are read one after the other."""
    guest = change.witness.segments[segment].guest
    return guest in change.after.guests and (guest.host, guest.project, guest.instance) == (instance.host, instance.ref.project, instance.ref.name)


def last_copied_record(holder, change):
    """None unless this step has copied it there, and its guest went on writing afterwards. A disk that was detached earlier ends earlier."""
    content = change.after.contents[holder.key]
    segment, number = content.log.up_to(dict.fromkeys(change.before.synced, math.inf)).last
    is_comparable = segment and content != change.before.contents.get(holder.key) and number < change.after.synced_afterwards[segment]
    return (segment, number) if is_comparable else None
