"""Profiles and projects."""

from actions.standard import changing_actions, setting_actions, standard_actions
from generation.choosers import values
from model.command import action
from model.effects import Creates, Deletes, Kills, Manages, MayDelete, Sets
from model.refs import Ref

standard_actions("profiles", "profile", "profile {verb}")
standard_actions("projects", "project", "project {verb}")
setting_actions("projects space", "project", "project set {project:own_project}", "limits.disk=150MiB", "limits.instances=2")
changing_actions("profiles", "instance", profile_add="profile add {instance} {profile}", profile_remove="profile remove {instance} {profile}")


@action("profiles", "profile assign {instance} default,{profile}")
def profile_assign(command):
    """A comma at the end of the list names no profile."""
    return [Sets(command.ref("instance"), ("profiles",), [name for name in ("default", command["profile"]) if name])]


@action("profiles", "profile copy {profile} {target:new_profile}", "--target-project {target_project}")
def profile_copy(command):
    return [Creates(command.target("profile"))]


def contents_of(command):
    return Ref(command.site, "*", command["project"] or "?")


@action("projects", "project delete {project} --force --yes", weight=0.3)
def project_delete_by_force(command):
    everything = contents_of(command)
    return [Deletes(command.ref("project")), MayDelete(everything), Kills(everything), Manages(command.at("auth/*"))]


class Suspends(Sets):
    """The suspension stays if an instance cannot be frozen."""

    survives_failure = True


@action("projects member-loss", "project suspend {project:suspended_project}")
def project_suspend(command):
    return [Suspends(command.ref("project"), ("config", "security.suspended"), "true"), Manages(contents_of(command))]


@action("projects", "project resume {project:suspended_project}", weight=1.5)
def project_resume(command):
    return [Sets(command.ref("project"), ("config", "security.suspended"), None), Manages(contents_of(command))]


values(suspended_project=["shop", "acme"])
