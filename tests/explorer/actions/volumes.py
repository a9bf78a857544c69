"""Pools, custom volumes, and the other disks of instances and profiles."""

from actions.instances import trashed
from actions.standard import setting_actions, standard_actions
from generation.choosers import chooser, values
from model.command import action
from model.data_effects import Copies, Moves, Overwrites, SharesDisk
from model.effects import Changes, Creates, Deletes, Placed, Renames, Sets

standard_actions("volumes", "volume", "storage volume {verb} {pool}", "create create_from_file edit set unset rename")
standard_actions("pools", "pool", "storage {verb}", "edit set unset delete", has_plan=True)
setting_actions("volumes trash", "volume", "storage volume set {pool} {volume}", "security.protection.delete=true")
setting_actions("space", "volume", "storage volume set {pool} {volume}", "size=20MiB", "size=100MiB")


@action("pools", "storage create {pool:new} {driver} size=300MiB", weight=2)
def pool_create(command):
    return [Creates(command.ref("pool"), {"driver": command["driver"]})]


@action("volumes trash", "storage volume delete {pool} {volume}", "--trash", has_plan=True)
def volume_delete(command):
    volume = command.ref("volume")
    return [Deletes(volume), *trashed(command, volume)]


def with_snapshots(command):
    return not command.has("--volume-only")


@action("remote", "storage volume copy {pool}/{volume} {remote}:{target_pool}/{target:any_volume}", "--volume-only", name="volume_copy_to_remote")
@action("volumes copies", "storage volume copy {pool}/{volume} {target_pool}/{target:any_volume}", "--volume-only", "--target-project {target_project}")
def volume_copy(command):
    return [Copies(command.target("volume"), command.ref("volume"), with_snapshots(command))]


@action("volumes", "storage volume copy {pool}/{volume}/{snapshot:volume_snapshot} {target_pool}/{target:any_volume}")
def volume_copy_snapshot(command):
    return [Copies(command.target("volume"), command.ref("volume_snapshot"))]


@action("remote", "storage volume copy {pool}/{volume} {remote}:{target_pool}/{target:any_volume} --refresh", name="volume_refresh_remote")
@action("volumes copies", "storage volume copy {pool}/{volume} {target_pool}/{target:any_volume} --refresh", "--volume-only")
def volume_refresh(command):
    return [Overwrites(command.target("volume"), command.ref("volume"), with_snapshots(command))]


@action("volumes copies", "storage volume move {pool}/{volume} {target_pool}/{target:any_volume}", "--target-project {target_project}")
def volume_move(command):
    changes_place = command.has("--target-project") or command["pool"] != command["target_pool"]
    if command.program == "lxc" and changes_place:  # it copies and deletes, so the volume gets a new ID
        return [Moves(command.target("volume"), command.ref("volume"), with_snapshots=True)]
    return [Renames(command.ref("volume"), command.target("volume"))]


@action("remote", "storage volume move {pool}/{volume} {remote}:{target_pool}/{target:any_volume}")
def volume_move_to_remote(command):
    return [Moves(command.target("volume"), command.ref("volume"), with_snapshots=True)]


@chooser
def same_volume(draft):
    volume = draft["volume"]  # decides the pool
    return f"{draft['pool']}/{volume}"


@action("cluster", "storage volume move {pool}/{volume} {path:same_volume} --destination-target {member:host}")
def volume_move_to_member(command):
    return [Placed(command.ref("volume"), command["member"])]


def adds_disk(command, owner, **options):
    disk = {"type": "disk", "path": f"/mnt/{command['mount']}", **options}
    return [Sets(owner, ("devices", command.fields.get("device", "common") or command.fields.get("volume", "")), disk), SharesDisk(owner, (disk["path"],))]


@action("volumes snapshots backups replication", "storage volume attach {pool} {volume} {instance} {device:new} /mnt/{mount}", weight=3)
def volume_attach(command):
    return adds_disk(command, command.ref("instance"), pool=command["pool"], source=command["volume"])


@action("volumes replication", "storage volume attach-profile {pool} {volume} {profile:default_profile} common /mnt/{mount}", name="volume_attach_to_all")
@action("volumes profiles", "storage volume attach-profile {pool} {volume} {profile} {device:new_profile_device} /mnt/{mount}")
def volume_attach_profile(command):
    return adds_disk(command, command.ref("profile"), pool=command["pool"], source=command["volume"])


@action("volumes", "storage volume detach {pool} {volume} {instance}", undoes="volume_attach")
def volume_detach(command):
    return [Changes(command.ref("instance"))]


@action("volumes profiles", "storage volume detach-profile {pool} {volume} {profile}")
def volume_detach_profile(command):
    return [Changes(command.ref("profile"))]


@action("volumes backups", "config device add {instance} {device:new} disk source={directory} path=/mnt/{mount} shift=true")
def add_host_directory(command):
    return adds_disk(command, command.ref("instance"), source=command["directory"], shift="true")


@action("space", "config device override {instance} root size={size}")
def limit_root_disk(command):
    return [Sets(command.ref("instance"), ("devices", "root"), {"size": command["size"]})]


values(default_profile=["default"], driver=["dir", "btrfs"], mount=["one", "two"], directory=["/srv/one", "/srv/two"], size=["0", "8MiB", "60MiB"])
