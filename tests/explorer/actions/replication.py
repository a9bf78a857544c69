"""Replication jobs. They run on the server b, which is the standby of a."""

import dataclasses

from actions.standard import setting_actions, standard_actions
from generation.choosers import values
from model.command import action
from model.data_effects import Copies, OneInstant, Rehearses
from model.effects import Creates, Effect, Manages
from model.refs import Ref
from model.state import HOLDERS

standard_actions("replication", "replication", "replication-job {verb}", "edit set unset delete",
                 extra_fields=lambda draft: {"config": {"source.token": "$TOKEN", "projects": draft.project}})
setting_actions("replication", "replication", "replication-job set {replication}", "schedule=@hourly", "pool=spare")


@action("replication", "replication-job create {replication:new} source.token={value:token} projects={project:own_project}", weight=0.3)
def replication_create(command):
    return [Creates(command.ref("replication"))]


class Replicates(Effect):
    """Each replica that the output lists has the data of its namesake on the other server."""

    promise = 2

    def _copies(self, change):
        replicas = [each for each in change.after.of_type(*HOLDERS) if each.ref.site == self.ref.site and self._is_listed(each, change)]
        return [Copies(each.ref, source, with_snapshots=True) for each in replicas if (source := source_of(each.ref)) in change.before.resources]

    def _is_listed(self, holder, change):
        """A volume's replica stays behind when the job gets another pool."""
        title = holder.ref.name if holder.type == "instance" else f"{holder.pool}/{holder.ref.name}"
        return holder.is_replica and any(each.mentions(title) for each in change.executions) and not self._is_skipped(holder, change)

    @staticmethod
    def _is_skipped(holder, change):
        return any(f"/{holder.ref.name}: skip" in each.outcome.output for each in change.executions)

    def unmet(self, change):
        for copy in self._copies(change):
            yield from copy.unmet(change)
            yield from stale_snapshots(copy, change)

    def allows(self, difference, change):
        return difference.resource.ref.site == self.ref.site and difference.resource.type.startswith(("instance", "storage_volume"))

    def remember(self, change):
        for copy in self._copies(change):
            copy.remember(change)

    def remember_possibly(self, change):
        """A replica has the disks that the user has given its source. Those of the source's profiles can become its own."""
        for replica in [each for each in change.after.of_type("instance") if each.is_replica]:
            if source := change.after.resources.get(source_of(replica.ref)):
                of_profiles = {disk.get("path") for name, disk in source.writable_disks().items() if name not in source.body["devices"]}
                change.memory.shared_disks[replica.key] = of_profiles | change.memory.shared_disks.get(source.key, set())


def source_of(replica):
    return dataclasses.replace(replica, site="a" if replica.site == "b" else "b")


def stale_snapshots(copy, change):
    """A replica's snapshot expires with its original, and has the replicas of its volumes."""
    def facts_of(snapshot):
        return snapshot.expiry, {name: disk.get("source") for name, disk in (snapshot.body.get("devices") or {}).items() if disk.get("pool") and disk.get("source")}

    for snapshot in change.after.below(copy.ref.child("snapshots")) if len(change.executions) == 1 else ():
        original = change.after.resources.get(copy.source.child("snapshots", snapshot.ref.name))
        (expiry, volumes), (its_expiry, its_volumes) = facts_of(original or snapshot), facts_of(snapshot)
        if expiry != its_expiry or not volumes.items() <= its_volumes.items():
            yield f"{snapshot.ref} has another expiry or other volumes than its original"


class FailsOver(Replicates):
    """While the source answers, the instance has all of its data on the standby, at the same paths."""

    def _is_listed(self, holder, change):
        was = change.old.get(holder.key)
        return bool(was and was.is_replica and not holder.is_replica) and "--force" not in change.executions[0].command.words

    def unmet(self, change):
        yield from super().unmet(change)
        for copy in self._copies(change):
            source, target = change.before.resources[copy.source], change.after.resources[copy.ref]
            paths = [{disk.get("path") for disk in each.writable_disks().values()} for each in (source, target)]
            for path in sorted(paths[0] - paths[1]):
                if not change.executions[0].mentions(path):
                    yield f"{target.ref} has taken over without its disk at {path}"


@action("replication", "replication-job run {replication}", "--overwrite", weight=5)
def replication_run(command):
    return [Replicates(command.ref("replication")), OneInstant(command.ref("replication")), Manages(Ref("*", "replication-jobs/*"))]


@action("replication", "replication-job drill {replication}", weight=0.7)
def replication_drill(command):
    return [Rehearses(command.ref("replication"))]


@action("replication", "replication-job failover {replication}", weight=1.2)
def replication_failover(command):
    return [FailsOver(command.ref("replication")), Manages(Ref("a", "instances/*", "*"))]


values(token=["$TOKEN"])
