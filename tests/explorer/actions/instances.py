"""The life of an instance, and its settings."""

from actions.standard import changing_actions, definition_in, setting_actions, sets, standard_actions
from generation.choosers import values
from model.command import action
from model.data_effects import Erases, KeepsInTrash
from model.effects import Becomes, Changes, Creates, Deletes, Kills, Manages, Placed, Renames, Restarts, Touches

PLACE = ("--storage {target_pool}", "--target {member:host}")


def forced(command, ref):
    return [Kills(ref)] if command.has("--force") else []


def trashed(command, ref):
    return [KeepsInTrash(ref)] if command.has("--trash") else []


@action("member-loss", "launch guest {instance:new} --target {member}", name="launch_on_member")
@action("instances", "launch guest {instance:new}", *PLACE, "--ephemeral", weight=2)
def launch(command):
    instance, member = command.ref("instance"), command.fields.get("member")
    effects = [Creates(instance, {"ephemeral": command.has("--ephemeral")}), Becomes(instance, "Running")]
    return effects + [Placed(instance, member)] * bool(member)


@action("keys", "create guest {instance:new}", *PLACE, "--config {setting:instance_setting}", stdin="instance_definition")
def create(command):
    instance = command.ref("instance")
    if command.has("--config"):
        return [Creates(instance), sets(instance, command["setting"])]
    return [Creates(instance, definition_in(command))]


@action("instances", "start {instance:stopped}", weight=3)
def start(command):
    return [Becomes(command.ref("instance"), "Running")]


@action("instances", "stop {instance:running}", "--force", weight=2)
def stop(command):
    instance = command.ref("instance")
    return [Becomes(instance, "Stopped"), *forced(command, instance)]


@action("instances", "restart {instance:running}", "--force")
def restart(command):
    instance = command.ref("instance")
    return [Restarts(instance), Becomes(instance, "Running"), *forced(command, instance)]


@action("instances", "pause {instance:running}", weight=0.3)
def pause(command):
    return [Becomes(command.ref("instance"), "Frozen")]


@action("instances", "resume {instance:frozen}", weight=0.3)
def resume(command):
    return [Becomes(command.ref("instance"), "Running")]


@action("boot", "stop --all", "--force")
def stop_all(command):
    instances = command.at("instances/*")
    return [Becomes(instances, "Stopped"), *forced(command, instances)]


@action("boot", "start --all")
def start_all(command):
    return [Becomes(command.at("instances/*"), "Running")]


@action("instances", "delete {instance:stopped}", "--trash", has_plan=True, weight=0.7)
def delete(command):
    instance = command.ref("instance")
    return [Deletes(instance), *trashed(command, instance)]


@action("instances", "delete {instance} --force", weight=0.3)
def delete_running(command):
    return [Deletes(command.ref("instance")), Kills(command.ref("instance"))]


@action("instances", "rename {instance:stopped} {target:new_instance}", weight=0.5)
def rename(command):
    return [Renames(command.ref("instance"), command.target("instance"))]


@action("copies trash", "rebuild guest {instance:stopped}", "--trash", "--force", has_plan=True, weight=0.5)
def rebuild(command):
    instance = command.ref("instance")
    return [Erases(instance), *trashed(command, instance), *forced(command, instance)]


standard_actions("keys", "instance", "config {verb}", "set unset edit", lambda draft: {"profiles": ["default"]})
setting_actions("copies trash remote", "instance", "config set {instance}", "security.protection.delete=true", "security.protection.delete=false")
setting_actions("boot", "instance", "config set {instance}", "boot.autostart=true", "boot.autostart=false", "boot.autorestart=true")
setting_actions("copies archives", "instance", "config set {instance:stopped}", "security.privileged=true", "security.idmap.isolated=true")


@action("boot", "config set {instance} boot.autostart.priority={priority} boot.autostart.delay={seconds}")
def set_boot_order(command):
    instance = command.ref("instance")
    return [sets(instance, f"boot.autostart.priority={command['priority']}"), sets(instance, f"boot.autostart.delay={command['seconds']}")]


@action("archives keys", "config set {instance} {key:text_key} {value:long_text}")
def set_long_text(command):
    return [sets(command.ref("instance"), f"{command['key']}={command['value']}")]


@action("keys", "config set {setting:server_setting}", weight=0.5)
def server_set(command):
    return [sets(command.at("server"), command["setting"]), Manages(command.at("*", project="*"))]


@action("files", "config template edit {instance} {template}", name="template_edit", stdin="text")
@action("files", "config template create {instance} {template:new}", stdin="text")
def template_create(command):
    return [Touches(command.ref("template"))]


@action("files", "config metadata edit {instance}", stdin="metadata")
def metadata_edit(command):
    return [Changes(command.ref("instance"))]


changing_actions("files", "instance", template_delete="config template delete {instance} {template}")
values(priority=["-5", "1000"], seconds=["2", "86400"], text_key=["user.notes", "cloud-init.user-data", "cloud-init.vendor-data"],
       long_text=["$LONG_TEXT"], metadata=['{"architecture": "x86_64", "creation_date": 1, "properties": {"os": "edited"}}'])
