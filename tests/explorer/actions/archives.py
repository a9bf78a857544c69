"""Exports, imports and images."""

from actions.standard import changing_actions
from generation.choosers import values
from model.command import action
from model.data_effects import Copies, CoversDisks, Overwrites
from model.effects import Becomes, Changes, Deletes, Has, Manages, MayDelete, Renames

PACKING = ("--optimized-storage", "--compression {compression}")


@action("archives", "export {instance} ../{archive:any_archive}", "--instance-only", *PACKING, weight=3)
def export(command):
    instance = command.ref("instance")
    return [Overwrites(command.ref("archive"), instance, not command.has("--instance-only")), CoversDisks(instance)]


@action("archives", "import ../{archive} {instance:new}", "--storage {target_pool}", "--target {member:host}", weight=3)
def import_instance(command):
    return [Copies(command.ref("instance"), command.ref("archive"), with_snapshots=True)]


@action("archives volumes", "storage volume export {pool} {volume} ../{archive:any_volume_archive}", "--volume-only", *PACKING, weight=1.5)
def volume_export(command):
    return [Overwrites(command.ref("volume_archive"), command.ref("volume"), not command.has("--volume-only"))]


@action("archives volumes", "storage volume import {pool} ../{archive:volume_archive} {volume:new}", weight=1.5)
def volume_import(command):
    return [Copies(command.ref("volume"), command.ref("volume_archive"), with_snapshots=True)]


@action("images", "launch {alias} {instance:new}", "--storage {target_pool}", weight=3)
def launch_published(command):
    instance = command.ref("instance")
    return [Copies(instance, command.ref("alias")), Becomes(instance, "Running")]


@action("images", "image delete {alias}")
def image_delete(command):
    return [Deletes(command.ref("alias")), MayDelete(command.at("images/*"))]


@action("images", "image alias create {alias:new} {target:alias}")
def alias_create(command):
    return [Has(command.ref("alias"))]


@action("images", "image alias rename {alias} {target:new_alias}")
def alias_rename(command):
    return [Renames(command.ref("alias"), command.target("alias"))]


@action("images", "image alias delete {alias}")
def alias_delete(command):
    return [Deletes(command.ref("alias"))]


@action("images", "image edit {alias}", stdin="image_definition")
def image_edit(command):
    return [Changes(command.at("images/*"))]


@action("remote", "image copy {alias} {remote}: --alias {target:any_alias}", weight=0.5)
def image_copy(command):
    return [Copies(command.target("alias"), command.ref("alias")), Manages(command.target("alias"))]


@action("images", "image import ../guest.tar --alias {alias:new}", weight=0.3)
def image_import(command):
    return [Has(command.ref("alias"))]


changing_actions("images", "alias", image_set_property="image set-property {alias} os=edited", image_unset_property="image unset-property {alias} os")
values(compression=["none", "gzip", "zstd"], image_definition=['{"public": true, "properties": {"release": "edited"}}'])
