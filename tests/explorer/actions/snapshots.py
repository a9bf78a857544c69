"""Snapshots of instances and volumes, and their schedules."""

from actions.instances import trashed
from actions.standard import setting_actions
from model.command import action
from model.data_effects import OneInstant, Restores
from model.effects import Creates, Deletes, MayDelete, Renames

WITH_VOLUMES = "--disk-volumes all-exclusive"


class RestoresVolumes(MayDelete):
    """The volumes that the instance at `ref` has, or gets back, may go back to an earlier state."""

    def allows(self, difference, change):
        return False

    def gives_up(self, resource, change):
        instances = [state.resources[self.ref] for state in (change.before, change.after) if self.ref in state.resources]
        return any(change.before.source_of(each, disk) == resource.ref for each in instances for disk in each.writable_disks().values())


class TakesSnapshot(Creates):
    """It may have expired at once."""

    def unmet(self, change):
        parent = change.before.resources.get(self.ref.parent)
        return () if parent and parent.config.get("snapshots.expiry") == "0d" else super().unmet(change)


def volume_snapshots(command):
    return command.at("storage-pools/*/volumes/custom/*/snapshots/*")


@action("snapshots", "snapshot create {instance} {snapshot:new}", "--no-expiry", WITH_VOLUMES, name="snapshot_create")
@action("snapshots archives remote", "snapshot {instance} {snapshot:new}", "--reuse", WITH_VOLUMES, weight=3)
def snapshot(command):
    created = command.ref("snapshot")
    return [TakesSnapshot(created), *[MayDelete(created)] * command.has("--reuse")]


@action("snapshots", "snapshot restore {instance} {snapshot}", name="snapshot_restore", has_plan=True)
@action("snapshots trash", "restore {instance} {snapshot}", "--trash", WITH_VOLUMES, has_plan=True, weight=2)
def restore(command):
    instance = command.ref("instance")
    effects = [Restores(instance, command.ref("snapshot")), *trashed(command, instance)]
    return effects + [RestoresVolumes(instance), OneInstant(instance)] * command.has("--disk-volumes")


@action("snapshots", "delete {instance}/{snapshot}", name="delete_snapshot_by_path")
@action("snapshots", "snapshot delete {instance} {snapshot}", WITH_VOLUMES)
def snapshot_delete(command):
    return [Deletes(command.ref("snapshot")), *[MayDelete(volume_snapshots(command))] * command.has("--disk-volumes")]


@action("snapshots", "snapshot rename {instance} {snapshot} {target:any_snapshot}")
def snapshot_rename(command):
    return [Renames(command.ref("snapshot"), command.target("snapshot"))]


@action("time", "retention apply {instance}")
def retention_apply(command):
    return [MayDelete(command.ref("snapshot", snapshot="snap*"))]


@action("snapshots volumes", "storage volume snapshot {pool} {volume} {snapshot:new_volume_snapshot}", weight=2)
def volume_snapshot(command):
    return [TakesSnapshot(command.ref("volume_snapshot"))]


@action("snapshots volumes", "storage volume restore {pool} {volume} {snapshot:volume_snapshot}", "--trash", has_plan=True)
def volume_restore(command):
    volume = command.ref("volume")
    return [Restores(volume, command.ref("volume_snapshot")), *trashed(command, volume)]


@action("snapshots volumes", "storage volume delete {pool} {volume}/{snapshot:volume_snapshot}")
def volume_snapshot_delete(command):
    return [Deletes(command.ref("volume_snapshot"))]


@action("snapshots", "storage volume rename {pool} {volume}/{snapshot:volume_snapshot} {target:any_volume_snapshot}")
def volume_snapshot_rename(command):
    return [Renames(command.ref("volume_snapshot"), command.target("volume_snapshot"))]


setting_actions("time", "instance", "config set {instance}", "snapshots.schedule=@hourly", "snapshots.expiry=90M", "snapshots.keep.hourly=1")
setting_actions("time", "volume", "storage volume set {pool} {volume}", "snapshots.schedule=@hourly", "snapshots.expiry=90M")
