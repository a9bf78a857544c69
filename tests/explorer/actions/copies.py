"""Copies and moves of instances: on one server, and to another."""

from actions.instances import forced
from generation.choosers import values
from model.command import action
from model.data_effects import Copies, CoversDisks, Moves, OneInstant, Overwrites
from model.effects import Manages, MayDelete, Placed, Renames, Restarts

ELSEWHERE = ("--storage {target_pool}", "--target-project {target_project}")


def has_snapshots(command):
    return not command.has("--instance-only")


@action("remote", "copy {instance} {remote}:{target:any_instance}", "--storage {target_pool}", "--instance-only", "--mode {mode}", name="copy_to_remote", weight=2)
@action("copies applications", "copy {instance} {target:new_instance}", *ELSEWHERE, "--instance-only", "--target {member:host}", weight=3)
def copy(command):
    target = command.target("instance")
    return [Copies(target, command.ref("instance"), has_snapshots(command)), OneInstant(target)]


@action("remote", "copy {instance}/{snapshot} {remote}:{target:any_instance}", name="copy_snapshot_to_remote")
@action("copies snapshots", "copy {instance}/{snapshot} {target:new_instance}", *ELSEWHERE)
def copy_snapshot(command):
    return [Copies(command.target("instance"), command.ref("snapshot"))]


@action("remote", "copy {instance} {remote}:{target:any_instance} --refresh", "--instance-only", name="refresh_remote", is_unsupported=True)
@action("copies", "copy {instance} {target:stopped} --refresh", "--instance-only", weight=2)
def refresh(command):
    return [Overwrites(command.target("instance"), command.ref("instance"), has_snapshots(command))]


@action("copies", "move {instance:stopped} {target:any_instance}", *ELSEWHERE, weight=2)
def move(command):
    return [Renames(command.ref("instance"), command.target("instance"))]


@action("copies", "move {instance:stopped} --storage {target_pool}", "--instance-only")
def move_to_pool(command):
    instance = command.ref("instance")
    return [Renames(instance, instance), *[MayDelete(instance.child("snapshots"))] * command.has("--instance-only")]


@action("remote", "move {instance} {remote}:{target:any_instance}", "--storage {target_pool}", "--instance-only", "--mode {mode}", weight=2)
def move_to_remote(command):
    instance = command.ref("instance")
    effects = [Moves(command.target("instance"), instance, has_snapshots(command)), CoversDisks(instance)]
    return effects + [MayDelete(instance.child("snapshots"))] * command.has("--instance-only")


@action("cluster", "move {instance} --target {member:host}", weight=3)
def move_to_member(command):
    instance = command.ref("instance")
    return [Placed(instance, command["member"]), Manages(command.at("storage-pools/*/volumes/*"))]


@action("images", "publish {instance:stopped} --alias {alias:new}", "--force", "--reuse", weight=2)
def publish(command):
    instance, alias = command.ref("instance"), command.ref("alias")
    return [Copies(alias, instance), Manages(alias), MayDelete(alias), *[Restarts(instance)] * command.has("--force"), *forced(command, instance)]


@action("images", "publish {instance}/{snapshot} --alias {alias:new}")
def publish_snapshot(command):
    return [Copies(command.ref("alias"), command.ref("snapshot"))]


values(mode=["pull", "push"])
