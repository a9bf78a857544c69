"""What the explorer keeps from earlier steps: above all, what each copy must restore to."""

import dataclasses
import re

from model.refs import Ref
from model.state import HOLDERS
from world.records import Log

REFERRED_TYPES = ("profile", "network", "network_acl", "placement_group", "project", "storage_pool", "storage_volume")
BLAMES_REPOSITORY = re.compile(r"repository (is damaged|does not exist)", re.IGNORECASE)
CROWDED = 0.8  # the trash gives way at 90 %, as the file system counts them


@dataclasses.dataclass(frozen=True)
class Instant:
    """What is known of the data of a copy: it is its source's at one moment of the step that has created it."""

    earliest: Log
    latest: dict[str, int]  # the highest possible number of each segment
    files: tuple | None  # None: they could change during that step
    source: object  # the resource
    snapshots: dict[str, "Instant"] = dataclasses.field(default_factory=dict)

    def mismatch(self, content, later_segments=()):
        """Why this content is not of that moment, or None. Guests have added `later_segments` to it since."""
        if content.log.lacks_of(self.earliest):
            return "lacks records that were synced before it was copied"
        if any(number > self.latest.get(segment, -1) for segment, number in content.log.ends if segment not in later_segments):
            return "has records that its source did not have when it was copied"
        if self.files is not None and content.files != self.files:
            return f"has the files {dict(content.files)} instead of {dict(self.files)}"
        return None


def has_size_limit(holder):
    return any(config.get("size", "0") not in ("0", "1TiB") for config in (holder.config, *holder.devices("disk").values()))


def has_boot_delay(state):
    """The operator's boot order applies to all tenants."""
    return any("boot.autostart.delay" in instance.config and instance.ref.project != "acme" for instance in state.of_type("instance"))


class Memory:
    def __init__(self):
        self.instants = {}  # by the keys of the copies
        self.shared_disks = {}  # by the keys of instances: the paths at which the user has given them a disk
        self.crowded_pools = set()  # that a guest has filled, by host and name
        self.has_filled = False  # whether a guest has taken much space, or a disk has had a small limit
        self.names = set()  # of all that an instance can have referred to
        self.new_pools = set()  # that a command has created, by site and name
        self.forgotten = set()  # the names of the networks and images that a lost database had, and whose files stay
        self.bystanders = {}  # the address of each of their instances
        self.has_booted = False  # whether a host or a daemon has started again
        self.is_boot_delayed = False  # a delay that has begun goes on without its key or its instance
        self.awaits_start = set()  # the keys of the instances that ran when their host went down, and have not run since
        self.history = []  # the commands of each step, and the last record of each segment after it
        self.trashed_ids = set()  # of the instances and volumes that have been in the trash
        self.damaged_jobs = {}  # jobs whose repository the world has damaged, and whether a command has failed on it since

    def instant_of(self, resource, change):
        """None if it is not known. Of a holder, it is that of a copy which this step makes."""
        if resource.type == "image_alias":
            images = [each for each in change.before.of_type("image") if each.ref.name == resource.body["target"]]
            return next((self.instants.get(image.key) for image in images if image.ref.site == resource.ref.site), None)
        if resource.type not in HOLDERS:
            return self.instants.get(resource.key)
        if resource.key in change.before.unreadable or resource.key not in change.before.contents:
            return None
        content = change.before.contents[resource.key]
        growing = [content.log.last[0], *(change.after.synced_afterwards.keys() - change.before.synced.keys())]
        latest = dict(content.log.ends)  # a killed guest can have written a record that it has not reported
        latest |= {segment: change.after.synced_afterwards.get(segment, 0) + 1 for segment in growing}
        snapshots = {each.ref.name: self.instants.get(each.key) for each in change.before.below(resource.ref.child("snapshots"))}
        files = content.files if len(change.executions) == 1 else None
        return Instant(content.log.up_to(change.before.synced), latest, files, resource, snapshots)

    def commands_at(self, record):
        """Those of the step in which its guest went on after this record. They have made a copy that ends with it."""
        segment, number = record
        return next((commands for commands, synced in self.history if synced.get(segment, 0) > number), "")

    def learn(self, change):
        commands = " & ".join(" ".join([each.command.program, *each.command.words]) for each in change.executions)
        self.history.append((commands, change.after.synced_afterwards))
        self._learn_new_copies(change)
        self.has_booted |= change.is_interrupted
        if change.is_interrupted:
            is_one_host = len(change.world.hosts) == 1  # otherwise another host may have booted
            self.is_boot_delayed = any(map(has_boot_delay, (change.before, change.after))) or (self.is_boot_delayed and not is_one_host)
        running = {each.key for each in change.before.of_type("instance") if each.status in ("Running", "Frozen")}
        self.awaits_start = self.awaits_start | running if change.is_interrupted else self.awaits_start - running
        self.has_filled |= any(has_size_limit(holder) for holder in change.after.of_type("instance", "storage_volume"))
        self.names |= {resource.ref.name for resource in change.after.of_type(*REFERRED_TYPES)}
        self.trashed_ids |= {entry.body["resource_id"] for entry in change.after.of_type("trash_entry") if entry.body["reason"] != "overwritten"}
        self.new_pools |= {(pool.ref.site, pool.ref.name) for pool in change.resources_that_are("created", "storage_pool")}
        for execution in change.executions:
            job = Ref(execution.command.site, f"backup-jobs/{execution.command.fields.get('job')}")
            if job in self.damaged_jobs and not execution.has_succeeded and BLAMES_REPOSITORY.search(execution.text):
                self.damaged_jobs[job] = True
        for _, effect in change.certain_effects():
            effect.remember(change)
        for effect in change.possible_effects():
            effect.remember_possibly(change)
        self.crowded_pools &= {pool for state in (change.before, change.after) for pool, fullness in state.fullness.items() if fullness > CROWDED}

    def _learn_new_copies(self, change):
        """These name their sources themselves. A copy's data is unknown if another command or a rollback can have replaced the source first."""
        replaced = [effect for effect in change.possible_effects() if effect.loses_data]
        for copy in change.resources_that_are("created", "instance_snapshot", "storage_volume_snapshot", "trash_entry", "backup"):
            if copy.type in ("trash_entry", "backup"):
                source = change.old.get((copy.ref.site, copy.body["resource_id"]))
            else:
                parent = change.after.resources.get(copy.ref.parent)
                source = parent and change.old.get(parent.key)
            if not source or (copy.type == "backup" and copy.key in self.instants):  # a new job can list the backups of a deleted one
                continue
            if source.is_replica and copy.type.endswith("snapshot"):
                self.instants[copy.key] = self._instant_of_original(copy, change)
                continue
            if copy.body.get("reason") == "overwritten":
                is_known = [each.has_succeeded for each in change.executions] == [True]
            else:
                is_known = len(change.executions) == 1 or not any(effect.gives_up(source, change) for effect in replaced)
            self.instants[copy.key] = self.instant_of(source, change) if is_known else None

    def _instant_of_original(self, snapshot, change):
        """A replica's snapshot is a copy of one on the other server, also if the run that has sent it has failed."""
        originals = [each for each in change.before.of_type(snapshot.type)
                     if (each.ref.path, each.body["created_at"]) == (snapshot.ref.path, snapshot.body["created_at"])]
        return self.instants.get(originals[0].key) if len(originals) == 1 else None
