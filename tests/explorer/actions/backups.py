"""Backup jobs. Each call of restic takes a second, so a job selects little."""

import dataclasses
import shutil

from actions.snapshots import RestoresVolumes
from actions.standard import setting_actions, standard_actions
from generation.choosers import chooser, values
from model.command import action
from model.data_effects import Copies, CoversDisks, DamagesRepository, KeepsInTrash, Rehearses, Restores
from model.effects import Changes, Creates, Effect, MayDelete, Touches
from world.settings import FIRST_PASSWORD
from world.world import BACKUP_DIRECTORY


def job_fields(draft):
    return {"config": {"repository": f"{BACKUP_DIRECTORY}/{draft['job']}", "password": FIRST_PASSWORD, "reserve": "0", "projects": draft.project}}


standard_actions("backups", "job", "backup-job {verb}", "edit set unset delete", extra_fields=job_fields)
setting_actions("backups", "job", "backup-job set {job}", "keep.last=1", "keep.last=30", "verify.data=100")
setting_actions("time", "job", "backup-job set {job}", "schedule=@daily")


@chooser
def same_job(draft):
    return draft["job"]


@action("backups", f"backup-job create {{job:new}} repository={BACKUP_DIRECTORY}/{{repository:same_job}} password={FIRST_PASSWORD} reserve=0 "
                   "projects={value:own_project}", "configuration=false", weight=0.3)
def job_create(command):
    return [Creates(command.ref("job"))]


class Stores(Effect):
    """The job at `ref` has a new backup of each instance and volume that its output lists."""

    promise = 2

    def imagine(self, sketch):
        for instance in [ref for ref, status in sketch.statuses.items() if status and ref.site == self.ref.site]:
            sketch.add(self.ref.child("backups", instance.name))

    def unmet(self, change):
        listed = [line for each in change.executions for line in each.outcome.output.splitlines() if ": store" in line and "configuration" not in line]
        if len(change.resources_that_are("created", "backup")) < len(listed):
            yield f"{self.ref} lacks backups that its run has listed"


@action("backups", "backup-job run {job}", weight=4)
def job_run(command):
    return [Stores(command.ref("job")), CoversDisks(command.at("instances/*", project="*"))]


@action("backups", "backup-job prune {job}", name="job_prune", weight=0.5)
@action("backups", "backup-job verify {job}", name="job_verify", weight=1.5)
@action("backups", "backup-job drill {job}", weight=0.5)
def job_drill(command):
    return [Rehearses(command.ref("job"))]


@action("backups", "backup restore {job} {instance:backup} {target:new_instance}", "--storage {target_pool}", "--with-volumes", weight=2)
def backup_restore(command):
    return [Copies(command.target("instance"), command.ref("backup"))]


@action("backups", "backup restore {job} {instance:stopped} --in-place", "--no-trash", "--with-volumes", weight=2)
def backup_restore_in_place(command):
    instance = command.ref("instance")
    effects = [Restores(instance, command.ref("backup")), *[RestoresVolumes(instance)] * command.has("--with-volumes")]
    return effects + [KeepsInTrash(instance)] * (not command.has("--no-trash"))


@action("backups", "backup delete {job} {backup:latest_backup}", weight=0.4)
def backup_delete(command):
    return [MayDelete(command.ref("job").child("backups"))]


@action("backups", "backup unpin {job} {backup:latest_backup}", name="backup_unpin", weight=0.3)
@action("backups", "backup pin {job} {backup:latest_backup}", weight=0.4)
def backup_pin(command):
    return [Touches(command.ref("job"))]


@action("backups", "backup-job change-password {job}", stdin="text", weight=0.3)
def change_password(command):
    return [Changes(command.at("backup-jobs/*"))]


def damage(world, command):
    repository = BACKUP_DIRECTORY / command["job"]
    packs = sorted(repository.glob("data/*/*"), key=lambda file: file.stat().st_size)
    if not packs:
        return "the repository has no data"
    if command["extent"] == "all":
        shutil.rmtree(repository)
        return None
    with open(packs[-1], "r+b") as pack:
        pack.seek(packs[-1].stat().st_size // 2)
        pack.write(b"damaged!")
    return None


@action("backups", "damage-repository {job} {extent}", program="world", perform=damage, weight=1.5)
def damage_repository(command):
    """The jobs of one name on two servers share their repository."""
    return [DamagesRepository(dataclasses.replace(command.ref("job"), site=site)) for site in "ab"]


values(latest_backup=["$BACKUP"], extent=["all", "one-pack"])
